/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks how a fork affects the changes that were applied before the fork was detected.
 *
 * Range deletes and counter resets reference changes by actor and sequence number. Such a reference
 * becomes ambiguous when two changes share a sequence number. After a fork, a range delete or reset
 * therefore covers only its causal dependencies (leaf/clear.h). This makes no difference for an
 * honest author, but a faulty author may have referenced other changes. The paths written by the
 * branch that arrived first must therefore be rebuilt.
 */
#ifndef MSY_REPLICA_FORKS_AFFECTED_H
#define MSY_REPLICA_FORKS_AFFECTED_H

#include "replica/machine.h"

/* Records that a second change has been found with the sequence number `seq` of `actor`. The first
 * change must be indexed under the actor's own id. Call before the fork is written to the store. */
meshsync_status msy_forks_note_affected(struct msy_replica *replica, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq);

#endif
