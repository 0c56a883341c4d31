/* SPDX-License-Identifier: Apache-2.0 */
/* Notes when this node is to look at a change for values that are due (replica/ttl.h). */
#ifndef MSY_REPLICA_TTL_QUEUE_H
#define MSY_REPLICA_TTL_QUEUE_H

#include "replica/machine.h"

/* For a value of the change at an LSN that is due at a Unix time. The node that wrote it looks
 * then. Others wait a while, each another one, so that as a rule one node deletes for all. */
meshsync_status msy_due_plan(struct msy_replica *replica, uint64_t lsn, uint64_t due_ms,
                             uint32_t record_flags);
/* The same for the earliest value of a change that enters the log, if it has a timed one. */
meshsync_status msy_due_note(struct msy_replica *replica, const struct msy_change *change,
                             uint64_t lsn, uint32_t record_flags);

#endif
