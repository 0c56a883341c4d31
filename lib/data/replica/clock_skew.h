/* SPDX-License-Identifier: Apache-2.0 */
/* Handles future-dated changes, whose timestamps are too far ahead of the local clock. A device can
 * vouch for such a change with a control record, which tells peers to accept the change anyway. */
#ifndef MSY_REPLICA_CLOCK_SKEW_H
#define MSY_REPLICA_CLOCK_SKEW_H

#include "replica/machine.h"

/* Returns the greatest timestamp that is not considered future-dated. */
uint64_t msy_skew_limit(const struct msy_replica *replica);
/* Gets the timestamp of a stored change. For a stub, gets an upper bound: the timestamp of the
 * actor's next full change, or 0 if there is none. */
meshsync_status msy_skew_timestamp(struct msy_replica *replica, uint32_t space,
                                   const struct msy_tip *tip, uint64_t *hlc);
/* Computes space->ahead_hlc if it is not yet known. */
meshsync_status msy_skew_refresh(struct msy_replica *replica, struct msy_space_state *space);
/* Moves *tip back to the last change of its device that is not future-dated. Sets tip->seq to 0 if
 * there is none. */
meshsync_status msy_skew_before(struct msy_replica *replica, uint32_t space, struct msy_tip *tip);
/* Collects the tips of all future-dated changes in a space. Sets *own to the last local change that
 * is not future-dated. */
meshsync_status msy_skew_collect(struct msy_replica *replica, const struct msy_space_state *space,
                                 struct msy_vector *tips, struct msy_tip *own);
/* Adds a vouching record to `request`. The record tells peers to accept the future-dated change
 * `tip`. */
meshsync_status msy_skew_vouch(struct msy_replica *replica, struct msy_request *request,
                               const struct msy_tip *tip);
/* Returns true if the change `tip` must wait for its timestamp `hlc`: it is future-dated, no device
 * has vouched for it, and the space has never had a storage. */
bool msy_skew_holds(struct msy_replica *replica, const struct msy_space_state *space,
                    const struct msy_tip *tip, uint64_t hlc);
/* Processes the vouching records in replica->change. If a record refers to a change that is not
 * stored yet, sets *missing to the tip of that change. The missing change must be applied first. If
 * nothing is missing, missing->seq is 0. */
meshsync_status msy_skew_read_vouches(struct msy_replica *replica, uint32_t space,
                                      struct msy_tip *missing);
/* Stops waiting for changes that were named in a vouching record but have not arrived in time. Call
 * on each tick. */
void msy_skew_expire(struct msy_replica *replica);

#endif
