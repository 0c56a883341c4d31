/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the image of a signed snapshot or a tag to a peer (docs/internals/protocol.md, section 18).
 * serve_catch_up.c decides when, under the same limits as for changes. */
#ifndef MSY_SYNC_SERVE_IMAGE_H
#define MSY_SYNC_SERVE_IMAGE_H

#include "log/log.h"
#include "peer/peer.h"
#include "wire/message_snapshot.h"

meshsync_status msy_serve_on_get_image(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content);
/* Sends the next rows in one message, and sets *bytes to the credit that it uses. */
meshsync_status msy_serve_image_rows(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_mesh_link *link, struct msy_channel *channel,
                                     enum msy_rank rank, uint64_t *bytes);
/* Ends the download early, and tells the peer why. */
void msy_serve_image_abort(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel, enum msy_image_status why);
bool msy_serve_image_is_active(const struct msy_channel *channel);
/* Ends the peer's lease on an image if its download is over and it has caught up. `streamed` is
 * true if a stream to the peer has just ended without gaps. */
void msy_serve_image_settle(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            struct msy_channel *channel, bool streamed);
/* Returns the size of the next message. A large one would overdraw a small limit by far. */
uint64_t msy_serve_batch_bytes(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               enum msy_rank rank);

#endif
