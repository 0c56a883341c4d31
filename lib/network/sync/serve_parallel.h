/* SPDX-License-Identifier: Apache-2.0 */
/* Plans and serves parts for a peer that catches up from several peers at once
 * (docs/internals/protocol.md, section 17). */
#ifndef MSY_SYNC_SERVE_PARALLEL_H
#define MSY_SYNC_SERVE_PARALLEL_H

#include "peer/peer.h"

/* Tells the peer that no more parts follow, if we are planning its parallel fetch. */
void msy_serve_parallel_stop(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel);
void msy_serve_parallel_free(struct msy_mesh *mesh, struct msy_channel *channel);
/* Announces the next part on each channel of the link whose peer has asked for more. */
void msy_serve_parallel_turn(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Handlers for SHARE and FETCH. */
meshsync_status msy_serve_parallel_on_share(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content);
meshsync_status msy_serve_parallel_on_fetch(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content);

#endif
