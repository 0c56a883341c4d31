/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a change's space and collections without parsing the whole change. Declared in
 * wire/change.h. */
#include "wire/change.h"
#include "wire/msgpack_check.h"

enum { NAMES_BODY_ELEMENTS = 6, NAMES_FORM_FULL = 0 };

void msy_change_start(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                      uint8_t start[MSY_CHANGE_START_BYTES])
{
    static const uint8_t heads[] = {0x9c, MSY_CHANGE_VERSION, 0xc4, MESHSYNC_SPACE_ID_BYTES};
    memcpy(start, heads, sizeof heads); /* An array of 12, the version, a bin of 16. */
    memcpy(start + sizeof heads, space, MESHSYNC_SPACE_ID_BYTES);
}

bool msy_change_starts(meshsync_bytes change)
{
    return change.len > MSY_CHANGE_START_BYTES && change.data[1] == MSY_CHANGE_VERSION;
}

bool msy_change_names(meshsync_bytes body, struct msy_cursor *names, uint32_t *count)
{
    uint32_t elements = 0;
    uint64_t form = 0;
    meshsync_bytes skipped;
    msy_cursor_init(names, body);
    return msy_mp_array(names, &elements) && elements == NAMES_BODY_ELEMENTS &&
           msy_mp_uint(names, &form) && form == NAMES_FORM_FULL && msy_mp_bin(names, &skipped) &&
           msy_mp_raw(names, &skipped) && msy_mp_array(names, count) &&
           *count <= MSY_CHANGE_COLLECTIONS_MAX;
}

bool msy_change_has_data(meshsync_bytes change)
{
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    return msy_change_parse_header(change, &header, &bytes, &signature, &body) == MESHSYNC_OK &&
           msy_change_names(body, &cursor, &count) && msy_mp_str(&cursor, &bytes) &&
           (count > 1 || bytes.len > 0);
}
