/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a tag with many earlier ones, for both libraries. A diff reads all changes between two
 * tags, so the path that decided the last comparison is tried first. */
#ifndef MSY_BASE_SAME_DATA_H
#define MSY_BASE_SAME_DATA_H

#include <meshsync/meshsync.h>
#include <string.h>

#include "base/internal_collections.h"

/* That path. Starts as zeros. */
struct msy_data_hint {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t bytes[2 * MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint32_t count;
};

static inline void msy_data_hint_set(struct msy_data_hint *hint, const meshsync_difference *found)
{
    uint8_t *next = hint->bytes;
    size_t len = 0;
    memcpy(hint->collection, found->collection, strlen(found->collection) + 1);
    hint->count = 0;
    while (found->after_due_ms == 0 && hint->count < MESHSYNC_PATH_PARTS_MAX &&
           meshsync_entry_part(found->key, hint->count, next, &len) == MESHSYNC_OK) {
        hint->parts[hint->count++] = (meshsync_bytes){next, len};
        next += len;
    }
}

/* Returns true only if the versions certainly differ at the path. */
static inline bool msy_data_hint_differs(const struct msy_data_hint *hint, meshsync_space *space,
                                         const char *const versions[2])
{
    const meshsync_path path = {hint->parts, hint->count};
    meshsync_snapshot *at[2] = {NULL, NULL};
    meshsync_entry entries[2] = {{.kind = 0}, {.kind = 0}};
    meshsync_status found[2] = {MESHSYNC_OK, MESHSYNC_OK};
    bool known = hint->count > 0;
    for (int i = 0; i < 2 && known; i++) {
        found[i] = meshsync_snapshot_open_at(space, versions[i], &at[i], NULL) == MESHSYNC_OK
                       ? meshsync_get(at[i], hint->collection, &path, &entries[i], NULL)
                       : MESHSYNC_E_STATE;
        known = found[i] == MESHSYNC_OK || found[i] == MESHSYNC_E_NOT_FOUND;
    }
    const meshsync_value *a = &entries[0].value, *b = &entries[1].value;
    const bool values = known && found[0] == MESHSYNC_OK && found[1] == MESHSYNC_OK;
    const bool differs =
        values ? a->integer != b->integer || a->real < b->real || a->real > b->real ||
                     a->bytes.len != b->bytes.len ||
                     (a->bytes.len > 0 && memcmp(a->bytes.data, b->bytes.data, a->bytes.len) != 0)
               : known && found[0] != found[1];
    meshsync_snapshot_close(at[0]);
    meshsync_snapshot_close(at[1]);
    return differs;
}

/* Returns OK if two versions differ outside the reserved collections, and E_END if they do not. */
static inline meshsync_status msy_data_compare(struct msy_data_hint *hint, meshsync_space *space,
                                               const char *before, const char *after,
                                               meshsync_error *error)
{
    const meshsync_diff_options stored = {.size = sizeof stored, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_diff *diff = NULL;
    meshsync_difference found = {.size = sizeof found, .collection = MSY_RESERVED_PREFIX};
    if (msy_data_hint_differs(hint, space, (const char *const[]){before, after})) {
        return MESHSYNC_OK;
    }
    meshsync_status status = meshsync_diff_open(space, before, after, &stored, &diff, error);
    while (status == MESHSYNC_OK && msy_collection_is_reserved(found.collection)) {
        status = meshsync_diff_next(diff, &found, error);
    }
    if (status == MESHSYNC_OK) {
        msy_data_hint_set(hint, &found);
    }
    meshsync_diff_close(diff);
    return status;
}

#endif
