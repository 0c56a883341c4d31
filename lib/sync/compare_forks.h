/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks fork lines (the branches of a forked actor) in the version vectors of peers
 * (docs/internals/protocol.md, sections 6 and 7). */
#ifndef MSY_SYNC_COMPARE_FORKS_H
#define MSY_SYNC_COMPARE_FORKS_H

#include "peer/peer.h"

/* Call this after committing a change on a fork line. Renames the affected entries of all stored
 * vectors. tip->actor must be the id of the fork line. */
meshsync_status msy_fork_committed(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip,
                                   const struct msy_fork_line *fork_line);
/* Queues a NOTE for a change on a fork line. If the change starts the line, `twin` is the other
 * branch of the fork, and its tip is announced too. Otherwise `twin` is NULL. */
void msy_fork_fresh(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space,
                    const struct msy_tip *tip, const struct msy_actor *twin);
/* Scans the peers' vectors for fork lines that we lack. */
void msy_fork_due(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
