/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms the type of a provisional collection before its first write, so that a later concurrent
 * creation cannot take the type away from the data (docs/internals/format.md, section 7). */
#ifndef MSY_REPLICA_CONFIRM_SCHEMA_H
#define MSY_REPLICA_CONFIRM_SCHEMA_H

#include "replica/machine.h"

/* Like msy_commit_group(), but first commits a schema record for each provisional collection to
 * which the requests add the first data. */
meshsync_status msy_confirm_and_commit(struct msy_replica *replica, struct msy_space_state *space,
                                       const struct msy_replica_event *events, uint32_t count);

#endif
