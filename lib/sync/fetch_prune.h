/* SPDX-License-Identifier: Apache-2.0 */
/* Asks peers not to push what comes sooner from elsewhere (docs/internals/protocol.md, section
 * 6). */
#ifndef MSY_SYNC_FETCH_PRUNE_H
#define MSY_SYNC_FETCH_PRUNE_H

#include "peer/peer.h"

struct msy_store_txn;

/* Asks the peer not to push changes of the actor's device. */
void msy_prune_ask(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                   struct msy_channel *channel, const struct msy_actor *actor);
/* Call this when we ask the peer for a tip: the peer then pushes changes of that device again. */
void msy_prune_end(struct msy_store_txn *txn, struct msy_channel *channel,
                   const struct msy_tip *tip);
/* May a peer push the change? False if we asked all peers not to push its device's changes. */
bool msy_prune_comes(struct msy_mesh *mesh, struct msy_store_txn *txn,
                     const struct msy_mesh_space *space, const struct msy_tip *tip);

#endif
