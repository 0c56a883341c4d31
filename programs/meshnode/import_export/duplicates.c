/* SPDX-License-Identifier: Apache-2.0 */
/* Detects rows of an import that overwrite earlier rows, by the hashes of their paths. */
#include "import_export/duplicates.h"

/* Continues FNV-1a with a part and its length, which keeps the parts of a path apart. */
static uint64_t duplicates_extend(uint64_t hash, meshsync_bytes part)
{
    const uint64_t prime = UINT64_C(0x100000001b3);
    hash = (hash ^ part.len) * prime;
    for (size_t i = 0; i < part.len; i++) {
        hash = (hash ^ part.data[i]) * prime;
    }
    hash ^= hash >> 32;
    return hash != 0 ? hash : 1;
}

meshsync_status duplicates_add(struct hash_set *seen, const meshsync_path *path, bool *before)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    bool has_parent = false;
    for (size_t i = 0; i < path->parts_count; i++) {
        has_parent = has_parent || (i >= 2 && hash_set_has(seen, hash));
        hash = duplicates_extend(hash, path->parts[i]);
    }
    if (!hash_set_add(seen, hash, before)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *before = *before || has_parent;
    return MESHSYNC_OK;
}
