/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lab: two to five real replica state machines on memory stores, in one process and without a
 * mesh. A test delivers changes between them in any order. For each replica, the lab tracks the set
 * of changes that the model expects it to have.
 */
#ifndef TESTS_LAWS_LAB_H
#define TESTS_LAWS_LAB_H

#include "fault/fail_alloc.h"
#include "fault/fail_store.h"
#include "laws/model.h"
#include "replica/replica.h"
#include "state/state.h"

enum {
    LAB_REPLICAS_MAX = 5,
    LAB_OPS_MAX = 10,     /* Of one request. */
    LAB_REQUESTS_MAX = 5, /* Of one batch. */
    LAB_CONTEXTS_MAX = 16,
    LAB_CONTEXT_BYTES_MAX = 256,
    LAB_PAYLOAD_BYTES_MAX = 1024
};

/* Collections of every lab, as indexes into lab_table. */
enum lab_collection {
    LAB_LWW = 0,
    LAB_MV = 1,
    LAB_MAX = 2,
    LAB_MIN = 3,
    LAB_COUNTER = 4,
    LAB_SET = 5,
    LAB_MAP = 6,
    LAB_COLLECTIONS = 7
};
extern const struct model_collection lab_table[LAB_COLLECTIONS];

struct lab_replica {
    struct msy_store *store;
    struct msy_replica *machine;
    const struct msy_identity *identity;
    uint32_t space;
    struct msy_prng prng;
    bool fresh;                /* Opened, and nothing committed since. */
    int64_t skew_ms;           /* Its clock against the lab's. */
    struct model_set given;    /* What was handed to it since it was opened, and what it had. */
    struct model_set accepted; /* What its log holds. */
    struct model_set holes;    /* And what of it does not count there. */
};

/* What a replica saw when it read. */
struct lab_context {
    uint32_t replica;
    uint32_t collection;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    uint8_t bytes[LAB_CONTEXT_BYTES_MAX];
    size_t bytes_len;
    struct model_set accepted;
};

/* One intent as a test asks for it. */
struct lab_op {
    enum msy_intent_type type;
    enum meshsync_condition_kind condition;
    bool exact; /* As in struct msy_intent. */
    uint32_t collection;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    uint8_t payload[LAB_PAYLOAD_BYTES_MAX];
    size_t payload_len;
    const struct lab_context *context;
    int64_t delta;
};

struct lab_request {
    struct lab_op ops[LAB_OPS_MAX];
    uint32_t ops_count;
    bool explicit_txn;
    bool refused;           /* The device has no right to it. */
    meshsync_status status; /* Of its DONE. */
    struct msy_tip tip;     /* Of its DONE. */
};

/* Counts of what was reached, to show that the schedules are not empty. */
struct lab_reached {
    uint64_t schedules, ops, changes, merged_changes, explicit_changes, conflicts_refused;
    uint64_t siblings, pending, duplicates, reopened, out_of_order, resets, clears, missing;
    uint64_t contexts, queued, verified, feeds, own_writes, outdated, swaps;
    uint64_t failed_steps, failed_openings; /* By the plan. */
    uint64_t lost;                          /* Alarms that a decision met compacted history. */
    uint64_t gaps; /* Tags that lacked something that had come before them. */
};

struct lab {
    struct msy_alloc alloc;
    struct model model;
    struct msy_prng prng;
    uint64_t seed;
    uint64_t now_ms;
    uint32_t base_count; /* Changes of the universe that every replica begins with. */
    uint32_t count;
    struct lab_replica replicas[LAB_REPLICAS_MAX];
    struct lab_replica base[LAB_REPLICAS_MAX]; /* Stores that are cloned for each schedule. */
    struct lab_context contexts[LAB_CONTEXTS_MAX];
    uint32_t contexts_count;
    struct msy_replica_effects effects;
    struct msy_request requests[LAB_REQUESTS_MAX];
    struct msy_buf bytes, ours, theirs, value;
    struct model_lives lives;
    struct lab_reached reached;
    uint32_t scratch[MODEL_CHANGES_MAX]; /* Lists of changes. */
    uint64_t payloads_made;
    struct fail_plan *plan; /* NULL, or how the stores of replicas fail below their machines. */
    uint32_t fail_percent;  /* How many of the steps and openings meet a failure. */
    uint32_t fail_ops_max;  /* Within how many operations it comes. */
    bool rewrites; /* Records are trimmed: damage in the middle of that ends the step with E_IO. */
    /* NULL, or the allocator of all, which fails during steps and openings: at random as above, or
     * at memory_at, counted over the whole schedule. Set before lab_open. */
    struct fail_memory *memory;
    uint64_t memory_at;
    uint64_t memory_counted; /* Allocations of the schedule, in steps and openings. */
    bool memory_stays;
    struct msy_prng fail_prng;
    struct msy_sig_cache *verified; /* NULL, or signatures that need no second look. */
    bool loud;
    int32_t version; /* Of the space; 0: 1, which stays so. Set before lab_open. */
    bool forks;      /* Some devices fork, which replicas tell. */
    bool installs;   /* Replicas install snapshots, so new log records may be gone at once. */
    void (*on_alarm)(struct lab *lab, const meshsync_error *alarm); /* May be NULL. */
    const char *program; /* How a failing seed is repeated. */
};

/* One space, founded by replica 0 and joined by the others with a ticket; collections made, all
 * exchanged. Done once per process. */
