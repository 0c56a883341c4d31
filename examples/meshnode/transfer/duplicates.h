/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which places an import has written, so that no row takes the place of another unseen. Memory does
 * not grow with the import: the open transaction is a set of hashes, what is committed is asked
 * from the store, unless a fixed filter of bits, or the order of the rows, shows that it is new.
 */
#ifndef MESHNODE_TRANSFER_DUPLICATES_H
#define MESHNODE_TRANSFER_DUPLICATES_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

enum { SEEN_PLACE_BYTES_MAX = MESHSYNC_PATH_BYTES_MAX + 2 * MESHSYNC_PATH_PARTS_MAX };

struct seen {
    meshsync_space *space;
    const char *collection;
    uint64_t *lsns; /* Changes that the import made, ascending; owned. */
    size_t lsns_count, lsns_cap;
    uint64_t *hashes; /* Of the open transaction: an open table, 0 is free; owned. */
    size_t count, cap;
    uint64_t *filter;   /* Has bits of every hash that is committed; owned; NULL: no memory. */
    size_t highest_len; /* The highest place yet: what comes in order need not be looked up. */
    uint8_t highest[SEEN_PLACE_BYTES_MAX];
    size_t last_len; /* The place that was put last, from which the change is known. */
    uint8_t last[SEEN_PLACE_BYTES_MAX];
};

void seen_init(struct seen *seen, meshsync_space *space, const char *collection);
void seen_fini(struct seen *seen);
/* Notes a place that was just put into the open transaction; *before: the import had it already. */
meshsync_status seen_add(struct seen *seen, const meshsync_path *path, bool *before,
                         meshsync_error *error);
/* The open transaction is in the store, and another follows. */
meshsync_status seen_commit(struct seen *seen, meshsync_error *error);

#endif
