/* SPDX-License-Identifier: Apache-2.0 */
/* zstd compression of the changes in a session: the PACKED message (docs/internals/protocol.md,
 * section 12). */
#ifndef MSY_SYNC_SERVE_COMPRESS_H
#define MSY_SYNC_SERVE_COMPRESS_H

#include "peer/peer.h"

/* Maximum number of compression streams per session and direction. */
#define MSY_PACK_STREAMS_MAX 4u

/* Returns true if the session may carry PACKED. */
bool msy_pack_is_enabled(const struct msy_mesh_link *link);
/* Compresses the messages written in this step. On failure the caller must close the session,
 * because the compressors have already advanced. */
meshsync_status msy_pack_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Frees the link's idle compressors, and tells the peer that their streams have ended. */
void msy_pack_expire(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Decompresses a PACKED message. *changes receives the content of the CHANGES message inside, or is
 * empty if there is none. *changes points into a scratch buffer, so it is valid only until the next
 * compression or decompression. */
meshsync_status msy_pack_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content, meshsync_bytes *changes);
/* Frees the compressor and decompressor of a closing channel. */
void msy_pack_free(struct msy_mesh_link *link, struct msy_channel *channel);

#endif
