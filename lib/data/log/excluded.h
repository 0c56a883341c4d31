/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks excluded changes, which stay in the log but have no effect because their authors were not
 * authorized to make them. */
#ifndef MSY_LOG_EXCLUDED_H
#define MSY_LOG_EXCLUDED_H

#include <stdbool.h>

#include "store/store.h"

/* Checks whether the change at an LSN is authorized. Costs one comparison in a store without
 * excluded changes. *authorized is true on failure. */
meshsync_status msy_history_authorized(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       bool *authorized);
/* A marker that tells change feeds that their earlier events may be wrong. It is updated whenever a
 * change in the log becomes unauthorized, or becomes authorized again. */
struct msy_invalidation {
    uint64_t at;   /* Increases with each update, to at least the log's last LSN. */
    uint64_t from; /* LSN of the earliest change that was ever affected. */
};
/* Reads the marker that invalidates earlier change feed events. marked->at is 0 if there is none.
 * Costs almost nothing in a store without unauthorized or compacted changes. */
meshsync_status msy_history_invalidation(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_invalidation *marked);
/* Tells change feeds that their events from LSN `from` onward may be wrong. `last` is the current
 * last LSN of the log. */
meshsync_status msy_excluded_invalidate(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                        uint64_t last);
/* Records whether a change is authorized. Only replica/rebuild_leaves.c may call this, because the
 * state must be updated to match. */
meshsync_status msy_excluded_mark(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  bool authorized);

#endif
