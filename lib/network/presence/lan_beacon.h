/* SPDX-License-Identifier: Apache-2.0 */
/* Discovers nodes on the local network through multicast beacons (docs/internals/protocol.md,
 * section 11). */
#ifndef MSY_PRESENCE_LAN_BEACON_H
#define MSY_PRESENCE_LAN_BEACON_H

#include "peer/peer.h"

/* Maximum number of beacons from unknown senders that are processed per second. */
#define MSY_BEACONS_PER_S_MAX 50u

void msy_beacon_start(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_beacon_due(struct msy_mesh *mesh);
/* Handlers for BEACON_FROM (build a beacon) and BEACON_IN (process a received beacon). */
void msy_beacon_make(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_beacon_on(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
