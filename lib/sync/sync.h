/* SPDX-License-Identifier: Apache-2.0 */
/* All that the mesh machine may use of this folder, which compares what two nodes hold and brings
 * them what they lack. */
#ifndef MSY_SYNC_SYNC_H
#define MSY_SYNC_SYNC_H

#include "peer/peer.h"
#include "sync/compare_digest.h"
#include "sync/compare_holds.h"
#include "sync/compare_show.h"
#include "sync/compare_since.h"
#include "sync/compare_state.h"
#include "sync/fetch_live_set.h"
#include "sync/fetch_want.h"
#include "sync/pace_link.h"
#include "sync/pace_metered.h"
#include "sync/pace_round.h"
#include "sync/progress.h"
#include "sync/serve_introduction.h"
#include "sync/serve_packed.h"
#include "sync/serve_stream.h"

extern const struct msy_subject msy_sync_subject;

/* Create and free what this folder keeps for a space, a session, and a space in a session. */
meshsync_status msy_sync_open_space(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_sync_close_space(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_sync_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_sync_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_sync_open_channel(struct msy_mesh *mesh, struct msy_channel *channel);
void msy_sync_close_channel(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel);

/* Frees scratch memory after the output of a link was handed on. */
void msy_sync_flushed(struct msy_mesh *mesh);

/* Forget one direction of a channel: the peer no longer tells us of the space, or we no longer tell
 * the peer. */
void msy_sync_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                       struct msy_channel *channel);
void msy_sync_close_out(struct msy_mesh *mesh, struct msy_channel *channel);

#endif
