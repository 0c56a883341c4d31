/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks how a fork affects the changes that were applied before the fork was detected.
 *
 * Range deletes and counter resets reference changes by actor and sequence number. This is
 * unambiguous until two changes share a sequence number. From then on, the op covers only the
 * changes that it causally depends on (leaf/clear.h). An honest author references no other changes,
 * but a faulty member may have. The paths that the first of the two fork lines wrote are therefore
 * rebuilt.
 */
#ifndef MSY_REPLICA_FORKS_AFFECTED_H
#define MSY_REPLICA_FORKS_AFFECTED_H

#include "replica/machine.h"

/* Records that a second change has been found with the sequence number `seq` of `actor`. The first
 * change is on the index path that has the actor's id. Call before the fork is written to the
 * store. */
meshsync_status msy_forks_note_affected(struct msy_replica *replica, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq);

#endif
