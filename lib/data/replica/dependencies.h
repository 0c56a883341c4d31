/* SPDX-License-Identifier: Apache-2.0 */
/* Determines which changes a received change must wait for: the changes that its header and its ops
 * reference. */
#ifndef MSY_REPLICA_DEPENDENCIES_H
#define MSY_REPLICA_DEPENDENCIES_H

#include "replica/machine.h"

/* Sets *missing to the first dependency of replica->change that is not stored. missing->seq is 0 if
 * none is missing. */
meshsync_status msy_dependency_missing(struct msy_replica *replica,
                                       const struct msy_space_state *state,
                                       const struct msy_change_header *header,
                                       struct msy_tip *missing);

#endif
