/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules when this node checks a change for expired values (replica/ttl_delete_expired.h). */
#ifndef MSY_REPLICA_TTL_SCHEDULE_H
#define MSY_REPLICA_TTL_SCHEDULE_H

#include "replica/machine.h"

/* Schedules an expiry check of the change at `lsn`. `due_ms` is the Unix time at which one of its
 * values expires. The node that wrote the value checks at that time. Each other node adds its own
 * delay, so that usually only one node commits the delete. */
meshsync_status msy_ttl_schedule(struct msy_replica *replica, uint64_t lsn, uint64_t due_ms,
                                 uint32_t record_flags);
/* Returns the queue entry for the earliest expiry time in a change. Its time is 0 if no value
 * expires. */
struct msy_ttl_entry msy_ttl_scheduled(const struct msy_replica *replica,
                                       const struct msy_change *change, uint64_t lsn,
                                       uint32_t record_flags);
/* If a new change has values with a TTL, schedules an expiry check at the earliest expiry time. */
meshsync_status msy_ttl_schedule_change(struct msy_replica *replica,
                                        const struct msy_change *change, uint64_t lsn,
                                        uint32_t record_flags);

#endif
