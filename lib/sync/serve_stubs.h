/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the names of changes that this node has forgotten (docs/internals/protocol.md, section
 * 18). */
#ifndef MSY_SYNC_SERVE_STUBS_H
#define MSY_SYNC_SERVE_STUBS_H

#include "peer/peer.h"

struct msy_store_txn;

/* The channel's stream stands at a forgotten change. Sends its name with those that follow, and
 * steps on. Where the peer cannot have the names, the segment ends. *bytes: what that took. */
meshsync_status msy_serve_names(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                struct msy_mesh_link *link, struct msy_channel *channel,
                                uint64_t *bytes);
/* Does a change that we sent wait at the peer for one that we could not give it? Sent again, it
 * would only wait again. */
bool msy_serve_is_lost(const struct msy_channel *channel, const struct msy_tip *tip);
/* Answers a question of a peer's roll call. */
meshsync_status msy_serve_on_roll(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);

/* Comes before the trimmed change at which the stream stands is sent. E_BUSY: it is not sent now,
 * because the peer cannot take it, or was first told the ground. */
meshsync_status msy_serve_trimmed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_mesh_link *link, struct msy_channel *channel,
                                  const struct msy_record *record);

#endif
