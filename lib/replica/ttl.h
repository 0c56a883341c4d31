/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes values whose time to live (TTL) has elapsed. Each value is superseded by explicit
 * reference in an ordinary change of this device. Nodes therefore converge regardless of their
 * clocks, and a value that was written again in the meantime survives. */
#ifndef MSY_REPLICA_TTL_H
#define MSY_REPLICA_TTL_H

#include "replica/machine.h"

/* Deletes expired values. Call on each tick. */
meshsync_status msy_ttl_tick(struct msy_replica *replica);

#endif
