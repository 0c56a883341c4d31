/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads the image of a signed snapshot when changes cannot bring this node up to date
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_FETCH_IMAGE_H
#define MSY_SYNC_FETCH_IMAGE_H

#include "peer/peer.h"
#include "sync/fetch_state.h"

struct msy_store_txn;
struct msy_submit;

/* Starts a download if one is needed, or moves it to another peer. */
meshsync_status msy_fetch_image_due(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    struct msy_mesh_space *space);
meshsync_status msy_fetch_on_image(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
/* Handles the replica's answer to a batch of rows. */
void msy_fetch_image_answered(struct msy_mesh *mesh, struct msy_mesh_space *space,
                              const struct msy_submit *submit, const struct msy_mesh_event *event);
/* Handles a STAGED event: a complete image could not be installed. */
void msy_fetch_image_failed(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Call this when an installed copy has replaced the space. */
void msy_fetch_image_installed(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Stops the download of the image whose certificate has this id, if it is running. */
void msy_fetch_image_cancel(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const uint8_t id[32]);

#endif
