/* SPDX-License-Identifier: Apache-2.0 */
/* Submits batches of received changes to the replica, and tracks them until it answers. */
#ifndef MSY_SYNC_FETCH_SUBMIT_H
#define MSY_SYNC_FETCH_SUBMIT_H

#include "sync/fetch.h"

/* Maximum number of submitted batches that the replica has not yet answered. */
#define MSY_SUBMITS_MAX 16384u

/* Returns true if no batch can be submitted, because too many are outstanding or the store is
 * full. */
bool msy_submit_is_full(const struct msy_mesh *mesh);
/* Submits a batch that has just arrived from a peer. `submit` describes the batch. */
meshsync_status msy_submit_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                               struct msy_channel *channel, struct msy_mesh_space *space,
                               const struct msy_submit *submit, meshsync_bytes list);
/* Submits a buffered batch to the replica. The session that delivered the batch may already have
 * ended. */
meshsync_status msy_submit_late(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                meshsync_bytes list);
/* Submits any load, without accounting for it on a channel. Its id is mesh->fetch->submit_next. */
meshsync_status msy_submit_load(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                const struct msy_submit *about, meshsync_bytes list);
/* Removes a batch from the table when the replica has answered. Returns false if the id is
 * unknown. */
bool msy_submit_take(struct msy_mesh *mesh, uint64_t id, struct msy_submit *out);
/* Returns true if the replica has answered all batches that were streamed on the channel. */
bool msy_submit_is_idle(const struct msy_channel *channel);

#endif
