/* SPDX-License-Identifier: Apache-2.0 */
/* Removes redundant pushes (docs/internals/protocol.md, section 6). If two peers push us the
 * changes of the same device, we ask the slower peer to stop. */
#ifndef MSY_SYNC_FETCH_PRUNE_H
#define MSY_SYNC_FETCH_PRUNE_H

#include "peer/peer.h"

struct msy_store_txn;

/* Asks the peer to stop pushing the changes of the actor's device. */
void msy_prune_ask(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                   struct msy_channel *channel, const struct msy_actor *actor);
/* Records that the peer will resume pushing the changes of the device that wrote `tip`. Call this
 * when requesting `tip`, because the request cancels our earlier PRUNE message. */
void msy_prune_end(struct msy_store_txn *txn, struct msy_channel *channel,
                   const struct msy_tip *tip);
/* Returns true if some peer may push the change. Returns false if we have asked all peers not to
 * push the changes of its device. */
bool msy_prune_expects_push(struct msy_mesh *mesh, struct msy_store_txn *txn,
                            const struct msy_mesh_space *space, const struct msy_tip *tip);

#endif
