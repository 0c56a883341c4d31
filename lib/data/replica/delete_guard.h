/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The delete guard, which protects a collection against mass deletion. A local request is refused
 * if it would delete too much of a guarded collection. This node's deletions in the last ten
 * minutes count toward the limit. A peer's mass deletion is applied and reported. In a space
 * without guards, the check costs one comparison.
 */
#ifndef MSY_REPLICA_DELETE_GUARD_H
#define MSY_REPLICA_DELETE_GUARD_H

#include "replica/machine.h"

/* Returns E_REFUSED with an error message if the request exceeds a guard. Call before the request
 * has any effect. */
meshsync_status msy_guard_check(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_request *request, meshsync_error *error);
/* Emits a GUARD effect if a peer's change exceeds a guard. Call before the change is applied. */
meshsync_status msy_guard_observe(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_change *change);
/* Stores the recent deletion counts. This lets the delete guard work even for programs that exit
 * after each commit. */
meshsync_status msy_guard_write(struct msy_replica *replica);
void msy_guard_fini(struct msy_replica *replica);

#endif
