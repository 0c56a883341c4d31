/* SPDX-License-Identifier: Apache-2.0 */
/* What a change of a peer must wait for: the changes that its header and its ops name. */
#ifndef MSY_REPLICA_CAUSES_H
#define MSY_REPLICA_CAUSES_H

#include "replica/machine.h"

/* The first cause of replica->change that is not here; seq 0: none is missing. */
meshsync_status msy_causes_missing(struct msy_replica *replica, const struct msy_space_state *state,
                                   const struct msy_change_header *header, struct msy_tip *missing);

#endif
