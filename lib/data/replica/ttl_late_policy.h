/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Expires the values that this node wrote after their collection got a TTL, but before the node
 * received it. Such a value looks like one that must never expire, so only its writer can tell, and
 * deletes it. Writing it again with an expiry time would undo a concurrent delete.
 */
#ifndef MSY_REPLICA_TTL_LATE_POLICY_H
#define MSY_REPLICA_TTL_LATE_POLICY_H

#include "replica/machine.h"

/* Records a local change. `is_default` is true if all its requests have `default_ttl`. */
meshsync_status msy_late_ttl_note_commit(struct msy_replica *replica,
                                         const struct msy_space_state *space,
                                         const struct msy_change *change, bool is_default);
/* Queues the changes to which a newly received TTL applies. */
meshsync_status msy_late_ttl_tick(struct msy_replica *replica);
/* Gets the expiry time of a value without one, which this node wrote at `hlc`, or 0. */
meshsync_status msy_late_ttl_due(struct msy_store_txn *txn, uint32_t space,
                                 meshsync_bytes collection, uint64_t hlc, uint64_t *due_ms);

#endif
