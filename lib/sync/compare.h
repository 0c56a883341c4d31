/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of comparing what this node and a peer hold, from digests to whole vectors. The files
 * compare_*.c own it.
 */
#ifndef MSY_SYNC_COMPARE_H
#define MSY_SYNC_COMPARE_H

#include "peer/peer.h"
#include "sync/compare_moves.h"

struct msy_sketching; /* One comparison by sketches: compare_sketch.c. */

/* How this node learns what the peer holds. */
struct msy_learning {
    enum msy_learn_state state;
    uint64_t waiting_ms;           /* Since when we wait for the peer to compare. */
    bool waited;                   /* We waited once, and do not wait again. */
    bool since_asked;              /* We asked once what changed since a common vector. */
    bool assumed;                  /* The peer left out the hashes of some tips. */
    struct msy_sketching *seeking; /* Owned: comparing with the peer's sketch, or NULL. */
};

/* How this node shows the peer what it holds. */
struct msy_showing {
    enum msy_show_state state;
    uint8_t clock[MSY_CLOCK_BYTES]; /* The digest that we showed. */
    bool vector_due;                /* We must send our whole vector when there is room. */
    bool since_told;                /* We sent SINCE at its full length. */
    bool since_none;                /* We sent no SINCE, or one whose base the peer may not have. */
    struct msy_sketching *sketching; /* Owned: our sketch, which the peer asked for, or NULL. */
};

struct msy_compare_channel {
    struct msy_learning learn;
    struct msy_showing show;
    uint64_t told_ms;        /* When the peer last said what it holds. */
    struct msy_vector early; /* Changes that the peer received early: compare_early.c. */
    struct msy_vector owed;  /* Tips that wait for a NOTE. */
    uint64_t owed_ms;        /* Since when tips wait. */
    uint64_t noted_ms;
    /* Digests of the space's content, compared while both vectors are equal. */
    uint8_t digest_sent[32];  /* Vector hash of our last DIGEST. */
    uint64_t digest_ms;       /* When we last compared a DIGEST of the peer. */
    uint64_t digest_out_ms;   /* When we last sent a DIGEST. */
    uint32_t digest_differs;  /* How many in a row differed at equal vectors. */
    uint64_t digest_again_ms; /* When to send ours again after a difference. */
    uint64_t agreed_lsn;      /* Our last record when they were last equal; 0: they were not. */
    bool digest_waits;        /* The peer's last DIGEST came when we could not compare it: */
    uint8_t digest_theirs[2][32];
};

struct msy_compare_link {
    bool vectors_due; /* We may owe the peer the whole vector of some space. */
};

struct msy_compare_space {
    struct msy_vector fresh;     /* Tips that became durable since the last notes. */
    struct msy_vector fork_tips; /* Recent tips of fork lines: every peer gets a note of them. */
    uint64_t changed_ms;
    uint64_t compared_ms;
    uint64_t noted_ms;
    uint64_t looked_ms; /* When we last looked for fork lines that only peers have. */
    uint32_t look_next; /* Entry of the peers' vectors to go on with. */
    uint32_t looked_to; /* Entry that this look reached; 0: it reached the end. */
};

/* A vector that this node and a peer both had. */
struct msy_base {
    uint64_t lsn;     /* Last record of the log when we had the vector; 0: no base. */
    uint8_t hash[32]; /* As in DIGEST. */
    bool heard;       /* The peer named the vector, and so remembers it. */
};

/* What we last knew a device to hold in a space, for when the device has no session. */
struct msy_known_space {
    uint32_t space;
    struct msy_vector durable;
    struct msy_base bases[MSY_BASES_MAX]; /* Newest first. */
};
struct msy_known {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t seen_ms;
    struct msy_known_space *spaces; /* Owned, in order of arrival. */
    uint32_t spaces_count;
    uint32_t spaces_cap;
};

struct msy_compare {
    struct msy_known **known; /* Owned, ascending by device. */
    uint32_t known_count;
    uint32_t known_cap;
    struct msy_buf since; /* Scratch: the content of a SINCE. */
};

#endif
