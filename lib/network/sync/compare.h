/* SPDX-License-Identifier: Apache-2.0 */
/* State for comparing version vectors and content digests with peers. It is private to the files
 * compare_*.c. */
#ifndef MSY_SYNC_COMPARE_H
#define MSY_SYNC_COMPARE_H

#include "peer/peer.h"
#include "sync/compare_transitions.h"

/* Maximum number of tips in a peer's version vector for one space. */
#define MSY_PEER_TIPS_MAX 65536u
/* Number of common bases (version vectors that both sides once had) kept per peer and space. */
#define MSY_BASES_MAX 2u
/* Content digests are compared after a space has been unchanged for this long. This is also the
 * minimum interval between comparisons. */
#define MSY_DIGEST_MS 2000u

struct msy_sketching; /* Defined in compare_sketch_local.h. */

/* Our progress in learning the peer's version vector. */
struct msy_learning {
    enum msy_learn_state state;
    uint64_t waiting_ms;           /* When we started to wait for the peer's sketch comparison. */
    bool waited;                   /* True if we have already waited once for the peer's sketch
                                      comparison. */
    bool since_asked;              /* True if we have already requested a delta from a common
                                      base. */
    bool assumed;                  /* True if the peer omitted the hashes of some tips. */
    struct msy_sketching *seeking; /* Owned sketch comparison that we started, or NULL. */
};

/* Our progress in advertising our version vector to the peer. */
struct msy_advertising {
    enum msy_advertise_state state;
    uint8_t clock[MSY_CLOCK_BYTES];  /* The vector digest that we last sent. */
    bool vector_due;                 /* True if our full vector must be sent once the send backlog
                                        shrinks. */
    bool since_sent;                 /* True if we have sent a full-size delta, which is allowed
                                        only once. */
    bool since_none;                 /* True if we sent no delta, or the peer may lack our delta's
                                        base. */
    struct msy_sketching *sketching; /* Owned sketch comparison that the peer started, or NULL. */
};

struct msy_compare_channel {
    struct msy_learning learn;
    struct msy_advertising show;
    uint64_t advertised_ms;    /* When the peer's last VECTOR or NOTE arrived. */
    struct msy_vector early;   /* Tips exchanged with the peer before they were durable. */
    struct msy_vector pending; /* Tips that we have not yet announced to the peer. */
    uint64_t pending_ms;       /* When the oldest tip in `pending` was queued. */
    uint64_t noted_ms;
    /* Content digests, which are compared while both version vectors are equal. */
    uint8_t digest_sent[32];  /* The vector hash in our last DIGEST. */
    uint8_t content_sent[32]; /* Its content digest. */
    uint64_t digest_ms;       /* When we last compared a DIGEST from the peer. */
    uint64_t digest_out_ms;   /* When we last sent a DIGEST. */
    uint32_t digest_differs;  /* Number of consecutive mismatches. */
    uint64_t digest_again_ms; /* When to resend our DIGEST after a mismatch. */
    uint64_t agreed_lsn;      /* Our last LSN when the digests last matched, or 0 if they do not. */
    bool digest_waits;        /* True if digest_theirs holds a digest that is not yet compared. */
    bool owes_digest;         /* The peer has shown our content, but we have not. */
    uint8_t agreed_vector[32]; /* The vector hash at agreed_lsn. */
    uint8_t digest_theirs[2][32];
    uint64_t digest_fence; /* DIGESTs are ignored until the peer has answered this PING. */
};

struct msy_compare_link {
    bool vectors_due; /* True if some channel may have vector_due set. */
};

struct msy_compare_space {
    struct msy_vector fresh;     /* Tips that became durable since we last sent NOTE messages. */
    struct msy_vector fork_tips; /* Recent tips on the branches of forked actors; announced to all
                                    peers. */
    uint64_t changed_ms;
    uint64_t compared_ms;
    /* The vector hash and content digest that were last computed, the log position at the time, and
     * until when they may be reused. */
    uint8_t digests[2][32];
    uint64_t digests_lsn, digests_until_ms;
    /* The last result of msy_digest_current_base(), and the copy of the space that it is for. */
    uint8_t base_hash[32];
    uint64_t base_lsn;
    uint32_t base_space;
    uint64_t noted_ms;
    uint64_t scanned_ms; /* When we last scanned the peers' vectors for unknown forks. */
    uint32_t scan_next;  /* Index in the peers' vectors at which the fork scan resumes. */
    uint32_t scanned_to; /* Index that the current fork scan reached, or 0 if it finished. */
};

/* A common base: a version vector that this node and a peer both once had. */
struct msy_base {
    uint64_t lsn;     /* Our last LSN when we had the vector, or 0 if this entry is unused. */
    uint8_t hash[32]; /* Vector hash, as in DIGEST. */
    bool confirmed;   /* True if the peer is known to remember this base too. */
};

/* The last known version vector of a device in one space. It outlives the device's sessions. */
struct msy_known_space {
    uint32_t space;
    struct msy_vector durable;
    struct msy_base bases[MSY_BASES_MAX]; /* Newest first. */
    uint64_t saved_unix_ms; /* The time of contact that was last saved with them, or 0. */
};
struct msy_known {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t seen_ms;
    struct msy_known_space *spaces; /* Owned, in insertion order. */
    uint32_t spaces_count;
    uint32_t spaces_cap;
};

struct msy_compare {
    struct msy_known **known; /* Owned, sorted by device. */
    uint32_t known_count;
    uint32_t known_cap;
    struct msy_buf since; /* Scratch space for the content of a SINCE. */
};

#endif
