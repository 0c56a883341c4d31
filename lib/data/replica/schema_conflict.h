/* SPDX-License-Identifier: Apache-2.0 */
/* Detects conflicting schema records. */
#ifndef MSY_REPLICA_SCHEMA_CONFLICT_H
#define MSY_REPLICA_SCHEMA_CONFLICT_H

#include "replica/machine.h"

/* Checks the schema record that `op` has just written. Raises an alarm if the record conflicts with
 * a sibling, or if the record reverts the collection to an earlier view. `lsn` identifies the
 * change that contains `op`. */
meshsync_status msy_schema_conflict_check(struct msy_replica *replica, uint32_t space,
                                          const struct msy_leaf *leaf, const struct msy_op *op,
                                          uint64_t lsn);

#endif
