/* SPDX-License-Identifier: Apache-2.0 */
/* Access refusals in both directions: why we refuse a peer, and why peers refuse us
 * (docs/internals/protocol.md, section 5). */
#ifndef MSY_MESH_REFUSE_PEER_H
#define MSY_MESH_REFUSE_PEER_H

#include "peer/peer.h"

/* Interval at which a refusal is re-evaluated even if the space is unchanged. The result can depend
 * on the current time. */
#define MSY_RECONSIDER_MS 10000u

/* Sets *reason to the enum meshsync_refusal_reason for refusing the peer, or to
 * MESHSYNC_REFUSAL_NONE if the peer may be served. If the peer is not a member, also schedules the
 * next check. */
meshsync_status msy_refusals_evaluate(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link,
                                      const struct msy_channel *channel,
                                      struct msy_mesh_space *space, int32_t *reason);
/* Returns true if the store records that a peer refused this device. */
bool msy_refusals_noted(struct msy_store_txn *txn, const struct msy_mesh_space *space);
/* Asks the replica to store the reason why connected peers refuse this device, or to clear the
 * stored reason. */
void msy_refusals_report(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         const struct msy_mesh_space *space);

#endif
