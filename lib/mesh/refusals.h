/* SPDX-License-Identifier: Apache-2.0 */
/* Why we refuse a peer, and why peers refuse us (docs/internals/protocol.md, section 5). */
#ifndef MSY_MESH_REFUSALS_H
#define MSY_MESH_REFUSALS_H

#include "peer/peer.h"

/* Gets the enum meshsync_refusal_reason for not serving the peer; MESHSYNC_REFUSAL_NONE: serve.
 * Schedules the next check of a peer that is not a member. */
meshsync_status msy_refusals_judge(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   const struct msy_mesh_link *link,
                                   const struct msy_channel *channel, struct msy_mesh_space *space,
                                   int32_t *reason);
/* Does the store have a note on a refusal of this device? */
bool msy_refusals_noted(struct msy_store_txn *txn, const struct msy_mesh_space *space);
/* Has the replica note what the peers in session say about the admission of this device. */
void msy_refusals_report(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         const struct msy_mesh_space *space);

#endif
