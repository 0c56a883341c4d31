/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions. */
#ifndef MSY_MESH_SESSION_H
#define MSY_MESH_SESSION_H

#include "peer/peer.h"

/* The handshake is done. */
void msy_session_start(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* The link has ended. */
void msy_session_end(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_session_record(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes record);
/* Timers of a live link. */
void msy_session_due(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_session_on_hello(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     meshsync_bytes content);
meshsync_status msy_session_on_ping(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
meshsync_status msy_session_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
meshsync_status msy_session_on_bye(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
