/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines how a compacted store may differ from a replay of its log (log/compact_progress.h). Live
 * values and counter sums must match. Three differences are allowed. The stored state of a path
 * (its leaf) may name a compacted change as the last write. A path without live data may have no
 * leaf at all. A payload offset may be stale if the log record lists the offsets itself.
 */
#ifndef MSY_VERIFY_COMPACTED_H
#define MSY_VERIFY_COMPACTED_H

#include "log/log.h"
#include "wire/change.h"

/* Sets *spent to true if a path's stored state holds no data and its last write was compacted.
 * Costs one comparison in a store that was never compacted. */
meshsync_status msy_compacted_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes value, bool *spent);
/* Sets *same to true if a path's stored state is equivalent to the state produced by replaying the
 * log. An empty `stored` or `replayed` means that the path has no state on that side. */
meshsync_status msy_compacted_same(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes stored, meshsync_bytes replayed, bool *same);
/* Checks a space's compaction watermark and its bitmaps of superseded ops. Adds the number of
 * errors to *damaged. `change` is scratch space. */
meshsync_status msy_compacted_check(struct msy_store_txn *txn, uint32_t space,
                                    struct msy_change *change, uint64_t *damaged);

#endif
