/* SPDX-License-Identifier: Apache-2.0 */
/* Module header of the sync subsystem, which replicates changes between peers. Its components
 * compare version vectors (compare_*), request changes (fetch_*), send changes (serve_*) and limit
 * the traffic (pace_*). */
#ifndef MSY_SYNC_SYNC_H
#define MSY_SYNC_SYNC_H

#include "peer/peer.h"
#include "sync/catch_up.h"
#include "sync/compare_acks.h"
#include "sync/compare_content_digest.h"
#include "sync/compare_start.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_delta.h"
#include "sync/fetch_fragments.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_receive.h"
#include "sync/fetch_site.h"
#include "sync/on_swap.h"
#include "sync/pace_announcements.h"
#include "sync/pace_metered.h"
#include "sync/pace_metered_round.h"
#include "sync/replication_lag.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_compress.h"
#include "sync/serve_content.h"
#include "sync/serve_membership_notices.h"
#include "sync/serve_snapshots.h"

extern const struct msy_subsystem msy_sync_subsystem;

/* These functions allocate and free the sync state of a space, a session or a channel. */
meshsync_status msy_sync_open_space(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_sync_close_space(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_sync_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_sync_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_sync_open_channel(struct msy_mesh *mesh, struct msy_channel *channel);
void msy_sync_close_channel(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel);

/* Releases scratch memory after a link's output has been flushed. */
void msy_sync_flushed(struct msy_mesh *mesh);

/* These two functions reset a channel's sync state when its inbound or outbound direction
 * closes. */
void msy_sync_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                       struct msy_channel *channel);
void msy_sync_close_out(struct msy_mesh *mesh, struct msy_channel *channel);
/* Frees the large vectors that the channels of a session no longer need. */
void msy_sync_release(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
