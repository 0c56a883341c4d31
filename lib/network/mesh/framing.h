/* SPDX-License-Identifier: Apache-2.0 */
/* Input and output of links: handles new connections and received bytes, and flushes output. */
#ifndef MSY_MESH_FRAMING_H
#define MSY_MESH_FRAMING_H

#include "peer/peer.h"

void msy_mesh_link_free(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_mesh_link_up(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_link_bytes(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes bytes);
/* Appends a handshake record to the link's output. */
meshsync_status msy_mesh_link_put_record(struct msy_mesh_link *link, meshsync_bytes sealed);
/* Emits the output of this step as SEND effects, then closes and frees the links that have
 * ended. */
void msy_mesh_links_flush(struct msy_mesh *mesh);

#endif
