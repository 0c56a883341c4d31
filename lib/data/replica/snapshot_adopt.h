/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what to do with a signed snapshot that a peer holds. A node adopts it if it can compute
 * the same image from its own changes, even if it wants to discard nothing. */
#ifndef MSY_REPLICA_SNAPSHOT_ADOPT_H
#define MSY_REPLICA_SNAPSHOT_ADOPT_H

#include "replica/machine.h"

/* Handles an OFFER event. */
meshsync_status msy_seal_offer(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event);

#endif