void lab_open(struct lab *lab, const char *program);
/* From now on each signature is checked once for all replicas, which halves the time. */
void lab_remember_signatures(struct lab *lab);
void lab_close(struct lab *lab);
void lab_must(struct lab *lab, meshsync_status status, const char *what);
void lab_machine_open(struct lab *lab, struct lab_replica *replica);
/* The effect of the last step that answers an event. */
const struct msy_replica_effect *lab_answer(struct lab *lab, uint64_t id,
                                            enum msy_replica_effect_type type);
/* Fresh replicas on clones of the common stores. */
void lab_begin(struct lab *lab, uint64_t seed, uint32_t replicas_count);
void lab_end(struct lab *lab);

/* One batch. What it adds to the log joins the replica's set. */
void lab_step(struct lab *lab, struct lab_replica *replica, const struct msy_replica_event *events,
              uint32_t count, msy_replica_early_fn early, void *user);
/* Says what went wrong, with the seed and the command that repeats it, and fails the test. */
void lab_fail(struct lab *lab, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Tells a step of a schedule when asked to (MESHSYNC_VERBOSE). */
void lab_note(struct lab *lab, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Encodes a path of parts into op->path. */
void lab_path(struct lab_op *op, const char *const *parts, uint32_t parts_count);
/* A payload of one canonical value. */
void lab_payload_int(struct lab *lab, struct lab_op *op, int64_t number);
void lab_payload_text(struct lab *lab, struct lab_op *op, const char *text);

/* Commits requests as one batch and checks each answer and the new state against what the
 * requests mean. */
void lab_commit(struct lab *lab, uint32_t replica, struct lab_request *requests, uint32_t count);
/* Commits a control record, whose array is given, at the path of a word and a name. */
void lab_control_put(struct lab *lab, struct lab_replica *replica, const char *word,
                     meshsync_bytes name, struct msy_buf *record);
/* The same, and whether it was refused. */
meshsync_status lab_control_try(struct lab *lab, struct lab_replica *replica, const char *word,
                                meshsync_bytes name, struct msy_buf *record);
/* Commits a request that the test built, and checks only that it was taken. */
void lab_commit_built(struct lab *lab, uint32_t replica, struct msy_request *request);
/* Hands changes over, in this order, as one event each or all in one. */
enum lab_packing { LAB_SINGLY = 0, LAB_TOGETHER = 1 };
void lab_deliver(struct lab *lab, uint32_t replica, const uint32_t *changes, uint32_t count,
                 enum lab_packing packing);
/* Closes and opens a replica: what was pending is forgotten, the next commit begins an epoch. */
void lab_reopen(struct lab *lab, uint32_t replica);
/* Does something to a replica that may meet a failure, as steps do. True: it did, and the machine
 * was opened anew. */
typedef meshsync_status (*lab_act_fn)(const struct lab_replica *replica, const void *user);
bool lab_hurt(struct lab *lab, uint32_t replica, lab_act_fn act, const void *user,
              meshsync_status *status);
/* A store that forgets goes on with the rest when something in it is damaged: whether the step that
 * gave status said in its answer what the plan made fail. */
bool lab_was_told(const struct lab *lab, meshsync_status status);
/* Did an opening pass over damaged names of forgotten changes? They come back from peers. */
bool lab_passed_names(const struct lab *lab, const struct lab_replica *replica,
                      meshsync_status status);
/* Makes exactly these changes, as far as the replica has them, not count there. */
void lab_exclude(struct lab *lab, uint32_t replica, const struct model_set *holes);
/* Reads a path at a replica and keeps the context. */
const struct lab_context *lab_read_context(struct lab *lab, uint32_t replica,
                                           const struct lab_op *op);
/* Changes of the universe that the replica was not given, ascending, which is a causal order. */
uint32_t lab_missing(const struct lab *lab, uint32_t replica, uint32_t *changes);

/* All reads of the replica equal the model's. */
void lab_check(struct lab *lab, uint32_t replica);
/* Gets, scans both ways, feed with cursors. */
void lab_check_deep(struct lab *lab, uint32_t replica);
void lab_check_verify(struct lab *lab, uint32_t replica);
/* What is read without the changes after an LSN, of which some percent still count, equals what the
 * model says of the others: deep scans, gets, scans both ways, conflicts. */
void lab_check_without(struct lab *lab, uint32_t replica, uint64_t last, uint32_t percent);
/* A scan of one collection at a drawn version that its floor allows. False: that is no older than
 * the floor of the space. */
bool lab_check_kept(struct lab *lab, uint32_t replica, uint32_t collection);
/* As lab_check_without() when only the changes of a set count. */
void lab_check_counting(struct lab *lab, uint32_t replica, const struct model_set *counting);
/* What replica `at` reads at a tag that the maker could have made when its log ended at `last`, its
 * digest included, equals what the model says of the maker's changes then. False: `at` lacks some
 * of them, or forgot something that the tag shows, and said so. */
bool lab_check_tag(struct lab *lab, uint32_t maker, uint64_t last, uint32_t at);
/* Versions before this LSN cannot be read at a replica any more; 0: all can. */
uint64_t lab_forgotten(struct lab *lab, uint32_t replica);
/* Equal sets, equal digests; different sets, different digests. */
void lab_check_digests(struct lab *lab);

#endif
