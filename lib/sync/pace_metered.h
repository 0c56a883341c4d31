/* SPDX-License-Identifier: Apache-2.0 */
/* Metered links (docs/internals/protocol.md, section 14): which changes go, how often notes and
 * signs of life go, what a link carries, and rounds, in which a metered node spends a limited
 * number of bytes. */
#ifndef MSY_SYNC_PACE_METERED_H
#define MSY_SYNC_PACE_METERED_H

#include <meshsync/sync.h>

#include "log/log.h"

struct msy_mesh;
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_mesh_event;

/* The terms of one link. */
struct msy_pace_metered {
    uint32_t ranks;    /* The peer takes changes of so many ranks; MSY_RANK_COUNT: of all. */
    int64_t in_bytes;  /* It also takes so many bytes of any rank. */
    int64_t out_bytes; /* We send so many bytes of any rank, though we are metered. */
    uint64_t dry_ms;   /* Since when we do not ask: the peer has sent all that it may. 0: we ask. */
    uint64_t again_ms; /* When the peer last wanted us to ask again. */
    uint64_t asked_ms; /* When we last wanted the peer to ask again. */
    uint64_t got_bytes;  /* Received, in messages with changes. */
    uint64_t sent_bytes; /* Sent, in changes, as on the wire. */
    bool cut;            /* We ended a stream because no more may go. */
    uint64_t round;      /* The last round in which the peer took part. */
    bool answered;       /* The peer has said since then what it wants. */
};

/* The limit of a round that has none. */
#define MSY_PACE_ROUND_ALL ((uint64_t)1 << 40)

/* In a round, a metered node syncs with one peer after another until it has spent so many bytes. */
struct msy_pace_round {
    uint64_t id; /* 0: there was no round. */
    bool done;
    uint64_t at_ms;      /* When to look at the round again; MSY_NEVER: there is none. */
    uint64_t ends_ms;    /* The round ends by then. */
    uint64_t through_ms; /* Since when nothing is on its way; 0: something is. */
    uint64_t bytes_max;  /* In each direction. */
    uint32_t link;       /* The link of the current peer; 0: none yet, or between two. */
    uint64_t in_before, out_before;
    uint64_t in_bytes, out_bytes; /* Spent with the peers before. */
    uint32_t peers;
    bool more; /* The round left something out. */
};

/* Call this when a session begins. */
void msy_pace_metered_start(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Tells the peer what it may send from now on: bytes, and what the meter lets pass. With again, the
 * peer also asks for what it was not sent. */
void msy_pace_metered_tell(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes,
                           bool again);
/* May a change of this rank go to the peer, by the peer's terms and ours? */
bool msy_pace_metered_may(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          enum msy_rank rank);
void msy_pace_metered_spend(struct msy_mesh_link *link, uint64_t bytes);
void msy_pace_metered_give_back(struct msy_mesh_link *link, uint64_t bytes);
/* Record that the peer answered a ping, and how many bytes of messages with changes it sent. */
void msy_pace_metered_answered(struct msy_mesh_link *link);
void msy_pace_metered_got(struct msy_mesh_link *link, uint64_t bytes);
/* Call this when the peer told what it holds: it may be allowed to send some of that. */
void msy_pace_metered_told(struct msy_mesh_link *link);
/* Records that the peer has sent all that it may, but not all that we asked for. */
void msy_pace_metered_dry(const struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Records that we ended a stream because no more may go. */
void msy_pace_metered_cut(struct msy_mesh_link *link);
/* Does a round work with this peer now? */
bool msy_pace_metered_is_round(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Is it of use to ask the peer for changes? */
bool msy_pace_metered_ask(const struct msy_mesh *mesh, const struct msy_mesh_link *link);

#endif
