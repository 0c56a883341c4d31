/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Module header of the mesh state machine, which implements the peer protocol: handshakes,
 * sessions, catch-up, live push, acknowledgements, addresses and redialling. Each step takes one
 * event and returns effects, on a single thread.
 *
 * The state machine reads the store but never writes it. Received changes go to the replica state
 * machine as effects, and commits come back as events. It uses no sockets, clocks or threads: its
 * host (the network layer or the simulator) performs the effects.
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
/* Processes one event and appends to `effects`. The host must deliver a TICK by *timer_at_ms
 * (monotonic), and must give accepted links even numbers. After E_INTERNAL or E_NO_MEMORY the host
 * reopens the state machine. Any other error applies to this event only. */
meshsync_status msy_mesh_step(struct msy_mesh *mesh, const struct msy_mesh_event *event,
                              struct msy_mesh_effects *effects, uint64_t *timer_at_ms);

/* Counts the peers that are known to store a tip durably. The tip's hash is ignored. If `peer` (a
 * 32-byte device key) is not NULL, only that device is counted. */
meshsync_status msy_mesh_holders(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 const uint8_t *peer, uint32_t *count);
/* Gets the results of the content digest comparisons with connected peers. A match counts only if
 * the local log had reached `lsn` when the digests were compared. */
void msy_mesh_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                        struct msy_agreement *agreement);
/* Sets *lacking if the connected peers that lack the tip outnumber those that have it. */
meshsync_status msy_mesh_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 bool *lacking);
/* Gets the peers of a space that were refused because their release is too old. */
void msy_mesh_outdated(struct msy_mesh *mesh, uint32_t space, struct msy_outdated *outdated);
/* Gets information about the peer at `index`. Returns E_END after the last peer. */
meshsync_status msy_mesh_peer_at(struct msy_mesh *mesh, uint32_t index, meshsync_peer_info *info);
/* Like msy_mesh_peer_at(), for the devices that sync one space. *peer must be zeroed. The indexes
 * from MSY_MESH_GONE_PEERS on list, by id, the devices that synced it and are now dead or stopped.
 * These have only `id` and `lag_changes`. */
#define MSY_MESH_GONE_PEERS (UINT32_C(1) << 31)
meshsync_status msy_mesh_space_peer_at(struct msy_mesh *mesh, uint32_t space, uint32_t index,
                                       meshsync_space_peer *peer);
/* Fills in only lag_changes and behind_changes for the next session of a space, which is cheap
 * enough for a hub to do regularly. *at starts at 0. Returns E_END after the last session. */
meshsync_status msy_mesh_backlog_next(struct msy_mesh *mesh, uint32_t space, uint32_t *at,
                                      meshsync_space_peer *peer);
/* Gets the access refusal at `index` between this node and the device in refusal->peer. Fills in
 * the refusal's reason, direction and space. Returns E_END after the last refusal. */
meshsync_status msy_mesh_refusal_at(struct msy_mesh *mesh, uint32_t index, uint32_t *space,
                                    meshsync_refusal *refusal);
/* Gets the known member of the mesh at `index`, in id order. Returns E_END after the last
 * member. */
meshsync_status msy_mesh_member_at(struct msy_mesh *mesh, uint32_t index,
                                   meshsync_member_info *info);
/* Gets the time according to the peers' clocks. The result is valid until the next step. */
void msy_mesh_get_peer_time(const struct msy_mesh *mesh, struct msy_peer_time *at_peers);
/* Gets the sync round with this id. Returns E_NOT_FOUND if it has not started, or if a later round
 * has replaced it. */
meshsync_status msy_mesh_get_round(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round);
/* Returns the last sync round in which a peer of the space had its turn, or 0. */
uint64_t msy_mesh_space_round(struct msy_mesh *mesh, uint32_t space);
void msy_mesh_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats);
/* Returns true if all sessions appear to be in sync and nothing is in flight. The simulator uses
 * this check. */
bool msy_mesh_quiet(const struct msy_mesh *mesh);
/* The protocol is specified in docs/internals/protocol.md. Its limits are in base/limits.h and
 * peer/limits.h. */
/* Sets *moved_ms to the last progress with a peer of the space. Returns the number of its peers. */
uint32_t msy_mesh_space_moved(struct msy_mesh *mesh, uint32_t space, uint64_t *moved_ms);

#endif
