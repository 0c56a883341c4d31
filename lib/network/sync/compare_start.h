/* SPDX-License-Identifier: Apache-2.0 */
/* Starts catch-up by exchanging digests of version vectors (docs/internals/protocol.md, section
 * 6). */
#ifndef MSY_SYNC_COMPARE_START_H
#define MSY_SYNC_COMPARE_START_H

#include "peer/peer.h"

/* Advertises our vector to a peer that was granted access. Sends a digest if the peer supports
 * that, or else the full vector. */
void msy_clock_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel);
/* Handlers for CLOCK, SINCE and ASK. */
meshsync_status msy_clock_on_clock(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_clock_on_since(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_clock_on_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content);
/* Times out the link's sketch comparisons. Called by the heartbeat timer. */
void msy_clock_expire(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
