/* SPDX-License-Identifier: Apache-2.0 */
/* Compares large version vectors by exchanging sketches: the SEEK, SKETCH and SWAP messages. */
#ifndef MSY_SYNC_COMPARE_SKETCH_H
#define MSY_SYNC_COMPARE_SKETCH_H

#include <stdbool.h>

#include <meshsync/types.h>

/* Minimum number of symbols in the first SEEK. */
#define MSY_SKETCH_FIRST_MIN 8u
/* Maximum number of symbols in the first SEEK. */
#define MSY_SKETCH_FIRST_MAX 64u
/* The first SEEK requests (number of tips / this value) sketch symbols. */
#define MSY_SKETCH_TIPS_PER_FIRST 64u

struct msy_mesh; /* Defined in peer/machine.h. */
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_channel;

/* Returns true if a sketch comparison is possible and worthwhile on this channel. */
bool msy_sketch_may(const struct msy_mesh *mesh, const struct msy_channel *channel,
                    const struct msy_mesh_space *space);
/* Starts a comparison by requesting the first symbols of the peer's sketch. */
meshsync_status msy_sketch_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                struct msy_channel *channel, const struct msy_mesh_space *space);
meshsync_status msy_sketch_on_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_sketch_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content);
meshsync_status msy_sketch_on_swap(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
