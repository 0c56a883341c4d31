/* SPDX-License-Identifier: Apache-2.0 */
/* Answers a peer's request for a page of a tag (docs/internals/pinned-tags.md). */
#ifndef MSY_SYNC_SERVE_TAGS_H
#define MSY_SYNC_SERVE_TAGS_H

#include "log/log.h"
#include "peer/peer.h"

/* `number` is the peer's number for the channel. Overwrites *page with the reply. */
meshsync_status msy_serve_tag(struct msy_mesh *mesh, struct msy_mesh_link *link, uint32_t number,
                              struct msy_tag_page *page);

#endif
