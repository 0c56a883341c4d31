/* SPDX-License-Identifier: Apache-2.0 */
/* What is stamped ahead of our clock, and what peers vouch for. */
#ifndef MSY_REPLICA_CLOCK_SKEW_H
#define MSY_REPLICA_CLOCK_SKEW_H

#include "replica/machine.h"

/* Stamps above it are ahead of our clock. */
uint64_t msy_ahead_limit(const struct msy_replica *replica);
/* Stamp of a change that is here. One of which only the name is left is given that of the next
 * whole one of its actor: its own was lower. */
meshsync_status msy_ahead_stamp(struct msy_replica *replica, uint32_t space,
                                const struct msy_tip *tip, uint64_t *hlc);
/* Finds out whether a head of the space is ahead of our clock: space->ahead_hlc. */
meshsync_status msy_ahead_known(struct msy_replica *replica, struct msy_space_state *space);
/* Goes back from a tip to the last change of its device that is not ahead of our clock; seq 0:
 * there is none. */
meshsync_status msy_ahead_before(struct msy_replica *replica, uint32_t space, struct msy_tip *tip);
/* Everything in a space that is ahead, as tips. *own: the last change of ours that is not. */
meshsync_status msy_ahead_look(struct msy_replica *replica, const struct msy_space_state *space,
                               struct msy_vector *tips, struct msy_tip *own);
/* Adds the record by which this device vouches for the change that tip names. */
meshsync_status msy_ahead_vouch(struct msy_replica *replica, struct msy_request *request,
                                const struct msy_tip *tip);
/* Does somebody vouch for the stamp of this change? */
bool msy_ahead_vouched(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip);
/* Hears what replica->change vouches for. *missing: what of that is to come first; seq 0: none. */
meshsync_status msy_ahead_heard(struct msy_replica *replica, uint32_t space,
                                struct msy_tip *missing);
/* Time has passed: what somebody vouched for and did not come is waited for no longer. */
void msy_ahead_pass(struct msy_replica *replica);

#endif
