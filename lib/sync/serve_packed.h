/* SPDX-License-Identifier: Apache-2.0 */
/* Compression (docs/internals/protocol.md, section 12). */
#ifndef MSY_SYNC_SERVE_PACKED_H
#define MSY_SYNC_SERVE_PACKED_H

#include "peer/peer.h"

/* Packs what was written in this step. After a failure the session must end, because the packed
 * streams have moved on. */
meshsync_status msy_pack_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Frees the packed streams that were not used for a while. */
void msy_pack_rest(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Unpacks the content of a PACKED. *changes: that of the CHANGES in it, lent until the next one;
 * empty if there is none. */
meshsync_status msy_pack_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content, meshsync_bytes *changes);
/* Frees the packed streams of a channel that ends. */
void msy_pack_forget(struct msy_mesh_link *link, struct msy_channel *channel);

#endif
