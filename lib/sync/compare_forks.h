/* SPDX-License-Identifier: Apache-2.0 */
/* What peers hold of the fork lines of actors (docs/internals/protocol.md, sections 6 and 7). */
#ifndef MSY_SYNC_COMPARE_FORKS_H
#define MSY_SYNC_COMPARE_FORKS_H

#include "peer/peer.h"

/* Renames entries of what peers hold, after a fork line's change has come. Its chain names tip. */
meshsync_status msy_fork_came(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                              const struct msy_tip *tip, const struct msy_fork_line *fork_line);
/* Queues a note of a fork line's change. With the first change of a fork line, also notes the tip
 * of twin, its sibling. */
void msy_fork_fresh(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space,
                    const struct msy_tip *tip, const struct msy_actor *twin);
/* Looks for fork lines that only peers have. */
void msy_fork_due(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
