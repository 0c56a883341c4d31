/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds the paths that newly detected forks affect (replica/forks_affected.h). */
#ifndef MSY_REPLICA_FORKS_REBUILD_H
#define MSY_REPLICA_FORKS_REBUILD_H

#include "replica/machine.h"

/* Rebuilds the paths affected by the forks found in this batch. Call after the batch, before
 * authorization is evaluated. */
meshsync_status msy_forks_rebuild(struct msy_replica *replica);

#endif
