/* SPDX-License-Identifier: Apache-2.0 */
/* Credit-based flow control of catch-up streams (docs/internals/protocol.md, section 7). A peer
 * streams changes only while it has credit. We return the credit once we have processed them. */
#ifndef MSY_SYNC_FETCH_FLOW_CONTROL_H
#define MSY_SYNC_FETCH_FLOW_CONTROL_H

#include "peer/peer.h"

/* Initial flow control window of a catch-up stream, in bytes. */
#define MSY_STREAM_CREDIT_BYTES (1u << 20)
/* Maximum flow control window of a catch-up stream, in bytes. */
#define MSY_STREAM_CREDIT_BYTES_MAX (8u << 20)

/* Sends the initial credit, unless an earlier request on the channel has done so. */
meshsync_status msy_want_open_window(struct msy_mesh_link *link, struct msy_channel *channel);
/* Call this when a large message begins. Lets the peer continue while the message is processed. */
void msy_want_widen_window(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel, uint64_t bytes);
/* Sends the peer the credit that is due. */
meshsync_status msy_want_put_credit(struct msy_mesh_link *link, struct msy_channel *channel);
/* Call this when a streamed batch has been processed. Returns its credit to the peer. */
void msy_want_batch_done(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel, uint64_t bytes);

#endif
