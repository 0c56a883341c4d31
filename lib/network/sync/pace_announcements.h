/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the throughput of a link, and decides how long NOTEs are batched. */
#ifndef MSY_SYNC_PACE_ANNOUNCEMENTS_H
#define MSY_SYNC_PACE_ANNOUNCEMENTS_H

#include "peer/peer.h"

void msy_flow_begin(struct msy_flow *flow, uint64_t now_ms);
void msy_flow_count(struct msy_flow *flow, uint64_t bytes, uint64_t now_ms);
/* Counts a change towards the space's rate of changes. */
void msy_pace_changed(struct msy_mesh_space *space);
/* Updates the space's rate of changes after NOTE messages were sent. passed_ms is the time since
 * the previous NOTE messages. */
void msy_pace_noted(struct msy_mesh_space *space, uint64_t passed_ms);
/* Returns the extra batching time for the next NOTEs, which grows with the rate of changes. */
uint64_t msy_pace_batch_ms(const struct msy_mesh_space *space);
/* Returns the minimum interval between NOTE messages to the peer, given that the next message has
 * `tips` entries. */
uint64_t msy_pace_note_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          uint32_t tips);

#endif
