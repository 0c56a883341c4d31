/* SPDX-License-Identifier: Apache-2.0 */
/* Read access to the neighbour views, for the code that dials, advertises addresses and closes
 * sessions. Only neighbour_sessions.c runs the views' state machine. */
#ifndef MSY_PRESENCE_NEIGHBOUR_STATE_H
#define MSY_PRESENCE_NEIGHBOUR_STATE_H

#include "log/log.h"
#include "presence/neighbour_selection.h"
#include "wire/message.h"

struct msy_mesh;
struct msy_mesh_link;

/* A NEAR message that is waiting for a session with its recipient. */
struct msy_neighbours_queued {
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_near_message message;
    uint64_t until_ms;
};

struct msy_neighbour_sessions {
    struct msy_neighbours views;           /* The active and passive views. */
    struct msy_neighbours_effects effects; /* Effects of the views' last step. */
    struct msy_neighbours_queued posts[MSY_NEIGHBOURS_POSTS_MAX];
    uint32_t posts_count;
    uint64_t views_at_ms; /* When to step the views next. */
    uint64_t check_at_ms; /* When to check queued messages and session changes. */
    uint64_t need_at_ms;  /* When to check which sessions are needed. */
    uint64_t seek_at_ms;  /* Earliest time to search for members again. */
    bool joining;         /* This node is still joining a space, and any peer might admit it. */
};

/* Neighbour state of one session, and whether each side needs the session. */
struct msy_session_need {
    bool met;             /* A space is open in the session, and the peer supports NEAR. */
    bool met_now;         /* The views have not been told about the session yet. */
    bool unneeded;        /* This node last reported that it does not need the session. */
    bool peer_unneeded;   /* The peer last reported that it does not need the session. */
    uint64_t reported_ms; /* Time of the last report by either side. */
};

/* True if a queued message is waiting for a session with device. */
bool msy_neighbour_has_queued(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* True if the mesh is large, in which case the neighbour views decide which devices are dialled. A
 * mesh is large if more devices are known than fit in the active view. This node must also have a
 * neighbour and must not be joining a space. */
bool msy_neighbour_large_mesh(const struct msy_mesh *mesh);
/* True if the mesh is large and this node has enough neighbours, so that other sessions may be
 * closed. */
bool msy_neighbour_enough(const struct msy_mesh *mesh);
/* Called when a space is open in both directions in this session. */
void msy_neighbour_met(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
