/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks fork lines (the branches of a forked actor) in the version vectors of peers
 * (docs/internals/protocol.md, sections 6 and 7). */
#ifndef MSY_SYNC_COMPARE_FORKS_H
#define MSY_SYNC_COMPARE_FORKS_H

#include "peer/peer.h"

/* Renames the affected entries of all stored vectors after a change was committed on a branch of a
 * fork. tip->actor must be the id of that branch. */
meshsync_status msy_fork_committed(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip,
                                   const struct msy_fork_line *fork_line);
/* Queues a NOTE message for a change on a branch of a fork. If the change starts the branch, `twin`
 * is the other branch, whose tip is announced too. Otherwise `twin` is NULL. */
void msy_fork_fresh(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space,
                    const struct msy_tip *tip, const struct msy_actor *twin);
/* Scans the peers' vectors for fork branches that we lack. */
void msy_fork_due(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
