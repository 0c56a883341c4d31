/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the opening and the closing of a gap in a space's history (access/catch_up.h). */
#ifndef MSY_REPLICA_CATCH_UP_H
#define MSY_REPLICA_CATCH_UP_H

#include "replica/machine.h"

/* See msy_gap_open(). */
meshsync_status msy_replica_open_gap(struct msy_replica *replica,
                                     const struct msy_space_state *space, meshsync_gap cause,
                                     bool keeps_data);
/* Handles a CAUGHT_UP event. */
meshsync_status msy_replica_caught_up(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_replica_event *event);

#endif
