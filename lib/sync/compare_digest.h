/* SPDX-License-Identifier: Apache-2.0 */
/* Catching up begins by comparing digests of vectors (docs/internals/protocol.md, section 6). */
#ifndef MSY_SYNC_COMPARE_DIGEST_H
#define MSY_SYNC_COMPARE_DIGEST_H

#include "peer/peer.h"

/* Shows an admitted peer our vector: by a digest if the peer knows digests, else whole. */
void msy_clock_tell(struct msy_mesh *mesh, struct msy_mesh_link *link, struct msy_channel *channel);
/* Handlers of CLOCK, SINCE and ASK. */
meshsync_status msy_clock_on_clock(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_clock_on_since(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_clock_on_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content);
/* Ends comparisons that take too long. Called from time to time. */
void msy_clock_beat(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
