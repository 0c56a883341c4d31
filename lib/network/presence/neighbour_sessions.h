/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the neighbour views of presence/neighbour_selection.h to sessions
 * (docs/internals/protocol.md, section 16). */
#ifndef MSY_PRESENCE_NEIGHBOUR_SESSIONS_H
#define MSY_PRESENCE_NEIGHBOUR_SESSIONS_H

#include "peer/peer.h"

void msy_neighbour_init(struct msy_mesh *mesh);
/* Processes sessions that have opened or ended, sends queued messages, and runs the HyParView
 * timer. */
void msy_neighbour_due(struct msy_mesh *mesh);
/* Called when SWIM reports a new state for a device. A device that is dead or has left is removed
 * from the passive view. A device that has returned is added again. */
void msy_neighbour_on_member(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                             bool returned);
/* Updates the round-trip time and address prefix hash of every device in the active and passive
 * views. */
void msy_neighbour_note(struct msy_mesh *mesh);
meshsync_status msy_neighbour_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content);

#endif
