/* SPDX-License-Identifier: Apache-2.0 */
/* Dials peer addresses, and schedules reconnects after a failure or disconnect. */
#ifndef MSY_PRESENCE_DIAL_RECONNECT_H
#define MSY_PRESENCE_DIAL_RECONNECT_H

#include "peer/peer.h"

struct msy_mesh_address;

/* Adds the discovered address of an MSY_MESH_FOUND event to the addresses to dial. */
void msy_mesh_address_discovered(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Dials the addresses that are due. */
void msy_mesh_address_due(struct msy_mesh *mesh);
/* These functions record the outcome of dialling an address: the link reached a peer, reached this
 * node itself, or ended. */
void msy_mesh_address_connected(struct msy_mesh *mesh, const struct msy_mesh_link *link);
void msy_mesh_address_self(struct msy_mesh *mesh, const struct msy_mesh_link *link);
void msy_mesh_address_ended(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            meshsync_status status, const char *message);
/* Allows the addresses of `device` to be dialled again. Called when a session with the device has
 * ended. */
void msy_mesh_address_device_gone(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* Reschedules the dialling of a device's addresses after SWIM has changed the device's state. A
 * device that is dead or has left gets the longest backoff. */
void msy_mesh_address_on_member(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                                bool alive);
/* Adds an address at which an unidentified member may be listening. Does nothing if there are
 * already MSY_CANDIDATES_MAX such addresses. */
void msy_mesh_address_candidate(struct msy_mesh *mesh, const char *text);
/* Schedules a new address to be dialled after a short random delay, so that nodes do not all dial
 * at once. */
void msy_mesh_address_schedule(struct msy_mesh *mesh, struct msy_mesh_address *address);
/* Returns the address that a link has dialled, or NULL. */
struct msy_mesh_address *msy_mesh_address_of_link(struct msy_mesh *mesh, uint32_t link);

#endif
