/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of an image builder (replica/image_build.h), shared by the files that implement it.
 *
 * The builder visits changes from the newest to the oldest. A change is thus visited after those
 * that supersede it, so its row is written once, and only if the image needs it. The queue holds
 * the changes still to visit, and the kill references to them. A few references point forward in
 * the log; their targets are visited again in a second round.
 *
 * The held snapshots that the new one contains are its bases. Among these files, E_FORGOTTEN means
 * that the image cannot be computed, and E_PROTOCOL that the cut is invalid.
 */
#ifndef MSY_REPLICA_IMAGE_JOB_H
#define MSY_REPLICA_IMAGE_JOB_H

#include "replica/image_build.h"
#include "replica/image_queue.h"

enum {
    MSY_IMAGE_ACTORS_CACHED = 64, /* A power of two. */
    MSY_IMAGE_FILTER_BITS = 1 << 16,
    MSY_IMAGE_HASH_KEY_BYTES = 16,
    MSY_IMAGE_CLEAR_KEY_BYTES = 33
};

/* The order of a queue entry: its round, its LSN in descending order, then visits before kills. */
#define MSY_IMAGE_SECOND_ROUND (UINT64_C(1) << 63)
#define MSY_IMAGE_LSN_MAX (UINT64_MAX >> 2)
enum { MSY_IMAGE_KILL = 1 };

static inline uint64_t msy_image_order(uint64_t lsn)
{
    return (MSY_IMAGE_LSN_MAX - lsn) << 1;
}

struct msy_image_base {
    uint32_t slot;
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES];
};

struct msy_image_actor {
    bool cached;
    struct msy_image_epoch epoch; /* Only the actor id is set if the cut has no change of it. */
    uint64_t base_seq;            /* The highest `last` of the actor in a base. */
};

enum msy_image_stage {
    MSY_IMAGE_IDLE = 0,
    MSY_IMAGE_CHECKSUM,
    MSY_IMAGE_REFS,
    MSY_IMAGE_OPS,
    MSY_IMAGE_KILLED /* The kill references to the change are being applied. */
};

/* The change that is being visited. A large one takes several steps. */
struct msy_image_visit {
    enum msy_image_stage stage;
    uint64_t order, lsn;
    struct msy_record_check check;
    bool killed; /* Kill references wait for it. */
    struct msy_tip tip;
    uint32_t flags;      /* Of its row. */
    size_t record_bytes; /* If this changes, an erasure has rewritten the record. */
    bool partial;        /* Some ops were dropped. */
    bool trimmed;        /* Some ops were dropped or redacted. */
    bool on_branch;      /* It follows a fork within the cut. */
    bool covered;        /* A base covers it. */
    bool sealed;         /* A base seals it. */
    bool settled;        /* Its flags and what it supersedes are accounted for already. */
    size_t at;           /* Offset of the next ref, op or kill reference in the change. */
    uint32_t next;       /* Index of the next ref or op. */
    uint32_t collections_count, refs_count, ops_count; /* 0 until they are read. */
    uint32_t summed; /* The ADD ops before this index are in their SUM rows. */
    bool undoes;     /* Its counter undos of space version 2 are recorded. */
    /* The op whose kill references are being read: */
    bool in_op, applies, salted, erases;
    uint32_t kills_left;
    uint64_t path;
    /* The last CLEAR row that was compared with this change, and the result: */
    uint8_t clear_key[MSY_IMAGE_CLEAR_KEY_BYTES];
    bool cleared;
};

struct msy_image_collection {
    uint32_t at, len; /* The name's place in the change. */
    uint64_t hash;
};

/* Changes of one actor that a counter undo of space version 2 refers to. */
struct msy_image_undone {
    struct msy_actor actor;
    uint64_t first, last;
};

struct msy_image_job {
    struct msy_alloc *alloc;
    struct msy_pins pins;
    uint8_t hash_key[MSY_IMAGE_HASH_KEY_BYTES];
    struct msy_buf cert_bytes;
    struct msy_cert cert;
    struct msy_vector cut; /* The certificate's tips, with chain ids. */
    struct msy_vector vector;
    struct msy_buf value;
    struct msy_image_queue queue;
    struct msy_image_base *bases;
    uint64_t *refs;  /* The LSN of each ref of the visited change. */
    uint64_t *paths; /* The path hash of each op that can be superseded, or 0. */
    struct msy_image_undone *undone;
    uint32_t bases_cap, refs_cap, paths_cap, undone_cap;
    struct msy_change_header header, other_header;
    struct msy_image_collection collections[MSY_CHANGE_COLLECTIONS_MAX];
    /* Live ops of the visited change. The bytes from live_len on are undefined, and stand for
     * zeros. */
    uint8_t live[MSY_IMAGE_LIVE_BYTES_MAX];
    size_t live_len;

