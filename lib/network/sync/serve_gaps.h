/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the gaps in a stream: changes that the peer lacks and that this node cannot send
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_SERVE_GAPS_H
#define MSY_SYNC_SERVE_GAPS_H

#include "log/log.h"
#include "peer/peer.h"

/* Returns how the channel's stream must be planned. */
enum msy_stream_gaps msy_serve_gaps_mode(const struct msy_channel *channel);
/* Returns true if a stream to the peer may carry the record. A change with dropped ops is never
 * streamed. A redacted change is streamed once proven, by a device that may delete, or to a peer
 * that is catching up and gets no snapshot of it: that peer may be the only such device. */
bool msy_serve_can_stream(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          const struct msy_channel *channel, uint64_t lsn,
                          const struct msy_record *record);
/* Drops the stream's next change and the later changes of its chain. `record` is that change, or
 * NULL if it was discarded. */
void msy_serve_skip_chain(struct msy_store_txn *txn, struct msy_channel *channel,
                          const struct msy_record *record);
/* Call this before ending a stream that has a gap. Warns once if no snapshot can fill it. */
void msy_serve_gap_ended(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                         struct msy_channel *channel);

#endif
