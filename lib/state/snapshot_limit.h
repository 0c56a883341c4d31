/* SPDX-License-Identifier: Apache-2.0 */
/* Finds how much of a space's log the signed snapshots that this node holds cover. */
#ifndef MSY_STATE_SNAPSHOT_LIMIT_H
#define MSY_STATE_SNAPSHOT_LIMIT_H

#include "log/log.h"

/* Gets the LSN of the space's first change that no held snapshot covers. If they cover every
 * change, gets the LSN after the space's last change. */
meshsync_status msy_seal_limit(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                               uint64_t *lsn);

#endif
