/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of fetching: what we ask for, and which peer we ask. The files fetch_*.c own it.
 */
#ifndef MSY_SYNC_FETCH_H
#define MSY_SYNC_FETCH_H

#include "peer/peer.h"

struct msy_fetch_parts; /* What a space fetches in parts: fetch_parts.c. */
struct msy_fetch_roll;  /* A roll call of a space: fetch_roll.c. */

/* How a peer delivers parts. */
struct msy_pull {
    uint64_t began_ms; /* When the peer began to stream to us. */
    uint32_t room;     /* Parts to ask for at once; 0: MSY_PULL_MIN. */
    uint64_t part_ms;  /* How long a part takes, on average. */
    uint64_t done_ms;  /* When the last part was complete. */
    uint64_t rest_ms;  /* The peer was too slow: we ask for no parts until then. */
};

struct msy_fetch_channel {
    bool through;    /* Nothing is left to fetch from the peer, */
    bool synced;     /* we owe nothing for names either, and have noticed it. */
    uint64_t asked;  /* Serial number of our last WANT; never goes back. */
    uint64_t window; /* Total credit: with the peer, on its way, or at the replica; 0: none yet. */
    uint64_t dealt;  /* Bytes processed since the window has this size. */
    int64_t fetch_credit; /* Bytes that the peer may still send. */
    uint64_t credit_due;  /* Processed bytes whose credit we have not given back. */
    uint32_t flying;      /* Streamed batches of the peer that are at the replica. */
    uint32_t wants_count; /* Wants that we asked this peer for. */
    uint64_t progress_ms;
    uint64_t failed_ms; /* When it last did not deliver what we wanted; 0: it always did. */
    struct msy_pull pull;
    struct msy_lazy_set pruned; /* Devices whose changes we asked the peer not to push. */
    struct msy_buf tips;        /* Last changes that it told with names that we had. */
    bool rolling;               /* It owes us an answer of a roll call. */
    uint32_t roll_fails;        /* Roll calls in a row in which it could not help, */
    uint64_t roll_rest_ms;      /* so we ask it for no other until then. */
};

struct msy_fetch_link {
    uint64_t push_flying_bytes; /* Bytes pushed to us that are at the replica. */
    bool mending;               /* We sent a MEND, and wait for the answer. */
};

struct msy_want {
    struct msy_tip tip;
    uint64_t at_ms; /* When to ask; once asked: when to give up waiting. */
    uint32_t link;  /* The link that we asked; 0: none. */
    uint32_t avoid; /* A link that did not deliver the change. */
    uint32_t tries;
    uint64_t later_ms; /* Until then the replica does not take the change, and we ask nobody. */
    uint32_t waits;    /* How often we did not ask, because the replica had the chain in hand. */
    bool cause;        /* Only a change that waits for this one names it; no peer said it has it. */
    bool fresh;        /* We ask for it in this step. */
    bool also;         /* An additional want of the same actor. */
};

struct msy_fetch_space {
    struct msy_vector flying; /* Received changes that are at the replica. */
    uint32_t flying_count;
    struct msy_want *wants; /* Owned, ascending by actor, then by `also`. */
    uint32_t wants_count;
    uint32_t wants_cap;
    struct msy_fetch_parts *parts; /* Owned: what is fetched in parts, or NULL. */
    uint64_t parts_rest_ms;        /* When fetching in parts may begin again. */
    bool owes;                     /* We do not know what some forgotten changes had killed. */
    struct msy_fetch_roll *roll;   /* Owned: the roll call that is under way, or NULL. */
};

/* A batch that the replica has not answered. */
struct msy_submit {
    uint64_t id;
    uint64_t bytes;
    uint32_t link;
    uint32_t space;
    bool stream;
    bool one_actor;
    struct msy_actor actor;
    uint32_t count; /* Changes in the list. */
    bool early;     /* Others may get them before they are durable here. */
    enum msy_mesh_load load;
    bool may_owe; /* It mends a record by a trimmed change: no new record tells of the debt. */
};

/* A damaged record of the log, and the peer that we ask for its change. */
struct msy_mend {
    uint64_t lsn;
    bool named; /* The index told which change this is: space and tip are set. */
    uint32_t space;
    struct msy_tip tip; /* With only the prefix of its hash. */
    uint32_t link;      /* The link that we asked; 0: none. */
    uint32_t avoid;     /* A link that did not deliver the change. */
    uint32_t tries;
    bool waits;     /* It waits for a link that owes no answer. */
    uint64_t at_ms; /* When to look at it again. */
};

struct msy_fetch {
    struct msy_submit *submits; /* Owned, ascending by id. */
    uint32_t submits_count;
    uint32_t submits_cap;
    uint64_t submit_next;
    uint64_t full_until_ms; /* Before that time the replica gets nothing, and nothing is fetched. */
    struct msy_mend mends[MSY_STORE_DAMAGED_MAX];
    uint32_t mends_count;
    uint64_t mend_at_ms; /* When to look at the mends; MSY_NEVER: there are none. */
    uint8_t mend_key[MSY_BY_ACTOR_KEY_BYTES]; /* Where the search of the index goes on. */
    struct msy_buf whole;                     /* Scratch: short changes, completed. */
};

#endif
