/* SPDX-License-Identifier: Apache-2.0 */
/* Tells peers about a gap in this node's history, and reports the peers that may close it
 * (docs/internals/catching-up.md). */
#ifndef MSY_SYNC_CATCH_UP_H
#define MSY_SYNC_CATCH_UP_H

#include "peer/peer.h"

/* Reads whether the space has an open gap, and tells the peers if that has changed. */
meshsync_status msy_catch_up_load(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_mesh_space *space);
/* Sends INCOMPLETE if the peer's knowledge is outdated. Call it before advertising the vector. */
void msy_catch_up_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel);
meshsync_status msy_catch_up_on_incomplete(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                           meshsync_bytes content);
/* Call when nothing is left to fetch from the peer. */
void msy_catch_up_synced(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, struct msy_channel *channel);

#endif
