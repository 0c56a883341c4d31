/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of serving: what we send, and to which peer. The files serve_*.c own it.
 */
#ifndef MSY_SYNC_SERVE_H
#define MSY_SYNC_SERVE_H

#include "peer/peer.h"
#include "sync/pace_quota.h"
#include "sync/pace_rank.h"
#include "sync/pace_rate.h"
#include "wire/compress.h"

struct msy_serve_order; /* The search for what goes first in a stream: serve_order.c. */

/* What we tell a peer in parts. */
struct msy_serve_parts {
    struct msy_stream stream; /* What we have not told yet. */
    bool begun;               /* The channel's stream was copied here. */
    uint32_t owed;            /* Parts that we may still tell. */
};

struct msy_serve_channel {
    bool introduced;               /* We have shown the peer how we joined, */
    bool told_removal;             /* or by which decision it was removed. */
    bool heard_introduction;       /* The peer has shown us how it joined, */
    struct msy_tip removal;        /* or by which decision we were removed; seq 0: by none. */
    bool objected;                 /* We have told it that we are in nevertheless. */
    struct msy_serve_parts *parts; /* Owned: what we tell in parts, or NULL. */
    uint64_t heard_want;           /* Serial number of the last WANT received. */
    uint64_t held_again_ms; /* Until then we do not resend changes that the peer must hold back. */
    int64_t credit;
    struct msy_stream stream;
    struct msy_vector served;      /* Tips that the stream leads to. */
    struct msy_serve_order *order; /* Owned: the search for what goes first, or NULL. */
    bool order_due;                /* A new search is due. */
    bool unordered;                /* Nothing may go before the search ends. */
    bool cut;                      /* The peer lacks changes whose names it could not have. */
    bool told_tips;                /* The peer knows what may have killed the values of names, */
    uint64_t told_past;            /* at this sum of the floor and the last erasure. */
    struct msy_turns turns;        /* Bytes that the channel got of the link. */
    struct msy_lazy_set lazy;      /* Devices whose changes the peer does not want pushed. */
    struct msy_press *press;       /* Owned: packs what we send, or NULL; serve_packed.c. */
    uint64_t press_ms;             /* When press was last used. */
    struct msy_unpress *unpress;   /* Owned: unpacks what the peer sends, or NULL. */
};

struct msy_serve_link {
    bool serves;                /* Some channel may be serving. */
    bool tells_parts;           /* Some channel may owe parts. */
    bool orders;                /* Some channel may search for what goes first. */
    uint32_t serve_next;        /* Index of the channel to look at first. */
    struct msy_rate rate;       /* Limits changes to the peer. */
    struct msy_turns turns;     /* Bytes that the link got of the node's rate. */
    struct msy_turns turns_all; /* For the turns of its channels. */
    bool rate_waits;            /* Only the node's rate makes the link wait. */
    enum msy_rank rate_rank;    /* The rank of what waits. */
    uint32_t presses_count;
    uint32_t unpresses_count;
};

struct msy_serve_space {
    struct msy_ranks ranks; /* Ranks of its collections. */
};

struct msy_serve {
    struct msy_quota quota;
    bool ranked;                /* Some collection has a priority. */
    struct msy_rate rate;       /* Limits changes to all peers. */
    struct msy_turns turns_all; /* For the turns of the links that share the rate. */
    uint32_t rate_turn;       /* The link that last used the rate: the link after it comes first. */
    struct msy_change served; /* Scratch: a change that we check before we send it. */
    struct msy_buf served_hashes; /* Scratch: the hashes of its ops. */
    struct msy_buf packing;       /* Scratch: packed output of a step, or unpacked input. */
    struct msy_tip *names;        /* Owned scratch: names that share a message. */
    uint32_t names_count;
    uint32_t names_cap;
};

#endif
