/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes values whose time to live is over. Each is killed by name in an ordinary change of this
 * device, so nodes agree whatever their clocks say, and a value that was written again meanwhile
 * stays.
 */
#ifndef MSY_REPLICA_TTL_H
#define MSY_REPLICA_TTL_H

#include "replica/machine.h"

/* With each TICK. */
meshsync_status msy_expire_tick(struct msy_replica *replica);

#endif
