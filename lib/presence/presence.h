/* SPDX-License-Identifier: Apache-2.0 */
/* The door of this room for the mesh machine: which devices are alive (docs/internals/protocol.md,
 * section 15), and how to reach them. */
#ifndef MSY_PRESENCE_PRESENCE_H
#define MSY_PRESENCE_PRESENCE_H

#include "peer/peer.h"
#include "presence/address.h"
#include "presence/address_gossip.h"
#include "presence/listing.h"
#include "presence/peer_time.h"

extern const struct msy_subject msy_presence_subject;

/* With a session. */
meshsync_status msy_presence_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_presence_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* The time of day is known: this node is alive since then, with peers or not. */
void msy_presence_began(struct msy_mesh *mesh, uint64_t unix_ms);
/* A space opened in a session; or, changed, the members of one did. */
void msy_presence_look(struct msy_mesh *mesh, bool changed);
void msy_presence_opened(struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* The members of some space may have changed. */
void msy_presence_members(struct msy_mesh *mesh);
/* A session ends. */
void msy_presence_gone(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       meshsync_status status);
/* We stop: all peers are told. */
void msy_presence_leave(struct msy_mesh *mesh);

#endif
