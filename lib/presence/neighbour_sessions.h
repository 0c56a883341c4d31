/* SPDX-License-Identifier: Apache-2.0 */
/* Neighbours in sessions (docs/internals/protocol.md, section 16): tells the views of
 * presence/neighbours.h which devices are in session, and sends their messages. */
#ifndef MSY_PRESENCE_NEIGHBOUR_SESSIONS_H
#define MSY_PRESENCE_NEIGHBOUR_SESSIONS_H

#include "peer/peer.h"

void msy_neighbour_init(struct msy_mesh *mesh);
/* Words that are due, sessions that came and went. */
void msy_neighbour_due(struct msy_mesh *mesh);
/* Members say that a device is dead or has left, or is back: it is no longer one to turn to, or
 * is again at once. */
void msy_neighbour_turned(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES], bool back);
/* Tells the views how far everybody is, and where. */
void msy_neighbour_note(struct msy_mesh *mesh);
meshsync_status msy_neighbour_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content);

#endif
