/* SPDX-License-Identifier: Apache-2.0 */
/* Tells how far the exchange with a peer is, and whether it is at rest. */
#ifndef MSY_SYNC_PROGRESS_H
#define MSY_SYNC_PROGRESS_H

#include "peer/peer.h"

/* Is nothing left to fetch in a session, as far as we know? */
bool msy_sync_is_through(const struct msy_mesh_link *link);
/* Counts the changes here that the peer lacks. UINT64_MAX: unknown, because the peer has not told
 * what it holds in every space. */
uint64_t msy_sync_lag(struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Estimates how many changes of a space the peer has and we lack. This reads vector entries only,
 * so it is cheap enough to call at any time. */
uint64_t msy_sync_behind(struct msy_mesh *mesh, const struct msy_channel *channel);
/* Is every session in sync as far as we know, and nothing on its way? */
bool msy_sync_quiet(const struct msy_mesh *mesh);

#endif
