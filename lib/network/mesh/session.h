/* SPDX-License-Identifier: Apache-2.0 */
/* Start, end, timers and the BYE message of a session. */
#ifndef MSY_MESH_SESSION_H
#define MSY_MESH_SESSION_H

#include "peer/peer.h"

/* Maximum message size before the peer has opened a space. The largest such message is SPACES. */
#define MSY_CLOSED_MESSAGE_BYTES_MAX (2u * MSY_SESSION_SPACES_MAX * 16u + 64u)

/* Starts the session after the handshake has completed. */
void msy_session_start(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Call this after a session's link has closed. Releases the session's requests and reports the
 * disconnect. */
void msy_session_end(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_session_record(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes record);
/* Runs the expired timers of a link. */
void msy_session_due(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_session_on_bye(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
