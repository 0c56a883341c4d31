/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the sync rounds of a metered node, and handles changes of the metering limits
 * (docs/internals/protocol.md, section 14). */
#ifndef MSY_SYNC_PACE_METERED_ROUND_H
#define MSY_SYNC_PACE_METERED_ROUND_H

#include "peer/peer.h"
#include "sync/pace_metered.h"

void msy_pace_round_start(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Advances the running round, if there is one. */
void msy_pace_round_advance(struct msy_mesh *mesh);
/* Call this when a session ends. */
void msy_pace_round_on_lost(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Copies the round with this id. Returns E_NOT_FOUND if it has not started, or if a later round has
 * replaced it. */
meshsync_status msy_pace_round_get(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round);
/* Handles MSY_MESH_METER, which changes the node's metering mode. */
void msy_pace_round_on_meter(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Handler for TERMS. */
meshsync_status msy_pace_round_on_terms(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content);

#endif
