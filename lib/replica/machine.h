/* SPDX-License-Identifier: Apache-2.0 */
/* The structs of the replica machine, shared by the files of its write side. Each of these files
 * declares its functions in its own header. */
#ifndef MSY_REPLICA_MACHINE_H
#define MSY_REPLICA_MACHINE_H

#include "clock/hlc.h"
#include "clock/vector.h"
#include "log/log.h"
#include "replica/pending.h"
#include "replica/replica.h"
#include "replica/writeset.h"
#include "state/state.h"
#include "wire/change.h"

enum {
    MSY_REF_CACHE_SLOTS = 4096, /* A power of two. */
    MSY_DEVICE_CACHE_SLOTS = 1024,
    MSY_COLLECTION_CACHE_SLOTS = 1024,
    /* Leaves kept in memory by one batch before it is written out in between. */
    MSY_WRITESET_LEAVES_MAX = 100000,
    /* Repairing a state: leaves in memory at one time, some 150 bytes each and more; ops, dots and
     * leaves that one tick looks at, which takes some 20 ms. */
    MSY_REPAIR_PASS_MAX = 50000,
    MSY_REPAIR_TURN_MAX = 10000,
    /* Rows of an erased space that go with the event that erases it, and with a tick, which is so
     * short that others hardly wait for it. */
    MSY_SWEEP_ROWS = 128,
    MSY_SWEEP_TICK_ROWS = 2048
};

/* Name of the change behind an LSN; never changes, so it can be kept for ever. */
struct msy_ref_slot {
    uint64_t lsn;
    uint32_t flags; /* Of its record. */
    struct msy_ref ref;
};

struct msy_device_slot {
    struct msy_actor actor;
    uint32_t space;
    uint8_t device[32];
    bool used;
};

/* Local number and type of a collection that was needed lately. */
struct msy_collection_state {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t name_len;
    uint32_t space; /* 0: the slot is empty. */
    uint32_t number;
    int32_t type;         /* 0: no schema record. */
    uint64_t controls;    /* Of the space when the type was read; 0: it was not. */
    uint64_t guards_seen; /* The same for its guard. */
};

/* Whether a device is a member, as the control records of that moment say. */
struct msy_access_slot {
    uint8_t device[32];
    uint32_t space;
    bool member;
    uint64_t controls; /* Of the space when they were read; 0: the slot is empty. */
    uint64_t judged;   /* Of the space when `free` was found out; 0: it was not. */
    bool free;         /* All its changes of data count, as far as the judge knows. */
};

struct msy_space_state {
    uint32_t number;
    struct msy_space_row_descriptor row;
    bool erased;
    bool admitted; /* It stopped joining since its permissions were last evaluated. */
    bool warned;   /* A write has logged that this device is not admitted. */
    /* Our chain: the epoch of this opening, once it has begun. */
    bool has_epoch;
    bool has_own; /* own is set: our last change in the space, of this or an earlier epoch. */
    struct msy_own_row own;
    struct msy_vector heads; /* By path. */
    uint64_t ahead_hlc;      /* No head has a greater stamp; 0: none is ahead of our clock. */
    struct msy_vector heads_stored; /* As their table has them. */
    uint64_t changes;
    bool dirty;           /* own, heads or changes are to be written. */
    bool control_dirty;   /* Control records changed: who waits for membership is to be tried. */
    bool control_changed; /* Control records changed in this batch. */
    bool members_changed; /* And it is to be said. */
    bool totals_asked;    /* The control records were asked for the form of its digests. */
    uint64_t controls;    /* From 1 on, raised when a control record may have changed. */
    uint64_t guards_controls;  /* The same when the guards were read; 0: they were not. */
    bool guarded;              /* Some collection has a guard. */
    uint64_t door_controls;    /* Those by which it was last looked who waits at the door. */
    uint64_t erasure_controls; /* The same for erasures (replica/erasure.h). */
    uint64_t erasure_lsn;      /* The last of them that is not carried out; 0: none. */
    uint64_t erasure_since_ms; /* A tick found it open first; 0: none did. */
    uint64_t erasure_hold_ms;  /* Erasures wait until then (replica/erasure_copies.h). */
    uint64_t copies_lsn;       /* Not yet checked for copies of erased values; 0: nothing. */
    /* Of version 2 (replica/compact_checkpoint.h), since the opening: */
    uint64_t confirm_controls; /* Those by which it was last looked for checkpoints. */
    uint64_t signed_lsn;       /* The last checkpoint of this device, or answer to one. */
    uint64_t final_lsn;        /* Changes before it are final by the judge at hand. */
    /* Of version 2 (replica/access_update.h): */
    struct msy_judge *judge;      /* What the log notes of changes follows from it. Owned; may be
                                     NULL. */
    struct msy_judge *judge_next; /* With records of this batch. Owned; NULL: it has none. */
    bool judge_stale;             /* There are newer records than both know. */
    bool judge_unsure;            /* What the log notes may be something else. */
    bool judge_forked;            /* Chains have new names. */
    uint64_t judged;              /* Raised with each other judge. */
    uint64_t *noted;              /* LSNs of changes to be looked at. Owned. */
    uint32_t noted_count, noted_cap;
};

