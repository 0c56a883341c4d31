/* SPDX-License-Identifier: Apache-2.0 */
/* Heartbeats (PING and PONG) and the timeouts of links. */
#ifndef MSY_MESH_HEARTBEAT_H
#define MSY_MESH_HEARTBEAT_H

#include "peer/peer.h"

/* Runs the heartbeat timer of a link. Sends a PING if one is due, and closes the link if the
 * connection attempt, the handshake or the peer has timed out. */
void msy_heartbeat_due(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Logs a warning if unix_ms, a reading of the peer's clock, is far from our own time. */
void msy_heartbeat_check_clock(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               uint64_t unix_ms);
meshsync_status msy_session_on_ping(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
meshsync_status msy_session_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);

#endif
