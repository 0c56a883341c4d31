/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Couples the two machines of a node: says which effect of one is which event for the other, and
 * answers what the mesh machine asks about members and collections. Real and simulated nodes both
 * use this file, so what a simulation proves is what ships. Queues, threads and time are theirs.
 */
#ifndef MSY_COUPLE_COUPLE_H
#define MSY_COUPLE_COUPLE_H

#include <meshsync/watch.h>

#include "mesh/mesh.h"
#include "replica/replica.h"

/* Answers the mesh machine from the store. judges: lent. */
struct msy_mesh_ports msy_couple_ports(struct msy_judges *judges);

/* Makes the event for the mesh machine that follows from an effect of the replica machine. False:
 * the mesh machine is not told. cause: the event that the effect answers, lent to `event`; NULL:
 * none, or it did not come from a session. submit_id: the id of the SUBMIT behind cause. */
bool msy_couple_to_mesh(const struct msy_replica_effect *effect,
                        const struct msy_replica_event *cause, uint64_t submit_id,
                        struct msy_mesh_event *event);
/* Makes the event for the replica machine that follows from an effect of the mesh machine, without
 * an id. Its bytes are those of the effect. False: the effect is not for the replica machine. */
bool msy_couple_to_replica(const struct msy_mesh_effect *effect, struct msy_replica_event *event);

/* What the application is told of an effect of the mesh machine. Words and device are the effect's
 * own, or NULL. */
struct msy_couple_notice {
    meshsync_event_type type;
    uint32_t space;
    const uint8_t *device;
    const char *words;
};
/* False: the effect is not for the application. */
bool msy_couple_notice(const struct msy_mesh_effect *effect, struct msy_couple_notice *notice);

/* Tells the replica machine the time at the peers. Call this before each of its steps. */
void msy_couple_time(struct msy_replica *replica, const struct msy_peer_time *at_peers,
                     uint64_t unix_ms, uint64_t mono_ms);
/* True if the peers are known to lack our tip that MSY_REPLICA_AHEAD named. The replica machine
 * then needs msy_replica_put_right(). mesh may be NULL. */
bool msy_couple_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip);

#endif
