/* SPDX-License-Identifier: Apache-2.0 */
/* Read access to the active and passive views, for the code that dials, advertises addresses and
 * closes sessions. Only neighbour_sessions.c runs the HyParView state machine. */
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
    struct msy_neighbours_effects effects; /* Effects of the last HyParView step. */
    struct msy_neighbours_queued posts[MSY_NEIGHBOURS_POSTS_MAX];
    uint32_t posts_count;
    uint64_t views_at_ms; /* Time of the next HyParView step. */
    uint64_t check_at_ms; /* When to check queued messages and session changes. */
    uint64_t need_at_ms;  /* When to check which sessions are needed. */
    uint64_t seek_at_ms;  /* Earliest time to search again for members to dial. */
    bool joining;         /* True if this node is still joining a space, in which case any peer
                             might admit it. */
    bool is_seed;         /* True if another node has used this node as its configured peer. */
};

/* Neighbour state of one session, and whether each side needs the session. */
struct msy_session_need {
    bool met;           /* True if a space is open in the session and the peer supports NEAR
                             messages. */
    bool met_now;       /* True if the session has not yet been reported to the HyParView state
                             machine. */
    bool unneeded;      /* True if this node's last report said that it does not need the
                             session. */
    bool peer_unneeded; /* True if the peer's last report said that it does not need the
                             session. */
    uint64_t probe;     /* Our incarnation that must reach the peer by another route, or 0. */
    uint64_t bridge_until_ms; /* No such route was found, so the session is needed until then. */
    bool supplies;            /* True if overdue changes have shown the session to be a bridge. */
    uint64_t reported_ms;     /* Time of the last report by either side. */
};

/* True if a queued message is waiting for a session with `device`. */
bool msy_neighbour_has_queued(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* True if the mesh is large, meaning that more devices are known than fit in the active view.
 * Always false while this node has no neighbour or is joining a space. In a large mesh, HyParView
 * decides which devices are dialled. */
bool msy_neighbour_large_mesh(const struct msy_mesh *mesh);
/* True if the mesh is large and this node has enough neighbours. Sessions with non-neighbours may
 * then be closed. */
bool msy_neighbour_enough(const struct msy_mesh *mesh);
/* True if this node is a seed for other nodes and `device` is one of its own seeds. Nodes choose
 * neighbours mostly among the nodes around their seed, so the session between two seeds may be the
 * only link between two groups. Holds for at most MSY_NEIGHBOURS_CONTACTS_MAX devices. */
bool msy_neighbour_links_seeds(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* Makes the peer a candidate for neighbour selection. Called when a space is open in both
 * directions in the session. */
void msy_neighbour_met(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
