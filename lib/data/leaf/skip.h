/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves a cursor past a run of deleted keys or dropped tables. Their leaves stay in the state,
 * because histories start there. The store remembers each long run as a span, so that later scans
 * pass it with one seek. See "Runs of deleted keys" in docs/internals/storage.md.
 */
#ifndef MSY_LEAF_SKIP_H
#define MSY_LEAF_SKIP_H

#include "store/store.h"

/* be64. A repair has no event, and need not change a digest. Other processes must see it too. */
#define MSY_META_REPAIRS "repairs"

typedef bool (*msy_skip_dropped_fn)(struct msy_store_txn *txn, meshsync_bytes key,
                                    meshsync_bytes value);

/* The bounds must lie within one space. */
struct msy_skip {
    struct msy_store_txn *txn;
    struct msy_store_iter *iter;
    meshsync_bytes prefix;    /* If not empty, the run ends where the keys lack it. */
    meshsync_bytes low, high; /* If high is not empty, the run ends outside [low, high). */
    bool descending;
    bool polls; /* True to poll the interrupt handler. */
    /* If not NULL, skips the schema records for which it returns true, and not the empty leaves. */
    msy_skip_dropped_fn is_dropped;
    /* For rows that merge `txn` with the uncommitted leaves in `over`. seek() then replaces `iter`.
     * It finds the first row at or after `edge`, or the last before it if descending. */
    struct msy_store_txn *over;
    meshsync_status (*seek)(const void *user, meshsync_bytes edge, meshsync_bytes *key,
                            meshsync_bytes *value);
    const void *user;
};

/* Takes the cursor's row, and moves on while the row is one to skip. The resulting row may be out
 * of bounds, or damaged. Returns E_END if the cursor has no more rows. */
meshsync_status msy_skip_run(const struct msy_skip *skip, meshsync_bytes *key,
                             meshsync_bytes *value);
/* Like msy_store_each() on STATE, with msy_skip_run() before each row. */
bool msy_skip_each(struct msy_store_each *row, msy_skip_dropped_fn is_dropped);
/* Like msy_store_each() on STATE, without the empty leaves. */
bool msy_each_live_leaf(struct msy_store_each *row);

#endif
