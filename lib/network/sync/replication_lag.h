/* SPDX-License-Identifier: Apache-2.0 */
/* Reports sync progress: how far each side is behind, and whether the mesh is idle. */
#ifndef MSY_SYNC_REPLICATION_LAG_H
#define MSY_SYNC_REPLICATION_LAG_H

#include "peer/peer.h"

/* Returns true if nothing is known to be left to fetch in the session. */
bool msy_sync_is_complete(const struct msy_mesh_link *link);
/* Counts the local changes that the peer lacks. Returns UINT64_MAX if the peer's vector is unknown
 * for any shared space, or if no space is shared. */
uint64_t msy_sync_lag(struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Counts the changes of a space that a peer with this vector lacks. */
meshsync_status msy_sync_lag_of(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                const struct msy_vector *durable, uint64_t *lag);
/* Estimates how many of the peer's changes in a space we lack. It reads only cached vectors, so it
 * is cheap enough to call at any time. */
uint64_t msy_sync_behind(struct msy_mesh *mesh, const struct msy_channel *channel);
/* Estimates only the lag in both directions, for an open channel. */
meshsync_status msy_sync_backlog(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                 const struct msy_channel *channel, meshsync_space_peer *peer);
/* Fills in the lag in both directions and the agreement, for an open channel. */
meshsync_status msy_sync_progress(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                  const struct msy_channel *channel, meshsync_space_peer *peer);
/* Returns true if all sessions appear to be in sync and nothing is in flight. */
bool msy_sync_quiet(const struct msy_mesh *mesh);

#endif
