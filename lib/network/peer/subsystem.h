/* SPDX-License-Identifier: Apache-2.0 */
/* The interface through which a subsystem takes part in each step of the mesh state machine. To add
 * a subsystem, define this struct in a new module and list it in mesh/subsystems.c. */
#ifndef MSY_PEER_SUBSYSTEM_H
#define MSY_PEER_SUBSYSTEM_H

#include "peer/machine.h"
#include "wire/message.h"

enum { MSY_EVENT_TYPES = 32, MSY_MESSAGE_TYPES = MSY_MESSAGE_INCOMPLETE + 1 };

typedef void (*msy_on_event)(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Handles a message. `content` is borrowed for the call. A status other than OK closes the
 * session. */
typedef meshsync_status (*msy_on_message)(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                          meshsync_bytes content);

struct msy_subsystem {
    meshsync_status (*open)(struct msy_mesh *mesh, const struct msy_mesh_options *options);
    void (*end)(struct msy_mesh *mesh);        /* Called even if open() failed or was never
                                                  called. */
    msy_on_event event[MSY_EVENT_TYPES];       /* Indexed by event type; NULL if not handled
                                                  here. */
    msy_on_message message[MSY_MESSAGE_TYPES]; /* Indexed by message type; NULL if not handled
                                                  here. */
    void (*due)(struct msy_mesh *mesh);        /* Runs the timers that have expired. */
    uint64_t (*next_ms)(const struct msy_mesh *mesh); /* Returns when due() must run next. */
};

#endif
