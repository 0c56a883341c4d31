/* SPDX-License-Identifier: Apache-2.0 */
/* The interface of the presence module, used by the mesh state machine. The module tracks which
 * devices are alive (docs/internals/protocol.md, section 15) and how to reach them. */
#ifndef MSY_PRESENCE_PRESENCE_H
#define MSY_PRESENCE_PRESENCE_H

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/address_gossip.h"
#include "presence/dial_reconnect.h"
#include "presence/outdated_peers.h"
#include "presence/peer_info.h"
#include "presence/peer_time.h"
#include "presence/unneeded_sessions.h"

extern const struct msy_subsystem msy_presence_subsystem;

/* These functions allocate and free the presence state of a link. */
meshsync_status msy_presence_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_presence_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Records the wall-clock time at which this node started, even if it has no peers. */
void msy_presence_began(struct msy_mesh *mesh, uint64_t unix_ms);
/* Compares member tables with the peers of a space whose members have changed. */
void msy_presence_space_changed(struct msy_mesh *mesh, const struct msy_mesh_space *space);
/* Registers new sessions with SWIM in this step. */
void msy_presence_recheck(struct msy_mesh *mesh);
void msy_presence_opened(struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Invalidates cached memberships, because the members of a space may have changed. */
void msy_presence_members(struct msy_mesh *mesh);
/* Called when a session ends. */
void msy_presence_gone(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       meshsync_status status);
/* Announces to all peers that this node is leaving. */
void msy_presence_leave(struct msy_mesh *mesh);

#endif