/* An op of the change being built whose hash is not known yet. */
struct msy_added {
    struct msy_ws_leaf *leaf;
    uint32_t index;
    uint32_t collection; /* Local number. */
    bool counter;        /* Its dot lives for ever: delta or reset. */
};

/* The end of a peer's chain that has to wait for its time, or for the time of what it builds on. */
enum { MSY_HELD_MAX = 64 };
struct msy_held {
    uint32_t space;
    struct msy_actor actor;
    uint64_t seq;      /* Of the first that waits. */
    uint64_t until_ms; /* Then the last may be taken. Unix time, by msy_replica_judging_ms(). */
    uint64_t again_ms; /* Then the first that was not kept in memory; 0: all were. */
};

/* What a device vouches for whose clock was ahead: it is taken whatever its stamps are. */
enum { MSY_VOUCHED_MAX = 64 };
struct msy_vouched {
    uint32_t space;
    struct msy_actor actor;
    uint64_t seq; /* Up to here. */
    uint64_t since_ms;
    bool missed; /* It did not come: nobody waits for it any more. */
};

/* A change of ours that peers may hold back. */
struct msy_suspect {
    uint32_t space; /* 0: none. */
    struct msy_tip tip;
    uint64_t since_ms;
};

/* The guard of a collection, and what was removed from it lately. */
enum { MSY_GUARD_MINUTES = 10 };
struct msy_guard {
    uint32_t space;
    uint32_t collection;
    int32_t type; /* enum meshsync_collection_type. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t keys, percent;
    /* By this node: */
    uint64_t minute;                     /* Of the first number; Unix time. */
    uint32_t removed[MSY_GUARD_MINUTES]; /* In that minute, and in each one before. */
    bool dirty;                          /* To be written. */
    uint64_t asked;                      /* By the request at hand. */
    uint64_t live_known;                 /* So many live at least; 0: not known. */
    /* By others, since a time: */
    uint64_t others_from_ms;
    uint64_t others_removed;
    struct msy_tip others_before; /* What came last before that. */
    bool others_told;
};

/* A device that waits to be let in (replica/access_admit.h). */
struct msy_guest {
    uint32_t space;
    uint8_t device[32];
    uint64_t due_ms; /* Then this device does it, if nobody has. */
};

/* A row of the peers table that is to be written. */
enum { MSY_REMEMBERED_MAX = 64, MSY_REMEMBER_MS = 60000 };
struct msy_remembered {
    uint32_t space;
    uint8_t device[32];
    uint8_t value[2 * MSY_PEER_BASE_BYTES];
    uint32_t value_len;
};

/* How far the removal of an erased space has come. */
struct msy_sweep {
    uint32_t space; /* 0: there is none. */
    uint32_t table; /* Which one it is at, and its last row. */
    uint8_t from[MSY_KEY_BYTES_MAX];
    size_t from_len;
};

/* Changes of an actor in whose place others were found: from one number on, before another. */
enum { MSY_FORKED_MAX = 64 };
struct msy_forked {
    uint32_t space;
    struct msy_actor actor;
    uint64_t from, until;
};

