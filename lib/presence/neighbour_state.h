/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is known of neighbours, for whoever dials, tells or ends sessions. Only neighbour_sessions.c
 * steps the views.
 */
#ifndef MSY_PRESENCE_NEIGHBOUR_STATE_H
#define MSY_PRESENCE_NEIGHBOUR_STATE_H

#include "log/log.h"
#include "presence/neighbours.h"
#include "wire/message.h"

struct msy_mesh;
struct msy_mesh_link;

/* A word to a device that there is no session with yet. */
struct msy_neighbours_post {
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_neighbours_words words;
    uint64_t until_ms;
};

struct msy_neighbour_sessions {
    struct msy_neighbours near;            /* Who they are. */
    struct msy_neighbours_effects effects; /* Of its last step. */
    struct msy_neighbours_post posts[MSY_NEIGHBOURS_POSTS_MAX];
    uint32_t posts_count;
    uint64_t near_at_ms; /* When the views have something to do, */
    uint64_t look_at_ms; /* and when to look at posts and sessions for them. */
    uint64_t keep_at_ms; /* When to look at which sessions are needed. */
    uint64_t seek_at_ms; /* Not to seek members before. */
    bool joins;          /* A space has not let us in yet: any peer may be the one that does. */
};

/* Of one session. */
struct msy_session_need {
    bool met;          /* A space is open in it, and the peer takes NEAR; */
    bool met_now;      /* the views are yet to be told. */
    bool spare;        /* We do not need it, by our last word; */
    bool spared;       /* nor does the peer, by its own. */
    uint64_t spare_ms; /* Since when both. */
};

/* Is a session with a device wanted for what is to be said to it? */
bool msy_neighbour_asks(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* More devices are known than can be neighbours, and some are neighbours: then the views alone
 * decide which devices are dialled. */
bool msy_neighbour_crowd(const struct msy_mesh *mesh);
/* And enough are: other sessions need not stay. */
bool msy_neighbour_enough(const struct msy_mesh *mesh);
/* A space is open both ways in this session. */
void msy_neighbour_met(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
