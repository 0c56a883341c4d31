/* SPDX-License-Identifier: Apache-2.0 */
/* Tells in parts what a peer lacks, and sends parts, when that peer catches up from several peers
 * at once (docs/internals/protocol.md, section 17). */
#ifndef MSY_SYNC_SERVE_PARTS_H
#define MSY_SYNC_SERVE_PARTS_H

#include "peer/peer.h"

void msy_serve_parts_free(struct msy_mesh *mesh, struct msy_channel *channel);
/* Tells the parts that are owed on a link. */
void msy_serve_parts_turn(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Handlers of SHARE and FETCH. */
meshsync_status msy_serve_parts_on_share(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                         meshsync_bytes content);
meshsync_status msy_serve_parts_on_fetch(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                         meshsync_bytes content);

#endif
