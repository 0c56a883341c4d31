/* SPDX-License-Identifier: Apache-2.0 */
/* Compares vectors by sketches (compare_sketch.c). */
#ifndef MSY_SYNC_COMPARE_SKETCH_H
#define MSY_SYNC_COMPARE_SKETCH_H

#include <stdbool.h>

#include <meshsync/types.h>

struct msy_mesh; /* peer/machine.h */
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_channel;

/* Can we compare the vectors of a space by sketches with this peer? */
bool msy_sketch_may(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                    const struct msy_channel *channel, const struct msy_mesh_space *space);
/* Begins a comparison: asks the peer for the first symbols of its vector. */
meshsync_status msy_sketch_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                struct msy_channel *channel, const struct msy_mesh_space *space);
meshsync_status msy_sketch_on_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_sketch_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content);
meshsync_status msy_sketch_on_swap(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
