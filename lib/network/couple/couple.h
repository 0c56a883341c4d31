/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects the replica state machine and the mesh state machine of a node. It maps the effects of
 * each to events for the other, and answers the mesh state machine's queries about members and
 * collections. Real and simulated nodes share this code, so simulations test what ships. The caller
 * provides the queues, threads and time.
 */
#ifndef MSY_COUPLE_COUPLE_H
#define MSY_COUPLE_COUPLE_H

#include <meshsync/watch.h>

#include "mesh/mesh.h"
#include "replica/replica.h"

/* Returns the store callbacks for the mesh state machine. They borrow `perms_cache`. */
struct msy_mesh_ports msy_couple_ports(struct msy_perms_cache *perms_cache);

/*
 * Converts an effect of the replica state machine to an event for the mesh state machine. Returns
 * false if the effect produces no event. `cause` is the replica event that led to the effect, or
 * NULL if the effect did not originate in a session. `event` borrows the bytes of `cause`.
 * `submit_id` is the id of the SUBMIT effect that produced `cause`.
 */
bool msy_couple_to_mesh(const struct msy_replica_effect *effect,
                        const struct msy_replica_event *cause, uint64_t submit_id,
                        struct msy_mesh_event *event);
/* Converts an effect of the mesh state machine to an event for the replica state machine. The event
 * has no id and borrows the effect's bytes. Returns false if the effect is not for the replica. */
bool msy_couple_to_replica(const struct msy_mesh_effect *effect, struct msy_replica_event *event);

/* A notification for the application. The pointers are borrowed from the effect, and may be
 * NULL. */
struct msy_couple_notice {
    meshsync_event_type type;
    uint32_t space;
    const uint8_t *device;
    const char *message;
};
/* Converts an effect of the mesh state machine to a notification. Returns false if the effect is
 * not for the application. */
bool msy_couple_notice(const struct msy_mesh_effect *effect, struct msy_couple_notice *notice);

/* Passes the peers' estimate of the time to the replica state machine. Call this before each
 * replica step. */
void msy_couple_time(struct msy_replica *replica, const struct msy_peer_time *at_peers,
                     uint64_t unix_ms, uint64_t mono_ms);
/* Returns true if most connected peers lack `tip`. `tip` is a local change with a future timestamp,
 * as reported by MSY_REPLICA_AHEAD. If the result is true, the caller must call
 * msy_replica_recover_clock(). `mesh` may be NULL. */
bool msy_couple_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip);

#endif
