/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mesh machine: step(event) -> effects, on one thread. It owns links, handshakes, sessions,
 * catch-up, live push, the knowledge of what peers hold, addresses and back-off. It reads the store
 * and never writes it: received changes go to the replica machine as effects, and what became
 * durable comes back as events. No socket, no clock, no thread: the shell or the simulator does
 * what the effects say.
 */
#ifndef MSY_MESH_MESH_H
#define MSY_MESH_MESH_H

#include "peer/events.h"
#include "peer/peer.h"
#include "presence/peer_time.h"
#include "sync/pace_metered.h"

meshsync_status msy_mesh_open(const struct msy_mesh_options *options, uint64_t now_ms,
                              struct msy_mesh **mesh, meshsync_error *error);
void msy_mesh_close(struct msy_mesh *mesh);
/*
 * Appends to effects. *timer_at_ms: when to come with a TICK at the latest (monotonic ms). Links
 * made by listeners get even numbers from the shell. A status other than OK speaks of this event
 * only; the machine goes on.
 */
meshsync_status msy_mesh_step(struct msy_mesh *mesh, const struct msy_mesh_event *event,
                              struct msy_mesh_effects *effects, uint64_t *timer_at_ms);

/* How many peers are known to hold a tip (its hash does not count) durably. peer: 32 bytes, only
 * this device is asked about; NULL: all. */
meshsync_status msy_mesh_holders(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 const uint8_t *peer, uint32_t *count);
/* What peers in session have shown by their digests, since the record at an LSN is here. */
void msy_mesh_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                        struct msy_agreement *agreement);
/* Do more of the peers in session lack it than hold it, by their word? */
meshsync_status msy_mesh_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 bool *lacking);
/* Peers for display, by index; E_END past the last. */
meshsync_status msy_mesh_peer_at(struct msy_mesh *mesh, uint32_t index, meshsync_peer_info *info);
/* Gets the reason, direction and space of a refusal in the session with refusal->peer; E_END. */
meshsync_status msy_mesh_refusal_at(struct msy_mesh *mesh, uint32_t index, uint32_t *space,
                                    meshsync_refusal *refusal);
/* Members of the mesh, as known here, in the order of their ids; E_END past the last. */
meshsync_status msy_mesh_member_at(struct msy_mesh *mesh, uint32_t index,
                                   meshsync_member_info *info);
/* What time the peers have; good until the next step. */
void msy_mesh_get_peer_time(const struct msy_mesh *mesh, struct msy_peer_time *at_peers);
/* The round of this id; E_NOT_FOUND: it has not begun, or another has since. */
meshsync_status msy_mesh_get_round(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round);
void msy_mesh_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats);
/* True when every session is in sync as far as known and nothing is in flight (simulator). */
bool msy_mesh_quiet(const struct msy_mesh *mesh);
/* Seals, credits and limits are in base/limits.h; the protocol is docs/internals/protocol.md. */

#endif
