/* SPDX-License-Identifier: Apache-2.0 */
/* Links. */
#ifndef MSY_MESH_LINK_H
#define MSY_MESH_LINK_H

#include "peer/peer.h"

void msy_mesh_link_free(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_mesh_link_up(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_link_bytes(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes bytes);
/* Appends a record of the handshake to what goes out. */
meshsync_status msy_mesh_link_put_record(struct msy_mesh_link *link, meshsync_bytes sealed);
/* Gives out what the step wrote, closes what ended, frees it. */
void msy_mesh_links_flush(struct msy_mesh *mesh);

#endif
