/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs damaged log records with copies received from peers. */
#ifndef MSY_REPLICA_REPAIR_LOG_H
#define MSY_REPLICA_REPAIR_LOG_H

#include "replica/machine.h"

/* Rewrites the damaged record at `lsn` from `bytes`, a duplicate of the change that a peer sent.
 * Changes nothing unless the duplicate is proven to be the same change. */
meshsync_status msy_repair_record(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t lsn, const struct msy_tip *tip, meshsync_bytes bytes);

#endif
