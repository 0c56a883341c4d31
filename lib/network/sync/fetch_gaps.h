/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the peers that cannot send changes which this node lacks, because they have discarded or
 * redacted them (docs/internals/protocol.md, section 18). Such a channel has a "gap". */
#ifndef MSY_SYNC_FETCH_GAPS_H
#define MSY_SYNC_FETCH_GAPS_H

#include "peer/peer.h"

/* Call this when a stream has ended. `gap` is true if it left out changes. `undelivered` is true
 * if an advertised tip was requested and is not durable here. */
void msy_gap_stream_ended(struct msy_mesh *mesh, struct msy_channel *channel, bool gap,
                          bool undelivered);
/* Returns the time until which the gap of this channel may still close without an image: another
 * peer is sending changes, or the peer may be about to see our vector. */
uint64_t msy_gap_wait_ms(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_channel *channel);
/* True if the access records that the peer has streamed give it the delete permission. */
bool msy_gap_has_evidence(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          const struct msy_channel *channel);
/* Call at the end of a stream. Returns true if redacted changes were dropped, and the next stream's
 * would be too, because the rest of this one has not proven the peer's right to redact. */
bool msy_gap_end_dropping(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_channel *channel, const struct msy_mesh_space *space);

#endif
