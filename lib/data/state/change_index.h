/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the ops of one key from a large change, in a time that does not depend on its size.
 *
 * A log record has a single checksum and no index. When histories read the same large change
 * repeatedly, the node therefore verifies it once and keeps an index in memory, with the path,
 * position and checksum of each op. An index has no values. Each read takes them from the store and
 * verifies them, so it notices both damage and a rewritten record.
 */
#ifndef MSY_STATE_CHANGE_INDEX_H
#define MSY_STATE_CHANGE_INDEX_H

#include "leaf/path_history.h"

/* The indexes that all readers of a store share. Set the first four members and zero the others. */
struct msy_change_indexes {
    struct msy_alloc *alloc;
    /* These guard the members below. The lock is never held while the store is read. */
    void (*lock)(void *user);
    void (*unlock)(void *user);
    void *user;
    struct msy_index_slot *slots; /* Sorted by LSN. */
    uint32_t count, cap;
    size_t bytes_kept;
    uint32_t evictions;
};
void msy_change_indexes_fini(struct msy_change_indexes *indexes);

/* The path whose history is read. All members are borrowed. */
struct msy_focus {
    struct msy_change_indexes *indexes;
    meshsync_bytes collection, path;
};
/* Lets `log` omit all ops except those at the path, its ancestors and its descendants, and the
 * marker of an erasure. A loaded change may then lack its `refs`, and its `bytes` may have only the
 * header and those ops. `log` borrows `focus`. */
void msy_focus_apply(const struct msy_focus *focus, struct msy_pathlog *log);

#endif
