/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a subject takes part in the step of the mesh machine. mesh/subjects.c has the list of them: a
 * new capability is a room with one of these, and one row there.
 */
#ifndef MSY_PEER_SUBJECT_H
#define MSY_PEER_SUBJECT_H

#include "peer/machine.h"

enum { MSY_EVENT_TYPES = 32, MSY_MESSAGE_TYPES = 48 };

typedef void (*msy_on_event)(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* content is lent for the call. A status other than OK ends the session. */
typedef meshsync_status (*msy_on_message)(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                          meshsync_bytes content);

struct msy_subject {
    meshsync_status (*open)(struct msy_mesh *mesh, const struct msy_mesh_options *options);
    void (*end)(struct msy_mesh *mesh);        /* Also when open() failed, or was not called. */
    msy_on_event event[MSY_EVENT_TYPES];       /* By enum msy_mesh_event_type; NULL: another's. */
    msy_on_message message[MSY_MESSAGE_TYPES]; /* By enum msy_message_type; NULL: another's. */
    void (*due)(struct msy_mesh *mesh);        /* Does what is due now. */
    uint64_t (*next_ms)(const struct msy_mesh *mesh); /* When that has to be called again. */
};

#endif
