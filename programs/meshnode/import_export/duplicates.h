/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the paths that an import has written, so that no row silently overwrites another. To save
 * memory, only the open transaction's paths are kept, as hashes. Paths of earlier transactions are
 * looked up in the store. The lookup is skipped if a Bloom filter or the sort order of the rows
 * shows that a path is new.
 */
#ifndef MESHNODE_IMPORT_EXPORT_DUPLICATES_H
#define MESHNODE_IMPORT_EXPORT_DUPLICATES_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

#include "import_export/hash_set.h"

enum { DUPLICATES_PATH_BYTES_MAX = MESHSYNC_PATH_BYTES_MAX + 2 * MESHSYNC_PATH_PARTS_MAX };

struct duplicates {
    meshsync_space *space;
    const char *collection;
    uint64_t *lsns; /* LSNs of the import's changes, ascending; owned. */
    size_t lsns_count, lsns_cap;
    struct hash_set open; /* The open transaction's paths. */
    uint64_t *filter;     /* Bloom filter of the committed paths; owned; NULL if not allocated. */
    size_t highest_len; /* Length of `highest`, the greatest path written so far in sort order. Any
                           greater path cannot be a duplicate. */
    uint8_t highest[DUPLICATES_PATH_BYTES_MAX];
    size_t last_len; /* Length of `last`, the most recently written path. Reading this path after a
                        commit gives the commit's LSN. */
    uint8_t last[DUPLICATES_PATH_BYTES_MAX];
};

void duplicates_init(struct duplicates *seen, meshsync_space *space, const char *collection);
void duplicates_fini(struct duplicates *seen);
/* Records a path that was just written in the open transaction. Sets *before to true if an earlier
 * row of the import wrote the same path. */
meshsync_status duplicates_add(struct duplicates *seen, const meshsync_path *path, bool *before,
                               meshsync_error *error);
/* Records that the open transaction was committed. Call this after every commit; it is optional
 * after the final commit. */
meshsync_status duplicates_commit(struct duplicates *seen, meshsync_error *error);

#endif
