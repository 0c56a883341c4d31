/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What follows from a fork for what was applied before it was known. A removal of a path, and a
 * reset of a counter, name numbers of an actor. As long as only one change has a number that is
 * enough. When there are two, the removal meant what it builds on (leaf/clear.h). Whoever is honest
 * names nothing else. A faulty member may have named a change that it does not build on, so the
 * paths that the first of the two lines wrote are made anew.
 */
#ifndef MSY_REPLICA_FORKS_AFFECTED_H
#define MSY_REPLICA_FORKS_AFFECTED_H

#include "replica/machine.h"

/* Notes that another change was found in place of the actor's change seq, which is on the path that
 * is named after the actor. Call this before that is written to the store. */
meshsync_status msy_forked_note(struct msy_replica *replica, uint32_t space,
                                const struct msy_actor *actor, uint64_t seq);

#endif
