/* SPDX-License-Identifier: Apache-2.0 */
/* Rounds of a metered node, and what follows from new terms (docs/internals/protocol.md, section
 * 14). */
#ifndef MSY_SYNC_PACE_ROUND_H
#define MSY_SYNC_PACE_ROUND_H

#include "peer/peer.h"
#include "sync/pace_metered.h"

void msy_pace_round_start(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Moves the round on, if something is to be done. */
void msy_pace_round_look(struct msy_mesh *mesh);
/* Copies the round with this id. E_NOT_FOUND: it has not begun, or another one has begun since. */
meshsync_status msy_pace_round_get(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round);
/* Handles the event that the node is, or is no longer, metered: enum meshsync_metered. */
void msy_pace_round_on_meter(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Handler of TERMS. */
meshsync_status msy_pace_round_on_terms(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content);

#endif
