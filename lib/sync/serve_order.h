/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a stream begins with, in a space whose collections differ in rank. */
#ifndef MSY_SYNC_SERVE_ORDER_H
#define MSY_SYNC_SERVE_ORDER_H

#include "peer/peer.h"

struct msy_store_txn;

/* Searches part of a channel's stream for what goes first. Returns when to go on or MSY_NEVER. */
uint64_t msy_serve_order_look(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, struct msy_channel *channel);
void msy_serve_order_free(struct msy_mesh *mesh, struct msy_channel *channel);
/* Reads the priorities of a space again if its schemas changed. */
void msy_serve_ranks(struct msy_mesh *mesh, struct msy_store_txn *txn,
                     struct msy_mesh_space *space);
/* The rank of a change that became durable, by its body. Reads the priorities again if the change
 * may alter them. */
enum msy_rank msy_serve_rank(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, meshsync_bytes body);

#endif
