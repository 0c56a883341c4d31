/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the records of layouts, drops and alterations (docs/internals/format.md). */
#include "table/column_event.h"

#include "base/path_encoding.h"
#include "table/alterations.h"

/* Returns an element of a record that starts with numbers, or 0. */
static uint64_t column_event_number(meshsync_bytes array, uint32_t place)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t number = 0;
    msy_cursor_init(&cursor, array);
    bool good = msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i <= place && good; i++) {
        good = msy_mp_uint(&cursor, &number);
    }
    return good ? number : 0;
}

enum msy_column_event msy_column_event_of(const meshsync_event *event,
                                          char table[MESHSYNC_PATH_BYTES_MAX + 1])
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path = event->key, part;
    if (!msy_path_next(&path, scratch, &part) || !msy_bytes_equal(part, msy_key_name("layout")) ||
        !msy_path_next(&path, (uint8_t *)table, &part)) {
        return MSY_COLUMNS_KEPT;
    }
    table[part.len] = '\0';
    if (!msy_path_next(&path, scratch, &part)) {
        return MSY_COLUMNS_REPLACED;
    }
    if (msy_bytes_equal(part, msy_key_name("alter"))) {
        return column_event_number(event->value.bytes, 3) == MSY_ALTER_NULLABLE
                   ? MSY_COLUMNS_KEPT
                   : MSY_COLUMNS_RENAMED;
    }
    return column_event_number(event->value.bytes, 2) == MSY_RANK_RETYPED ? MSY_COLUMNS_RETYPED
                                                                          : MSY_COLUMNS_KEPT;
}
