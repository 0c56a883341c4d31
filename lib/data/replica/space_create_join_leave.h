/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the events that create, join and leave spaces. */
#ifndef MSY_REPLICA_SPACE_CREATE_JOIN_LEAVE_H
#define MSY_REPLICA_SPACE_CREATE_JOIN_LEAVE_H

#include "replica/machine.h"

meshsync_status msy_spaces_create(struct msy_replica *replica,
                                  const struct msy_replica_event *event);
meshsync_status msy_spaces_join(struct msy_replica *replica, const struct msy_replica_event *event);
meshsync_status msy_spaces_leave(struct msy_replica *replica,
                                 const struct msy_replica_event *event);
/* Marks the join as complete once the control records show that this device is a member. */
meshsync_status msy_spaces_settle(struct msy_replica *replica, struct msy_space_state *space);

#endif
