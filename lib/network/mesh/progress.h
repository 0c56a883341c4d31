/* SPDX-License-Identifier: Apache-2.0 */
/* Defines the progress of transfers between peers (docs/internals/protocol.md, section 4).
 * Requested data is progress, and so are any bytes on a link that has a backlog. Heartbeats, gossip
 * and writes that the link keeps up with are not, so they cannot prolong a wait that is stuck. */
#ifndef MSY_MESH_PROGRESS_H
#define MSY_MESH_PROGRESS_H

#include "peer/peer.h"

/* Call this after the link has processed the bytes of one read. */
void msy_moving_on_bytes(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Call this after each message is handled. It is also the handler of MOVING. */
void msy_moving_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link, uint8_t type,
                           meshsync_bytes content);
/* Call this when the host or its kernel has sent bytes, and `unsent_bytes` remain there. */
void msy_moving_on_sent(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t unsent_bytes);

#endif
