/* SPDX-License-Identifier: Apache-2.0 */
/* Checks requests against the history horizon, the point from which this node has the complete
 * history of a space (log/compact_watermark.h). */
#ifndef MSY_STATE_COMPACT_HORIZON_H
#define MSY_STATE_COMPACT_HORIZON_H

#include <meshsync/status.h>

#include "state/cut.h"

/* Checks that a collection's changes from an LSN on, and its state just before that LSN, are still
 * available (log/compact_collections.h). Returns E_FORGOTTEN if not. Every failure sets an error
 * message. */
meshsync_status msy_horizon_check(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  uint64_t lsn, meshsync_error *error);
/* Like msy_horizon_check(), for a read at a cut. */
meshsync_status msy_horizon_check_cut(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, const struct msy_cut *cut,
                                      meshsync_error *error);

#endif
