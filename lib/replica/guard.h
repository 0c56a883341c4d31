/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Guards against mass deletion. A request that would empty too much of a guarded collection,
 * together with what this node removed in the last ten minutes, is refused. What a peer removes is
 * applied and told. Spaces without a guard pay one comparison for each request and change.
 */
#ifndef MSY_REPLICA_GUARD_H
#define MSY_REPLICA_GUARD_H

#include "replica/machine.h"

/* Before the first effect of a request. E_REFUSED, with words. */
meshsync_status msy_guard_check(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_request *request, meshsync_error *error);
/* Before a change of a peer is applied. */
meshsync_status msy_guard_look(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_change *change);
/* Writes down what was removed, so that a program that ends after each commit is guarded, too. */
meshsync_status msy_guard_write(struct msy_replica *replica);
void msy_guard_fini(struct msy_replica *replica);

#endif
