/* SPDX-License-Identifier: Apache-2.0 */
/* Closes sessions that neither side needs (docs/internals/protocol.md, section 16). */
#ifndef MSY_PRESENCE_UNNEEDED_SESSIONS_H
#define MSY_PRESENCE_UNNEEDED_SESSIONS_H

#include "peer/peer.h"

/* Interval at which a node checks which sessions it needs. */
#define MSY_KEEP_MS 1000u

/* Tells each peer whether this node needs the session with it, and closes the sessions that neither
 * side needs. */
void msy_unneeded_sessions_due(struct msy_mesh *mesh);
/* Called when the session has brought a change that no other route delivered in time. */
void msy_unneeded_sessions_on_overdue(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_unneeded_sessions_on_lean(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                              meshsync_bytes content);

#endif