struct msy_replica {
    struct msy_alloc *alloc;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    const struct msy_log *log;
    uint64_t clock_ahead_ms_max;
    struct msy_verified *verified; /* Lent; may be NULL. */
    uint8_t store_id[16];
    struct msy_hasher hasher;
    struct msy_store_txn *txn; /* Of the step. */
    struct msy_replica_effects *effects;
    uint64_t now_ms;
    uint64_t peers_at_least_ms; /* By the peers' clocks; 0: not known. */
    uint64_t peers_at_most_ms;
    uint64_t assertions; /* Of the process that had failed when this was opened. */
    struct msy_hlc hlc;
    uint64_t lsn_last;
    struct msy_space_state *spaces; /* Ascending by number. */
    uint32_t spaces_count, spaces_cap;
    uint32_t collection_next;
    uint32_t space_next;
    bool numbers_dirty;   /* collection_next or space_next are to be written. */
    uint64_t kills_count; /* Rows of the kills table, */
    uint64_t peers_count; /* and of that of peers: counted once, as that takes long. */
    struct msy_writeset set;
    struct msy_change change; /* Being applied. */
    struct msy_change_builder builder;
    struct msy_change_header header; /* Of the change being built. */
    struct msy_buf hashes;
    struct msy_buf record;
    struct msy_added *added;
    uint32_t added_count, added_cap;
    uint64_t *previous; /* Per op of the change at hand: LSN that wrote its path before. */
    uint32_t previous_cap;
    struct msy_ref_slot *refs;
    struct msy_dead *dead; /* Owned; NULL until it is needed. */
    struct msy_device_slot *devices;
    struct msy_access_slot *access; /* As many slots as devices. */
    struct msy_collection_state *collections;
    struct msy_collection_state *collection_last; /* One of them, used last; NULL: none. */
    struct msy_replica_effects early;
    struct msy_pending pending;
    struct msy_held held[MSY_HELD_MAX];
    uint32_t held_count;
    struct msy_vouched vouched[MSY_VOUCHED_MAX];
    uint32_t vouched_count;
    struct msy_suspect suspect;
    bool peers_agree;     /* Their clocks confirm ours. */
    bool puts_right;      /* They lack what our clock was ahead for: the next tick goes on anew. */
    uint64_t ahead_at_ms; /* Not before. */
    struct msy_ticking *ticking; /* That of the options, or the next member. */
    struct msy_ticking own_ticking;
    struct msy_replica_stats stats;
    struct msy_vector scratch_vector;
    struct msy_leaf scratch_leaf;
    struct msy_change_header scratch_header;
    struct msy_remembered remembered[MSY_REMEMBERED_MAX];
    uint32_t remembered_count;
    uint64_t remembered_ms;   /* Since when the first of them waits. */
    struct msy_guard *guards; /* Of all spaces, ascending; those that were needed. */
    uint32_t guards_count, guards_cap;
    struct msy_guest guests[MSY_GUESTS_MAX];
    uint32_t guests_count;
    uint64_t decided_lsn; /* The batch's first change with control records in version 2, or 0. */
    bool upgraded;        /* A space got version 2, or totals, in this batch. */
    bool spaces_changed;
    uint32_t space_changed; /* The only one; 0: several. */
    struct msy_sweep sweep;
    bool noted;  /* A refusal note was written in this batch. */
    bool swept;  /* Something of it was done in this batch, or something expired. */
    bool forgot; /* Something was forgotten in this batch, or learned of what others forgot. */
    bool mended; /* A record of the log, or of the state, was written anew in this batch. */
    struct msy_forget *forget;   /* Owned: what a space that is forgetting knows; else NULL. */
    struct msy_erasure *erasure; /* Owned: of erasures that are under way; else NULL. */
    uint32_t erased;             /* Values, since the opening. */
    struct msy_repair *repair;   /* Owned: of a space whose state is doubted; else NULL. */
    uint32_t repair_pass_max;    /* As above; tests take less. */
    uint32_t repair_turn_max;
    struct msy_forked forked[MSY_FORKED_MAX]; /* Found in this batch (replica/forks_affected.h). */
    uint32_t forked_count;
};

/* What names of dead values may still take of a change's limits. */
struct msy_names_left {
    uint32_t kills, bytes;
    uint32_t ops; /* That the change gets in all, at least. */
};

/* A local change while it is being built. */
struct msy_commit {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_collection_state *collection; /* Of the intent at hand. */
    meshsync_bytes name;                     /* Of the collection. */
    uint64_t lsn;                            /* Of the change being built. */
    bool explicit_txn;
    struct msy_access rights; /* Of this device. */
    bool unadmitted;          /* It may write, but peers may not accept that. */
    bool flushed;             /* The state table shows all that came before this change. */
    bool exact;               /* An intent of it names just what it takes away. */
    struct msy_names_left names_left;
    meshsync_bytes meta;
};

#endif
