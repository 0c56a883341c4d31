/* SPDX-License-Identifier: Apache-2.0 */
/* Introductions (docs/internals/protocol.md, section 5). */
#ifndef MSY_SYNC_SERVE_INTRODUCTION_H
#define MSY_SYNC_SERVE_INTRODUCTION_H

#include "peer/peer.h"

struct msy_store_txn;

/* Shows a peer that does not admit us the change by which we joined. Does so once. */
meshsync_status msy_introduce_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   struct msy_mesh_space *space);
/* Shows a peer that was removed from the space the change that says so, once for a removal. */
meshsync_status msy_introduce_removal(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_mesh_link *link, struct msy_channel *channel,
                                      uint64_t lsn);
/* Do our records refute the peer's refusal? We may hold the removal that it has shown us and be a
 * member nevertheless, or hold the record of the ticket that it does not know. True once. */
bool msy_introduce_objects(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                           struct msy_channel *channel, const struct msy_mesh_space *space);
/* For a side that is let in, a removal is over: the next one is shown and heard anew. */
void msy_introduce_let_in(struct msy_channel *channel, bool they, bool we);
/* Receives the introduction of a peer. *news: the replica must see it. */
meshsync_status msy_introduce_on(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 struct msy_channel *channel, struct msy_mesh_space *space,
                                 meshsync_bytes list, bool *news);
/* The peer waits for our admission, and may have skipped our introduction before. Lets
 * it be sent again, and sets channel->rejoined if it does not name the current ticket. */
meshsync_status msy_introduce_pending(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space);

#endif
