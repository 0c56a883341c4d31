/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Catches up from several peers at once (docs/internals/protocol.md, section 17). A peer that has
 * begun to stream much becomes the guide: it tells in parts what it would stream. We fetch each
 * part from one of the peers, and hand the parts to the replica in the guide's order, so that
 * causes still come first.
 *
 * serve_parts.c is the side that is asked, fetch_parts.c the side that fetches.
 */
#ifndef MSY_SYNC_FETCH_PARTS_H
#define MSY_SYNC_FETCH_PARTS_H

#include "log/log.h"
#include "wire/message.h"

struct msy_mesh;
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_channel;
struct msy_fetch_parts; /* What a space fetches in parts. */

/* Begins to fetch in parts if that is worth it, or goes on with it. */
void msy_fetch_parts_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_fetch_parts_free(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_fetch_parts_on_part(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content);
/* Takes a list of streamed changes if it belongs to a part. */
bool msy_fetch_parts_take(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel, struct msy_mesh_space *space,
                          meshsync_bytes list);
/* Call this when changes became durable: some may belong to parts. */
void msy_fetch_parts_came(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
