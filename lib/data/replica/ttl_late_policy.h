/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Expires the values that this node wrote after their collection got a TTL, but before the node
 * received it. Such a value looks like one that must never expire, so only its writer can tell, and
 * deletes it. Writing it again with an expiry time would undo a concurrent delete.
 */
#ifndef MSY_REPLICA_TTL_LATE_POLICY_H
#define MSY_REPLICA_TTL_LATE_POLICY_H

#include "replica/machine.h"

/* Records the origin of an intent's value (leaf/ttl_origin.h). Call it after the intent has added
 * its ops, which start at `first_op`. */
meshsync_status msy_late_ttl_note(struct msy_commit *at, const struct msy_intent *intent,
                                  uint32_t first_op);
/* Completes that record. */
meshsync_status msy_late_ttl_finish(struct msy_commit *at);
/* Queues the changes to which a newly received TTL applies. */
meshsync_status msy_late_ttl_tick(struct msy_replica *replica);
/* Gets the expiry time of op `index` of the local change at `lsn`, whose value has none, or 0. */
meshsync_status msy_late_ttl_due(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_change *change, uint64_t lsn, uint32_t index,
                                 uint64_t *due_ms);

#endif
