/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and applies changes received from peers. */
#ifndef MSY_REPLICA_RECEIVE_AUTHENTICATE_H
#define MSY_REPLICA_RECEIVE_AUTHENTICATE_H

#include "replica/machine.h"

meshsync_status msy_receive_changes(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event);
/* Makes all checks of msy_receive_changes() for replica->change, whose ops the caller has checked
 * against its Merkle root. Sets *admitted if the caller must now apply it, or *waits if it was put
 * into the pending queue. `proven` is as in struct msy_pending_item. */
meshsync_status msy_receive_admit(struct msy_replica *replica, struct msy_space_state *space,
                                  bool proven, bool *admitted, bool *waits);
/* Detects a clone of this running node. Call when a new change of `actor` arrives. If `actor` is
 * this node's current epoch, only a clone can have written the change. In that case, raises an
 * alarm and makes the next commit start a new epoch. */
meshsync_status msy_receive_own_epoch(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_actor *actor);
/* Retries the pending changes that have become ready. Those of a hidden copy go to its job. */
meshsync_status msy_receive_retry(struct msy_replica *replica);

#endif
