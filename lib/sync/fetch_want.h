/* SPDX-License-Identifier: Apache-2.0 */
/* Which changes are missing here, and which peer we ask for them (docs/internals/protocol.md,
 * section 7). */
#ifndef MSY_SYNC_FETCH_WANT_H
#define MSY_SYNC_FETCH_WANT_H

#include "peer/peer.h"

struct msy_store_txn;

/* Wants a tip from at_ms on, unless it is here. */
meshsync_status msy_want_add(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, const struct msy_tip *tip,
                             uint64_t at_ms, bool cause);
/* Like msy_want_add(), for a tip that another wanted tip of its actor may not imply. */
meshsync_status msy_want_also(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, const struct msy_tip *tip,
                              uint64_t at_ms, bool cause);
/* Is the greatest wanted tip of this actor on its way, as far as we know? */
bool msy_want_moves(struct msy_mesh_space *space, const struct msy_actor *actor);
/* Ends the wants that a change which has come fulfils. */
meshsync_status msy_want_came(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, const struct msy_tip *tip);
/* Asks for the wants that are due. */
void msy_want_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Asks at once for everything that the peer has and that we asked nobody for. */
void msy_want_again(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Asks again from at_ms on for what we asked the link for and did not get. */
void msy_want_release(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel, uint64_t at_ms);
meshsync_status msy_want_on_end(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                meshsync_bytes content);
/* Call this when a streamed batch was processed: gives credit back to the peer. */
void msy_want_dealt(struct msy_mesh *mesh, struct msy_mesh_link *link, struct msy_channel *channel,
                    uint64_t bytes);
/* Notices which channels of a space have nothing left to fetch. */
void msy_want_settle(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_want_missing(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_want_later(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Writes a WANT or FETCH to a peer, with the first credit. */
meshsync_status msy_want_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, enum msy_message_type type,
                             const struct msy_tip *tips, uint32_t count);
/* How long a peer streams alone before others help: fetch_parts.c. */
uint64_t msy_want_alone_ms(const struct msy_mesh *mesh, uint64_t rtt_us);
/* Looks at all wants of the space now. avoid: a link that did not deliver them; 0: none. */
void msy_want_now(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t avoid);
/* Have we noticed that nothing is left to fetch from the peer? */
bool msy_want_is_through(const struct msy_channel *channel);
/* Do we not know yet what some forgotten changes of the space had killed? */
bool msy_want_owes(const struct msy_mesh_space *space);
/* Is nothing of the space wanted, or at the replica? */
bool msy_want_is_idle(const struct msy_mesh_space *space);
/* This device was just admitted. The next msy_want_settle() reports SYNCED again, because waits for
 * the first data ignore a SYNCED from before the admission. */
void msy_want_admitted(struct msy_mesh *mesh, const struct msy_mesh_space *space);

#endif
