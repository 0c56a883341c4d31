/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the changes that the writers of other changes had received. */
#ifndef MSY_STATE_ANCESTRY_H
#define MSY_STATE_ANCESTRY_H

#include <meshsync/basis.h>

#include "state/cut.h"

/* Builds the cut of meshsync_snapshot_open_common(), whose arguments the caller has checked. */
meshsync_status msy_ancestry_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                                  meshsync_ancestor *changes, size_t count);

#endif
