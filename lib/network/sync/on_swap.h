/* SPDX-License-Identifier: Apache-2.0 */
/* Reacts to changes of the signed snapshots that this node holds or installs. */
#ifndef MSY_SYNC_ON_SWAP_H
#define MSY_SYNC_ON_SWAP_H

#include "peer/peer.h"

struct msy_store_txn;

/* Handles the SNAPSHOTS event. */
void msy_sync_snapshots(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Reads the held snapshots and the unreconciled mark of a space that is new to the mesh. */
void msy_sync_load_space(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         struct msy_mesh_space *space);
/* Moves a space to the installed copy with this number. Its channels stay open. */
void msy_sync_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn,
                      struct msy_mesh_space *space, uint32_t number);

#endif
