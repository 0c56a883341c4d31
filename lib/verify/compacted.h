/* SPDX-License-Identifier: Apache-2.0 */
/* Defines how a compacted store may differ from a replay of its log (log/compact_watermark.h). Live
 * values and counter sums must match. Two differences are allowed. A leaf can name a compacted
 * change as its last write, and a path without live data can have no leaf. */
#ifndef MSY_VERIFY_COMPACTED_H
#define MSY_VERIFY_COMPACTED_H

#include "log/log.h"
#include "wire/change.h"

/* Sets *spent if a stored leaf is empty and its last write was compacted. Costs one comparison in a
 * store that was never compacted. */
meshsync_status msy_compacted_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes value, bool *spent);
/* Sets *same if a stored leaf is equivalent to the replayed leaf. An empty argument means that the
 * leaf does not exist. */
meshsync_status msy_compacted_same(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes stored, meshsync_bytes replayed, bool *same);
/* Checks a space's compaction watermark and dead marks, and adds the number of errors to *damaged.
 * change is used as scratch space. */
meshsync_status msy_compacted_check(struct msy_store_txn *txn, uint32_t space,
                                    struct msy_change *change, uint64_t *damaged);

#endif
