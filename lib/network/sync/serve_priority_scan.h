/* SPDX-License-Identifier: Apache-2.0 */
/* Reorders a stream so that high-priority changes and their dependencies are sent first. */
#ifndef MSY_SYNC_SERVE_PRIORITY_SCAN_H
#define MSY_SYNC_SERVE_PRIORITY_SCAN_H

#include "peer/peer.h"

struct msy_store_txn;

/* Runs one step of the channel's priority scan. Returns when to call it again, or MSY_NEVER. */
uint64_t msy_serve_order_scan(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, struct msy_channel *channel);
void msy_serve_order_free(struct msy_mesh *mesh, struct msy_channel *channel);
/* Reloads the priorities of a space if its schemas have changed. */
void msy_serve_ranks(struct msy_mesh *mesh, struct msy_store_txn *txn,
                     struct msy_mesh_space *space);
/* Returns the priority of a newly durable change. Reloads the priorities first if the change may
 * alter them. */
enum msy_rank msy_serve_rank(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, meshsync_bytes body);

#endif
