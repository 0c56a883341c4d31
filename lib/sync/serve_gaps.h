/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the gaps in a stream: changes that the peer lacks and that this node cannot send
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_SERVE_GAPS_H
#define MSY_SYNC_SERVE_GAPS_H

#include "log/schema.h"
#include "peer/machine.h"

struct msy_store_txn;

/* Returns true if a stream to the peer may carry the record. A change with dropped ops is never
 * streamed. A redacted change is streamed only by a device that may delete. */
bool msy_serve_can_stream(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          const struct msy_mesh_link *link, const struct msy_channel *channel,
                          const struct msy_record *record);
/* Drops the stream's next change, and the later changes of its chain. */
void msy_serve_skip_chain(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_channel *channel);
/* Returns true if a change that we sent waits at the peer for one that we could not send. Sending
 * it again would not help. */
bool msy_serve_is_lost(const struct msy_channel *channel, const struct msy_tip *tip);

#endif
