/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges two kinds of changes with a peer even when access is refused
 * (docs/internals/protocol.md, section 5). An introduction is the change by which a device joined.
 * A revocation notice is the change that revoked a device. */
#ifndef MSY_SYNC_SERVE_MEMBERSHIP_NOTICES_H
#define MSY_SYNC_SERVE_MEMBERSHIP_NOTICES_H

#include "peer/peer.h"

struct msy_store_txn;

/* Sends the peer the change by which this device joined, unless it was already sent. */
meshsync_status msy_introduce_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   struct msy_mesh_space *space);
/* Sends a revoked peer the revoking change, which is at `lsn`. It is sent once per revocation. */
meshsync_status msy_introduce_revocation(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                         struct msy_mesh_link *link, struct msy_channel *channel,
                                         uint64_t lsn);
/*
 * Returns true if our records contradict the peer's reason for refusing us. Returns true only once
 * per refusal. There are two cases:
 * - The peer says that we are revoked, but we have been readmitted since.
 * - The peer does not know our ticket, but we have the ticket's record.
 */
bool msy_introduce_disputes(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                            struct msy_channel *channel, const struct msy_mesh_space *space);
/* Resets the revocation state for each side that now has access. If that side is revoked again
 * later, a new revocation notice can then be sent and processed. */
void msy_introduce_granted(struct msy_channel *channel, bool peer_granted, bool self_granted);
/* Handles an introduction or revocation notice. Sets *is_new if the change must be submitted to the
 * replica. */
meshsync_status msy_introduce_on(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 struct msy_channel *channel, struct msy_mesh_space *space,
                                 meshsync_bytes list, bool *is_new);
/* Call this when the peer reports that our admission is pending. Allows the change by which we
 * joined to be sent again, because the peer may have ignored it. Sets channel->rejoined if we have
 * switched to a new ticket since writing that change. */
meshsync_status msy_introduce_pending(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space);

#endif
