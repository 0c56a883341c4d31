/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the paths that an import has written, so that no row silently overwrites another. To save
 * memory, only the open transaction's paths are kept, as hashes. Paths of earlier transactions are
 * looked up in the store. The lookup is skipped if a Bloom filter or the sort order of the rows
 * shows that a path is new.
 */
#ifndef MESHNODE_TRANSFER_DUPLICATES_H
#define MESHNODE_TRANSFER_DUPLICATES_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

enum { DUPLICATES_PATH_BYTES_MAX = MESHSYNC_PATH_BYTES_MAX + 2 * MESHSYNC_PATH_PARTS_MAX };

struct duplicates {
    meshsync_space *space;
    const char *collection;
    uint64_t *lsns; /* LSNs of the import's changes, ascending; owned. */
    size_t lsns_count, lsns_cap;
    uint64_t *hashes; /* Hash set of the open transaction's paths; owned. It uses open addressing,
                         and 0 marks an empty slot. */
    size_t count, cap;
    uint64_t *filter;   /* Bloom filter of the committed paths; owned; NULL if not allocated. */
    size_t highest_len; /* Length of the path that sorts last so far. A path that sorts after it is
                           new. */
    uint8_t highest[DUPLICATES_PATH_BYTES_MAX];
    size_t last_len; /* Length of the most recent path, which is used to find the LSN of a
                        commit. */
    uint8_t last[DUPLICATES_PATH_BYTES_MAX];
};

void duplicates_init(struct duplicates *seen, meshsync_space *space, const char *collection);
void duplicates_fini(struct duplicates *seen);
/* Records a path that was just written in the open transaction. Sets *before if the import had
 * already written it. */
meshsync_status duplicates_add(struct duplicates *seen, const meshsync_path *path, bool *before,
                               meshsync_error *error);
/* Call this after each commit, except that it is not needed after the last one. */
meshsync_status duplicates_commit(struct duplicates *seen, meshsync_error *error);

#endif
