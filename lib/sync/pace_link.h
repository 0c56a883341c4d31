/* SPDX-License-Identifier: Apache-2.0 */
/* Measures what a link carries, and decides how often notes are worth their bytes there. */
#ifndef MSY_SYNC_PACE_LINK_H
#define MSY_SYNC_PACE_LINK_H

#include "peer/peer.h"

void msy_flow_begin(struct msy_flow *flow, uint64_t now_ms);
void msy_flow_count(struct msy_flow *flow, uint64_t bytes, uint64_t now_ms);
/* Counts a change of a space. */
void msy_pace_changed(struct msy_mesh_space *space);
/* Call this when a space's notes went, passed_ms after the last ones. */
void msy_pace_noted(struct msy_mesh_space *space, uint64_t passed_ms);
/* Extra time for which the next notes are gathered, which grows with the rate of changes. */
uint64_t msy_pace_gather_ms(const struct msy_mesh_space *space);
/* The least time between notes of so many tips to one peer. */
uint64_t msy_pace_note_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          uint32_t tips);

#endif
