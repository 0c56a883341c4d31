/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes values whose time to live (TTL) has elapsed. This device commits an ordinary change that
 * deletes each expired value by explicit reference. Nodes therefore converge regardless of their
 * clocks, and a newer value at the same key survives. */
#ifndef MSY_REPLICA_TTL_DELETE_EXPIRED_H
#define MSY_REPLICA_TTL_DELETE_EXPIRED_H

#include "replica/machine.h"

/* Deletes expired values. Call on each tick. */
meshsync_status msy_ttl_tick(struct msy_replica *replica);
/* True if a local change is one by which the node deleted expired values. */
bool msy_ttl_is_sweep(struct msy_replica *replica, const struct msy_record *record);

#endif
