/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether the history that a read or an undo needs is still available. The horizon is the
 * oldest point that this node can still read after compaction (log/compact_progress.h). */
#ifndef MSY_STATE_HISTORY_AVAILABLE_H
#define MSY_STATE_HISTORY_AVAILABLE_H

#include <meshsync/status.h>

#include "state/cut.h"

/* Checks that this node can still read a collection's history from an LSN on, including the state
 * just before that LSN. Returns E_FORGOTTEN if that history was compacted. Every failure sets an
 * error message. */
meshsync_status msy_horizon_check(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  uint64_t lsn, meshsync_error *error);
/* Like msy_horizon_check(), for a read at a cut. */
meshsync_status msy_horizon_check_cut(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, const struct msy_cut *cut,
                                      meshsync_error *error);

#endif
