/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges single changes with a peer despite a refusal: the change by which a device joined (its
 * introduction), and the change that revoked a device (docs/internals/protocol.md, section 5). */
#ifndef MSY_SYNC_SERVE_INTRODUCTION_H
#define MSY_SYNC_SERVE_INTRODUCTION_H

#include "peer/peer.h"

struct msy_store_txn;

/* Sends the peer the change by which this device joined, unless it was already sent. */
meshsync_status msy_introduce_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   struct msy_mesh_space *space);
/* Sends a revoked peer the change at `lsn` that revoked it, once per revocation. */
meshsync_status msy_introduce_revocation(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                         struct msy_mesh_link *link, struct msy_channel *channel,
                                         uint64_t lsn);
/* Returns true, once per refusal, if our records contradict the peer's refusal. Either we have the
 * revocation that the peer sent and are nevertheless a member, or we have the record of a ticket
 * that the peer does not know. */
bool msy_introduce_disputes(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                            struct msy_channel *channel, const struct msy_mesh_space *space);
/* Resets the revocation state of each side that now has access, so that a later revocation is sent
 * and processed again. */
void msy_introduce_granted(struct msy_channel *channel, bool peer_granted, bool self_granted);
/* Handles an introduction or revocation notice. Sets *is_new if the change must be submitted to the
 * replica. */
meshsync_status msy_introduce_on(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 struct msy_channel *channel, struct msy_mesh_space *space,
                                 meshsync_bytes list, bool *is_new);
/* Call this when the peer reports our admission as pending. The peer may have ignored our
 * introduction, so this allows it to be sent again. Sets channel->rejoined if the introduction does
 * not contain the current ticket. */
meshsync_status msy_introduce_pending(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space);

#endif
