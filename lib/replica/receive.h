/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of peers. */
#ifndef MSY_REPLICA_RECEIVE_H
#define MSY_REPLICA_RECEIVE_H

#include "replica/machine.h"

meshsync_status msy_receive_changes(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event);
/* A change that is not here came under the name of an actor. If that is our running epoch somebody
 * else writes in it, too: a machine that was cloned alive. The next commit starts a new epoch. */
meshsync_status msy_receive_own_epoch(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_actor *actor);
/* Tries again what waits and may go on now. */
meshsync_status msy_receive_retry(struct msy_replica *replica);

#endif
