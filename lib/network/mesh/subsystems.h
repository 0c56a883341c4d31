/* SPDX-License-Identifier: Apache-2.0 */
/* Calls all subsystems of the mesh state machine. peer/subsystem.h describes each operation. */
#ifndef MSY_MESH_SUBSYSTEMS_H
#define MSY_MESH_SUBSYSTEMS_H

#include "peer/peer.h"

/* The subsystem for links, sessions and spaces, defined in mesh.c. */
extern const struct msy_subsystem msy_mesh_subsystem;

meshsync_status msy_subsystems_open(struct msy_mesh *mesh, const struct msy_mesh_options *options);
void msy_subsystems_end(struct msy_mesh *mesh);
/* These two functions return the handler for an event type or a message type, or NULL if there is
 * none. */
msy_on_event msy_subsystems_event(enum msy_mesh_event_type type);
msy_on_message msy_subsystems_message(uint8_t type);
void msy_subsystems_due(struct msy_mesh *mesh);
uint64_t msy_subsystems_next_ms(const struct msy_mesh *mesh);

#endif
