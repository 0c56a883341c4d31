/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replica machine: step(events) -> effects, on one thread, owning the write side of the store.
 * One batch of events is one store transaction; effects that speak of its outcome are given after
 * it is durable. Production, tests and the simulator drive the same object.
 */
#ifndef MSY_REPLICA_REPLICA_H
#define MSY_REPLICA_REPLICA_H

#include "base/entropy.h"
#include "base/helper.h"
#include "base/log.h"
#include "base/metrics.h"
#include "clock/dot.h"
#include "secure/identity.h"
#include "secure/ticket.h"
#include "state/state.h"
#include "store/store.h"
#include "verify/verify.h"

struct msy_replica; /* Opaque. */

/* How far a node believes its clock when values end (replica/ttl.c). Begins with zeros. */
struct msy_ticking {
    uint64_t last_ms;      /* The time of the last TICK, */
    uint32_t unsure_ticks; /* and for how many more it is not believed. */
};

struct msy_replica_options {
    struct msy_alloc *alloc;
    struct msy_store *store;             /* Outlives the replica. */
    const struct msy_identity *identity; /* Outlives the replica. */
    struct msy_entropy entropy;
    const struct msy_log *log; /* May be NULL. */
    uint64_t clock_ahead_ms_max;
    uint64_t check_entries_max;      /* A store with more is not checked at opening; 0: none is. */
    struct msy_verified *verified;   /* May be NULL; lent: shared by the nodes of a simulation. */
    const struct msy_helper *helper; /* May be NULL; lent. */
    struct msy_ticking *ticking;     /* May be NULL; lent, so that it outlasts a failed step. */
};

struct msy_terms;

enum msy_replica_event_type {
    MSY_REPLICA_COMMIT = 1,   /* request on space; answered by DONE. */
    MSY_REPLICA_CHANGES = 2,  /* bytes from a peer; answered by RECEIVED. */
    MSY_REPLICA_CREATE = 3,   /* Found a space called name; DONE. */
    MSY_REPLICA_JOIN = 4,     /* Join by ticket, as name (empty: the ticket's); DONE. */
    MSY_REPLICA_LEAVE = 5,    /* Leave space; erase or keep; DONE. */
    MSY_REPLICA_TICK = 6,     /* Time has passed: held changes, joining. Once a second or so. */
    MSY_REPLICA_REMEMBER = 7, /* bytes, a device and what is known of it in space, go with the next
                                 commit, or after a minute; nothing is lost when they do not. */
    MSY_REPLICA_SWEEP = 8,    /* Go on removing what was erased; DONE. A TICK does, too. */
    MSY_REPLICA_FORGET = 9,   /* Forget changes of space before lsn of which nothing lives any more,
                                 until the brake says that it is enough; DONE. */
    MSY_REPLICA_NAMES = 10,   /* bytes from a peer: names of changes that it forgot; RECEIVED. */
    MSY_REPLICA_DEAD = 11, /* bytes: values that do not live any more, as a peer told; RECEIVED. */
    MSY_REPLICA_SETTLED = 12, /* bytes: names whose victims a peer has told; RECEIVED. */
    MSY_REPLICA_ERASURE = 13, /* Go on with the erasures of space; DONE. A TICK does, too. */
    MSY_REPLICA_REFUSAL = 14  /* bytes: u8 reason, then the peer that refuses this device in space
                                 for it. Reason 0: a member admits it. Not answered. */
};

/* Says when a step has done enough. */
struct msy_replica_brake {
    bool (*enough)(struct msy_replica_brake *brake);
};

struct msy_replica_event {
    enum msy_replica_event_type type;
    uint32_t space;                  /* Not for CREATE, JOIN, TICK and SWEEP. */
    uint64_t id;                     /* Comes back in the answer. */
    int32_t early;                   /* 1: before the store commits a COMMIT is also QUEUED,
                                        and CHANGES are VERIFIED when all are good. */
    int32_t erase;                   /* LEAVE. */
    struct msy_replica_brake *brake; /* SWEEP, FORGET: lent; asked after each row, or change. */
    uint64_t lsn;                    /* FORGET. COMMIT of decisions: the last change that they were
                                        made by; E_CONFLICT if this device has signed for more. */
    struct msy_request *request;     /* COMMIT: lent for the step. */
    /* CHANGES: for each, be32 length and the change. CREATE, JOIN: the name. NAMES, DEAD, SETTLED:
     * replica/compact_stubs.h. Lent for the step. */
    meshsync_bytes bytes;
    const struct msy_ticket *ticket; /* JOIN: lent. */
    uint32_t ask_bytes;              /* FORGET, version 2: so many bytes of changes that are not
                                        final are worth a checkpoint; 0: none is asked for. */
    union {
        int32_t version;     /* CREATE: of the space: 2; 0 and 1: the first. */
        uint32_t collection; /* FORGET: whose floor is to move (log/compact_collections.h). */
    };
    const struct msy_terms *terms; /* CREATE, version 2: lent; NULL: all zeros. */
};

