/* SPDX-License-Identifier: Apache-2.0 */
/* Closes sessions that neither side needs (docs/internals/protocol.md, section 16). */
#ifndef MSY_PRESENCE_KEEP_H
#define MSY_PRESENCE_KEEP_H

#include "peer/peer.h"

/* Reports to peers which sessions this node needs, and closes those that neither side needs. */
void msy_keep_due(struct msy_mesh *mesh);
meshsync_status msy_keep_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            meshsync_bytes content);

#endif
