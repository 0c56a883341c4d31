/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the paths anew that were noted when forks became known (replica/forks_affected.h). */
#ifndef MSY_REPLICA_FORKS_REBUILD_H
#define MSY_REPLICA_FORKS_REBUILD_H

#include "replica/machine.h"

/* Behind a batch, before anybody looks who counts. */
meshsync_status msy_forked_settle(struct msy_replica *replica);

#endif