    struct msy_image_progress { /* Zero when the job starts or restarts. */
        uint32_t phase;
        uint32_t index;
        struct msy_tip end; /* The next change whose epoch is to be recorded, unless seq is 0. */
        struct msy_image_position position;
        uint32_t bases_count;
        uint64_t compactions; /* msy_watermarks_progress() at the start. */
        bool forks;           /* The cut contains a fork. */
        bool clears;          /* CLEAR rows exist. */
        bool reinstated;      /* A CLEAR op that a base excluded has taken effect. */
        bool folds;           /* The space has version 3 at the cut. */
        bool folds_base;      /* It had an earlier version at the cut of a base. */
        bool other_sums;      /* A held snapshot that is not a base has SUM rows. */
        uint32_t undone_count;
        uint64_t marks_end;   /* If dead marks are used, the end of their causes in the log. */
        bool erasure_outside; /* An erasure outside the cut may have left dead marks. */
        struct msy_image_visit visit;
        struct msy_image_actor actors[MSY_IMAGE_ACTORS_CACHED];
        uint8_t filter[MSY_IMAGE_FILTER_BITS / 8]; /* A Bloom filter of the cleared paths. */
        struct msy_image_result result;
    } now;
};

static inline struct msy_pins msy_image_base(const struct msy_image_job *job, uint32_t index)
{
    return (struct msy_pins){job->pins.txn, job->pins.space, job->bases[index].slot};
}

/* ---- image_cut.c ---- */

/* Records in an EPOCH row that the cut contains *end. If its actor is new, replaces *end with the
 * actor's predecessor. Otherwise, or if there is none, sets end->seq to 0. */
meshsync_status msy_image_add_epoch(struct msy_image_job *job, struct msy_tip *end);
/* The remaining functions need all EPOCH rows. This one adds a slot to the bases if it is one. */
meshsync_status msy_image_add_base(struct msy_image_job *job, uint32_t number,
                                   const struct msy_slot *slot);
/* Gets what is known of an actor, valid until the next call of a function in this file. */
meshsync_status msy_image_actor(struct msy_image_job *job, const struct msy_actor *id,
                                const struct msy_image_actor **actor);
/* Sets *inside if the cut has the change. Up to a fork, only actor and seq decide, because a node
 * that has discarded the change knows no more. */
meshsync_status msy_image_in_cut(struct msy_image_job *job, const struct msy_tip *tip,
                                 bool *inside);
meshsync_status msy_image_in_base(struct msy_image_job *job, const struct msy_tip *tip,
                                  bool *covered);
/* Finds the change with the actor and seq of `last` or, if seq is lower, its ancestor there. */
meshsync_status msy_image_find_ancestor(struct msy_image_job *job, const struct msy_tip *last,
                                        uint64_t seq, uint64_t *lsn);
/* Makes dead marks stand in for the ops that this node no longer has, if they can. */
meshsync_status msy_image_use_marks(struct msy_image_job *job);

/* ---- image_change.c ---- */

/* Queues a visit of a change in the cut, unless the bases say all about it and its ancestors. */
meshsync_status msy_image_follow(struct msy_image_job *job, const struct msy_tip *tip);
/* Does a bounded part of the next visit. Returns E_END if the queue is empty. */
meshsync_status msy_image_visit(struct msy_image_job *job);
meshsync_status msy_image_put_change(struct msy_image_job *job,
                                     const struct msy_image_change *change);

/* ---- image_clear.c ---- */

/* An op of the visited change. The bytes point into the store. */
struct msy_image_op {
    meshsync_bytes collection, path, payload;
    uint64_t collection_hash;
};

/* Hashes the op's collection and the first `len` bytes of its path. */
uint64_t msy_image_path_hash(const struct msy_image_job *job, const struct msy_image_op *op,
                             size_t len);
/* Records a CLEAR op for the changes that are visited later. It writes to the store. */
meshsync_status msy_image_add_clear(struct msy_image_job *job, const struct msy_image_op *op);
/* Sets *cleared if a recorded CLEAR op supersedes `op`. */
meshsync_status msy_image_cleared(struct msy_image_job *job, const struct msy_image_op *op,
                                  bool *cleared);

/* ---- image_counters.c ---- */

/* The phase that finds out whether the cut and its bases fold counters. */
meshsync_status msy_image_counters_begin(struct msy_image_job *job);
/* Copies the SUM row of a base, unless another base has more of the actor's increments. */
meshsync_status msy_image_join_sum(struct msy_image_job *job, const struct msy_image_sum *sum);
/* Accounts for an ADD op of the visited change, and sets *live if the image keeps the op. It may
 * write to the store. */
meshsync_status msy_image_add_increment(struct msy_image_job *job, const struct msy_image_op *op,
                                        bool *live);
/* Records which increments the visited change undoes in the manner of space version 2. */
meshsync_status msy_image_add_old_undo(struct msy_image_job *job);

#endif
