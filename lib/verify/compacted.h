/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where a store may differ from a replay of its log, because some changes are forgotten
 * (log/compact_watermark.h). What lives and all sums must be the same. But the last change that
 * wrote a path may be one that the replay does not know, and a path without life may have no leaf.
 */
#ifndef MSY_VERIFY_COMPACTED_H
#define MSY_VERIFY_COMPACTED_H

#include "log/log.h"
#include "wire/change.h"

/* Does nothing live in a stored leaf that only forgotten changes speak of? Costs one comparison in
 * stores that never forgot. */
meshsync_status msy_spent_leaf(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value,
                               bool *spent);
/* Is a stored leaf as good as the one of the replay? Either may be empty: there is none. */
meshsync_status msy_spent_same(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes stored,
                               meshsync_bytes replayed, bool *same);
/* Checks the floor of a space and the notes of dead ops. change: scratch. *damaged is increased by
 * what is wrong. */
meshsync_status msy_spent_check(struct msy_store_txn *txn, uint32_t space,
                                struct msy_change *change, uint64_t *damaged);

#endif
