/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the records of layouts, drops and alterations (docs/internals/format.md). */
#include "table/column_event.h"

#include "base/path_encoding.h"
#include "table/layout_records.h"

static bool column_event_retypes(meshsync_bytes array)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0, generation = 0, rank = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &version) &&
           msy_mp_uint(&cursor, &generation) && msy_mp_uint(&cursor, &rank) &&
           rank == MSY_RANK_RETYPED;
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
        return MSY_COLUMNS_RENAMED;
    }
    return column_event_retypes(event->value.bytes) ? MSY_COLUMNS_RETYPED : MSY_COLUMNS_KEPT;
}