enum msy_replica_effect_type {
    MSY_REPLICA_DONE = 1,      /* Outcome of an event with an id. */
    MSY_REPLICA_QUEUED = 2,    /* Before the commit: tip is fixed. */
    MSY_REPLICA_RECEIVED = 3,  /* A CHANGES event was dealt with. */
    MSY_REPLICA_COMMITTED = 4, /* Durable: records lsn_first to lsn_last are new. */
    MSY_REPLICA_SPACES = 5,    /* Membership in space changed; 0: the list of spaces, and
                                  lsn_first is the number of the only one that did, or 0. */
    MSY_REPLICA_MISSING = 6,   /* A cause of a received change is not here: space, tip. */
    MSY_REPLICA_ALARM = 7,     /* Something must not be: words in error. */
    MSY_REPLICA_VERIFIED = 8,  /* Before the commit: the changes of the event passed all checks. */
    MSY_REPLICA_LATER = 9,     /* A received change, tip, is not taken before lsn_last ms are over:
                                  its stamp, or that of a cause, is too far ahead.
                                  The first time of a chain also in words, in error. */
    MSY_REPLICA_AHEAD = 10,    /* Our own tip in space is stamped ahead of our clock, which the
                                  peers confirm: if they lack it, say msy_replica_put_right(). */
    MSY_REPLICA_GUARD = 11     /* device removed lsn_first places of a guarded collection, words in
                                  error; before that tip was the last change. */
};

struct msy_replica_effect {
    enum msy_replica_effect_type type;
    meshsync_status status; /* DONE; RECEIVED: E_PROTOCOL when its bringer misbehaved. */
    uint64_t id;
    uint32_t space;     /* DONE of CREATE and JOIN: the new number; of an erasing LEAVE and of
                           SWEEP: one of which something is left, 0: none; of FORGET: the space,
                           0: all changes before the event's lsn were looked at; of ERASURE: the
                           space, 0: nothing more can be done now. */
    struct msy_tip tip; /* DONE, QUEUED: the change made; seq 0: nothing to write. MISSING. */
    uint64_t lsn_first; /* COMMITTED, GUARD; DONE of FORGET: the next change to be looked at. */
    uint64_t lsn_last;
    uint8_t device[32];                           /* GUARD. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* GUARD. */
    /* RECEIVED: changes. DONE of FORGET: how many were forgotten; of ERASURE: values that were
     * erased since the opening. */
    uint32_t accepted;
    uint32_t duplicate; /* DONE of FORGET: how many changes were trimmed. */
    uint32_t pending;   /* DONE of ERASURE: 1 while one waits for administrators. */
    uint32_t rejected;
    meshsync_error error;
};

/* Effects belong to the list until the next step. */
struct msy_replica_effects {
    struct msy_replica_effect *items;
    uint32_t count;
    uint32_t cap;
    struct msy_alloc *alloc;
};

struct msy_replica_stats {
    MESHSYNC_STATS_MAP(MSY_STATS_MEMBER)
    uint64_t records_mended; /* Of the log, by peers' changes, */
    uint64_t state_mended;   /* and of the state, from the log. */
};

/* Called with the effects that may be performed before the commit (QUEUED, VERIFIED). */
typedef void (*msy_replica_early_fn)(void *user, const struct msy_replica_effects *early);

/* Makes the tables' first records when the store is new. E_STORE_VERSION, E_STORE_CORRUPT. */
meshsync_status msy_replica_open(const struct msy_replica_options *options, uint64_t now_ms,
                                 struct msy_replica **replica, meshsync_error *error);
/* Takes in a REMEMBER; also outside a step, when there will be none any more. */
void msy_replica_remember(struct msy_replica *replica, const struct msy_replica_event *event);
/* Before an orderly end: writes down what waited for a commit, if anything did. */
void msy_replica_rest(struct msy_replica *replica);
void msy_replica_close(struct msy_replica *replica);

void msy_replica_effects_init(struct msy_replica_effects *effects, struct msy_alloc *alloc);
void msy_replica_effects_fini(struct msy_replica_effects *effects);

/*
 * One batch. OK: effects has the outcomes, each event with an id has its answer (which may be an
 * error of its own). Anything else: the batch failed as a whole, nothing changed on disk, effects
 * is empty; the caller answers all with that status and must close this replica and open a new one
 * (E_STORE_FULL and E_DISK_FULL included). E_INTERNAL: an invariant of this process broke since it
 * was opened; the caller opens no other. now_ms is Unix time.
 */
meshsync_status msy_replica_step(struct msy_replica *replica,
                                 const struct msy_replica_event *events, uint32_t count,
                                 uint64_t now_ms, msy_replica_early_fn early, void *user,
                                 struct msy_replica_effects *effects);
/* A batch that only takes away may use what a full store or disk keeps for that. So may what
 * compacting can wait for: decisions, and control records of others. */
bool msy_replica_makes_room(const struct msy_replica_event *events, uint32_t count);
/*
 * What time the peers have, Unix ms; 0: not known. Holds until it is said anew. Stamps up to
 * at_least_ms are not of the future; while the own clock is more than clock_ahead_ms_max beyond
 * at_most_ms, COMMIT, CREATE and JOIN are E_CLOCK. agree: the peers' clocks confirm ours.
 */
void msy_replica_set_time(struct msy_replica *replica, uint64_t at_least_ms, uint64_t at_most_ms,
                          bool agree);
/* Peers lack what AHEAD named: the next TICK goes on in a new epoch, with the right time. */
void msy_replica_put_right(struct msy_replica *replica);
void msy_replica_get_stats(const struct msy_replica *replica, struct msy_replica_stats *stats);

#endif
