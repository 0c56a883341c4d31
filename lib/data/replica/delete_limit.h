/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether deletions exceed the limit of a delete guard. */
#ifndef MSY_REPLICA_DELETE_LIMIT_H
#define MSY_REPLICA_DELETE_LIMIT_H

#include "replica/machine.h"
#include "wire/value_content.h"

/* Returns E_REFUSED if the new deletions (`count`) plus the recent deletions (`earlier`) exceed the
 * guard's limit. In that case, sets *of to the number of entries that existed before all these
 * deletions. */
meshsync_status msy_guard_evaluate(struct msy_replica *replica, struct msy_guard *guard,
                                   uint64_t count, uint64_t earlier, uint64_t *of);
bool msy_guard_is_file(meshsync_bytes payload, struct msy_reference *reference);
/* The same for a peer's deletion of files. As in a synced folder, only the net loss
 * counts, and the default guard passes it while nine tenths as many bytes remain.
 * `bytes` are those that the change puts, and those that it deletes. */
meshsync_status msy_guard_evaluate_files(struct msy_replica *replica, struct msy_guard *guard,
                                         const uint64_t bytes[2], uint64_t removed, uint64_t *of);

#endif
