/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the fork lines of forked actors in the version vectors of peers
 * (docs/internals/protocol.md, sections 6 and 7). */
#ifndef MSY_SYNC_COMPARE_FORKS_H
#define MSY_SYNC_COMPARE_FORKS_H

#include "peer/peer.h"

/* Renames the affected entries of all stored vectors after a change of a fork line was committed.
 * `tip` must use the id of its chain. */
meshsync_status msy_fork_committed(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip,
                                   const struct msy_fork_line *fork_line);
/* Queues a NOTE for a change of a fork line. For the first change of a fork line, `twin` is the
 * sibling line, whose tip is announced too. Otherwise `twin` is NULL. */
void msy_fork_fresh(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space,
                    const struct msy_tip *tip, const struct msy_actor *twin);
/* Scans the peers' vectors for fork lines that we lack. */
void msy_fork_due(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
