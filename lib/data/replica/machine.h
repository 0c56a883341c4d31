/* SPDX-License-Identifier: Apache-2.0 */
/* The data structures of the replica state machine, shared by the files in this folder. Each file
 * declares its functions in its own header. */
#ifndef MSY_REPLICA_MACHINE_H
#define MSY_REPLICA_MACHINE_H

#include "access/recent_changes.h"
#include "clock/hlc.h"
#include "clock/version_vector.h"
#include "log/log.h"
#include "replica/pending_queue.h"
#include "replica/replica.h"
#include "replica/writeset.h"
#include "state/state.h"
#include "wire/change.h"

enum {
    MSY_REF_CACHE_SLOTS = 4096, /* Must be a power of two. */
    MSY_DEVICE_CACHE_SLOTS = 1024,
    MSY_COLLECTION_CACHE_SLOTS = 1024,
    /* Limits for state repair. One pass replays about MSY_REPAIR_PASS_MAX ops into leaves in
     * memory, and each leaf takes at least 150 bytes. One tick processes at most
     * MSY_REPAIR_SLICE_MAX ops, dots and leaves, which takes about 20 ms. */
    MSY_REPAIR_PASS_MAX = 50000,
    MSY_REPAIR_SLICE_MAX = 10000,
    /* When a space is erased, MSY_SWEEP_ROWS of its rows are deleted immediately. Each later tick
     * deletes up to MSY_SWEEP_TICK_ROWS more. The limits are small so that other writes are barely
     * delayed. */
    MSY_SWEEP_ROWS = 128,
    MSY_SWEEP_TICK_ROWS = 2048
};

/* Caches the actor, sequence number and hash prefix of the change at an LSN. These values never
 * change, so the entry is never invalidated. */
struct msy_ref_slot {
    uint64_t lsn;
    uint32_t flags; /* Flags of the change's log record. */
    struct msy_ref ref;
};

struct msy_device_slot {
    struct msy_actor actor;
    uint32_t space;
    uint8_t device[32];
    bool used;
};

/* Caches the local number and type of a recently used collection. */
struct msy_collection_state {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t name_len;
    uint32_t space; /* 0 if the slot is empty. */
    uint32_t number;
    int32_t type;         /* 0 if the collection has no schema record. */
    bool provisional;     /* msy_schema_is_provisional(). */
    bool mixed;           /* msy_schema_is_mixed(). */
    uint64_t controls;    /* Value of space->controls when the type was read, or 0. */
    uint64_t guards_seen; /* Value of space->controls when the guard was read, or 0. */
};

/* Caches whether the control records admit a device. */
struct msy_access_slot {
    uint8_t device[32];
    uint32_t space;
    bool member;
    uint64_t controls;         /* Value of space->controls when cached, or 0 if the slot is
                                  empty. */
    uint64_t perms_generation; /* Value of space->perms_generation when `unrestricted` was computed,
                                  or 0. */
    bool unrestricted;         /* True if all data changes of the device are authorized. */
};

/* Maximum number of leases. A further one replaces the lease that has been idle longest. */
enum { MSY_LEASES_MAX = 32 };

/* A peer's lease on an image (replica/image_lease.h). */
struct msy_lease {
    uint32_t space; /* First number of the space, or 0 if the entry is unused. */
    bool kept;      /* True if the snapshot is held only because of leases. */
    uint64_t renewed_ms;
    uint8_t device[32];
    uint8_t digest[32];
};

/* After an image could not be computed, the node waits this long before it tries again. */
enum { MSY_SEAL_RETRY_MS = 5000 };

/* The state of signing and adopting in one space (replica/snapshot_seal.h). Not persistent. */
struct msy_seal_state {
    uint64_t controls;        /* Value of space->controls when msy_seal_pass() last looked. */
    uint64_t changes;         /* Value of space->changes when a named signer last weighed them. */
    uint64_t signed_lsn;      /* End of the last cut that this node tried to sign, or 0 if it has
                            adopted a snapshot since. */
    uint64_t failed_ms;       /* When an image could last not be computed, or 0. */
    uint64_t compact_ms;      /* Time of the last compaction step that could discard, or 0. */
    bool opened;              /* True once the slots have been searched for unfinished work. */
    bool named;               /* True if this device is a named signer. */
    bool has_work;            /* True if a slot may be building or releasing. */
    bool replaced;            /* True if a held snapshot may be contained in another. */
    bool considers;           /* True if background work must decide whether to sign. */
    bool retry;               /* True if the next tick must look again. */
    bool damaged;             /* True if the last failure was caused by a damaged record. */
    bool announce;            /* True if a SNAPSHOTS effect is due. */
    bool deferred;            /* True if a SNAPSHOTS effect is due once an image can be started. */
    struct {                  /* Zeroed whenever a snapshot becomes held. */
        uint64_t sealed_lsn;  /* msy_seal_limit(), or 0 if not computed yet. */
        uint64_t weighed_lsn; /* The next two members describe the changes before this LSN. */
        uint64_t unsealed_bytes; /* Total size of the unsealed changes that write data. */
        uint64_t unsealed_lsn;   /* The first of them. */
        uint64_t merge_ms;       /* Since when several snapshots have been held, or 0. */
    } since;
};

/* The state of pinning tags in one space (replica/tag_pin.h). Not persistent. */
struct msy_tags_state {
    uint64_t controls;    /* Value of space->controls at the last review. */
    uint64_t fingerprint; /* Of the tags at that review, or 0 if they must be reviewed again. */
    uint64_t needed_lsn;  /* The tags that are not pinned need the history from this LSN on. */
    uint64_t history;     /* The part of the fingerprint that does not depend on the records. */
    uint32_t noted;       /* Control changes since then that msy_tags_note() has accounted for. */
    uint32_t deleted;     /* Tags that were deleted since the last review of all. */
    bool was_noticed;     /* False until the first review since the store was opened. */
    bool has_work;
    bool erasure_waits; /* True if background work must finish the tags that are COMPUTING. */
    bool announce;      /* True if a SNAPSHOTS effect is due. */
};

struct msy_space_state {
    uint32_t number; /* Number of the copy. */
    uint32_t first;  /* First number of the space (log/space_copy.h). */
    struct msy_space_row_descriptor row;
    bool hidden; /* True for a copy that is being installed. It is not in replica->spaces. */
    bool erased;
    bool admitted; /* True if this device was admitted after the last permission evaluation. */
    bool warned;   /* True if a warning that this device is not admitted has been logged. */
    /* True if this device has started an epoch since the store was opened. */
    bool has_epoch;
    bool has_own; /* True if `own` holds this device's last change, from any epoch. */
    struct msy_own_row own;
    struct msy_vector
        heads;          /* Sorted by the id that the actor index uses (replica/forks_detect.h). */
    uint64_t ahead_hlc; /* Upper bound on the heads' timestamps. It is 0 if no head is future-dated,
                           and UINT64_MAX if unknown. */
    struct msy_vector heads_stored; /* The heads as last written to their table. */
    uint64_t changes;
    bool dirty;           /* True if `own`, `heads` or `changes` must be written. */
    bool control_dirty;   /* True if new control records may unblock changes that await their
                             author's admission. */
    bool control_changed; /* True if control records changed in this batch. */
    bool members_changed; /* True if a SPACES effect must report a change of membership. */
    bool totals_asked;    /* True if the digest format has been looked up in the control records. */
    uint64_t controls;    /* Generation of the control records: starts at 1, and increases whenever
                             a control record may have changed. */
    uint64_t batch_controls;   /* Value of `controls` at the end of the last batch. */
    uint64_t guards_controls;  /* Value of `controls` when the guards were read, or 0. */
    bool guarded;              /* True if any collection has a delete guard. */
    bool redactions_proven;    /* True if the space is known to have no struct msy_unproven. */
    uint64_t admit_controls;   /* Value of `controls` at the last search for devices to admit. */
    uint64_t ttl_controls;     /* Value of `controls` at the last search for late TTLs. */
    uint64_t ttl_retry_ms;     /* When to repeat that search after it met damage, or 0. */
    uint64_t erasure_controls; /* Value of `controls` at the last search for erasures. */
    uint64_t erasure_lsn;      /* LSN of the newest unfinished erasure, or 0 if none. */
    uint64_t erasure_since_ms; /* When a tick first found an unfinished erasure, or 0. */
    uint64_t erasure_hold_ms;  /* Erasures wait until this time (replica/erasure_copies.h). */
    uint64_t copies_lsn;       /* First LSN not yet checked for copies of erased values, or 0. */
    /* Checkpoint state of a version 2 space; not persistent (replica/compact_checkpoint.h): */
    uint64_t checkpoint_controls; /* Value of `controls` at the last search for checkpoints. */
    uint64_t departs_until_ms;    /* Until then, this device is delivering its departure. */
    uint64_t acked_lsn;           /* LSN of this device's last checkpoint or acknowledgement. */
    uint64_t stable_lsn;          /* All administrators have acknowledged the changes before this
                                     LSN. */
    struct msy_seal_state seal;
    struct msy_tags_state tags;
    /* Permission state of a version 2 space (replica/access_update.h): */
    struct msy_perms *perms;       /* The permission snapshot that has been applied to the log, or
                                     NULL. Owned. */
    struct msy_perms *perms_next;  /* A newer snapshot built in this batch, or NULL. Owned. */
    struct msy_perms *perms_spare; /* Owned, or NULL. The previous `perms`, to reuse as the next. */
    struct msy_access_recent recent;
    bool perms_stale;          /* True if control records are newer than both snapshots. */
    bool perms_unsure;         /* True if the stored list of excluded changes may be wrong. */
    bool perms_forked;         /* True if a fork has invalidated the chain ids in the
                                     snapshot. */
    uint64_t perms_generation; /* Generation of the snapshot; increases when it is replaced. */
    uint64_t *unevaluated;     /* LSNs of new changes that need an authorization check. Owned. */
    uint32_t unevaluated_count, unevaluated_cap;
};

/* An op of the change being built; the op's hash is not known yet. */
struct msy_added {
    struct msy_ws_leaf *leaf;
    uint32_t index;
    uint32_t collection; /* Local collection number. */
    bool counter;        /* True for an increment or a reset, whose dot is never superseded. */
};

/* The latest changes of one actor, which are held (not applied yet). They are future-dated or
 * depend on a future-dated change. */
enum { MSY_HELD_MAX = 64 };
struct msy_held {
    uint32_t space;
    struct msy_actor actor;
    uint64_t seq;      /* Sequence number of the first held change. */
    uint64_t until_ms; /* Time at which the last held change can be applied, in Unix ms as returned
                          by msy_replica_accept_ms(). */
    uint64_t again_ms; /* Time at which to request the changes that did not fit in memory, or 0 if
                          all changes fit. */
};

/* Future-dated changes that are accepted anyway, because a device has vouched for them after
 * correcting its clock. */
enum { MSY_VOUCHED_MAX = 64 };
struct msy_vouched {
    uint32_t space;
    struct msy_actor actor;
    uint64_t seq; /* Last sequence number vouched for. */
    uint64_t since_ms;
    bool missed; /* True if the changes did not arrive in time and are no longer awaited. */
};

/* A future-dated local change that peers may not have applied. */
struct msy_suspect {
    uint32_t space; /* 0 if there is no such change. */
    struct msy_tip tip;
    uint64_t since_ms;
};

/* The mass-deletion guard of a collection, with its recent deletion counts. */
enum { MSY_GUARD_MINUTES = 10 };
struct msy_guard {
    uint32_t space;
    uint32_t collection;
    int32_t type; /* enum meshsync_collection_type. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t keys, percent;
    /* Deletions by this node: */
    uint64_t minute;                     /* Unix time, in minutes, of removed[0]. */
    uint32_t removed[MSY_GUARD_MINUTES]; /* Deletions per minute, newest first. */
    bool dirty;                          /* True if the counts must be written. */
    uint64_t asked;                      /* Deletions in the current request. */
    uint64_t forgiven;                   /* Recent deletions that it makes up for. */
    uint64_t live_known;                 /* Lower bound on the number of live entries, or 0 if
                                            unknown. */
    /* Deletions by peers in the current window: */
    uint64_t others_from_ms;
    uint64_t others_removed;
    uint64_t others_bytes, others_live; /* For files: their size, and the entries that were left. */
    struct msy_tip others_before;       /* The last change before the window's first deletion. */
    bool others_reported;
};

/* A device that awaits admission (replica/access_admit.h). */
struct msy_guest {
    uint32_t space;
    uint8_t device[32];
    uint64_t due_ms; /* Time at which this node admits the device, unless another member does so
                        first. */
};

/* A buffered row of the peers table. */
enum { MSY_PEER_ROWS_BUFFERED_MAX = 64, MSY_PEER_FLUSH_MS = 60000 };
struct msy_peer_row {
    uint32_t space;
    uint8_t device[32];
    uint8_t value[2 * MSY_PEER_BASE_BYTES + 8];
    uint32_t value_len;
};

/* Progress of deleting the rows of an erased space. */
struct msy_sweep {
    uint32_t space; /* 0 if no rows are being deleted. */
    uint32_t table; /* Index of the current table. `from` is the last key deleted from it. */
    uint8_t from[MSY_KEY_BYTES_MAX];
    size_t from_len;
};

/* The changes of an actor that a fork affects: sequence numbers in [from, until). */
enum { MSY_FORKED_MAX = 64 };
struct msy_forked {
    uint32_t space;
    struct msy_actor actor;
    uint64_t from, until;
};

/* The spaces that the passes of a batch visit: those it has looked up, and those with work left
 * from the last batch. A batch with other events than commits and received changes visits all. */
struct msy_active_spaces {
    bool only; /* False if all spaces are visited. */
    uint32_t count;
    uint32_t indexes[32]; /* Into replica->spaces. A batch for more spaces can afford all. */
};

struct msy_replica {
    struct msy_alloc *alloc;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    const struct msy_log *log;
    uint64_t clock_ahead_ms_max;
    struct msy_sig_cache *verified; /* Borrowed; may be NULL. */
    uint8_t store_id[16];
    struct msy_hasher hasher;
    struct msy_store_txn *txn; /* Transaction of the current step. */
    struct msy_replica_effects *effects;
    uint64_t now_ms;
    uint64_t peers_at_least_ms; /* Lower bound on the peers' time, or 0 if unknown. */
    uint64_t peers_at_most_ms;
    uint64_t storage_at_least_ms; /* The last time that a storage showed, or 0. */
    uint32_t storage_space;       /* Its space, which may not have the storage's record yet. */
    uint64_t assertions; /* Number of failed assertions in the process when the replica opened. */
    struct msy_hlc hlc;
    uint64_t lsn_last;
    struct msy_space_state *spaces; /* Sorted by space number. */
    uint32_t spaces_count, spaces_cap;
    struct msy_active_spaces active;
    uint32_t collection_next;
    uint32_t space_next;
    uint32_t local_changes; /* Changes of local spaces in this batch. */
    bool numbers_dirty;     /* collection_next or space_next must be written. */
    uint64_t kills_count;   /* Number of rows in the kills table. */
    uint64_t peers_count;   /* Number of rows in the peers table; cached, as counting is slow. */
    struct msy_writeset set;
    struct msy_change change; /* The change being applied. */
    struct msy_change_builder builder;
    struct msy_change_header header; /* Header of the change being built. */
    struct msy_buf hashes;
    struct msy_buf record;
    struct msy_added *added;
    uint32_t added_count, added_cap;
    uint64_t *previous; /* For each op of the current change, the LSN of the previous write to the
                           op's path. */
    uint32_t previous_cap;
    struct msy_ref_slot *refs;
    struct msy_supersede_cache
        *supersede; /* Cache for replica/supersede.h, or NULL until needed. Owned. */
    struct msy_device_slot *devices;
    struct msy_access_slot *access; /* Has as many slots as `devices`. */
    struct msy_collection_state *collections;
    struct msy_collection_state *collection_last; /* The slot used last, or NULL. */
    struct msy_replica_effects early;
    struct msy_pending pending;
    struct msy_held held[MSY_HELD_MAX];
    uint32_t held_count;
    struct msy_vouched vouched[MSY_VOUCHED_MAX];
    uint32_t vouched_count;
    struct msy_suspect suspect;
    bool peers_agree;                /* True if the peers' clocks agree with the local clock. */
    bool recovers_clock;             /* True if the next tick must recover from a clock jump
                                        (replica/clock_recover.h). */
    uint64_t ahead_at_ms;            /* Earliest time for the next clock recovery attempt. */
    struct msy_clock_trust *ticking; /* Comes from the options, or points to own_ticking. */
    struct msy_clock_trust own_ticking;
    struct msy_replica_stats stats;
    /* The keys on which a starved transaction has precedence, by hash (replica/stale_reads.h). */
    struct msy_key_claim {
        uint64_t ticket, until_ms;
        uint32_t hash;
    } key_claims[128];
    struct msy_vector scratch_vector;
    struct msy_leaf scratch_leaf;
    struct msy_change_header scratch_header;
    struct msy_peer_row peer_rows[MSY_PEER_ROWS_BUFFERED_MAX];
    uint32_t peer_rows_count;
    uint64_t peer_rows_ms;    /* When the oldest buffered row was added. */
    struct msy_guard *guards; /* Guards loaded so far, sorted by space and collection. */
    uint32_t guards_count, guards_cap;
    struct msy_guest guests[MSY_GUESTS_MAX];
    uint32_t guests_count;
    uint64_t decided_lsn; /* LSN of the batch's first version 2 change with control records, or
                             0. */
    bool upgraded;        /* True if this batch switched a space to version 2 or to the second
                             digest format. */
    bool spaces_changed;
    uint32_t space_changed; /* Number of the space that changed, or 0 if several did. */
    struct msy_sweep sweep;
    bool note_written; /* True if this batch stored a refusal by a peer, or a row about a relay. */
    bool swept;        /* True if this batch deleted expired values or rows of an erased
                             space. */
    bool compacted;    /* True if this batch compacted changes or recorded a peer's
                             compaction. */
    bool repaired;     /* True if this batch rewrote a record of the log or of the state. */
    bool worked;       /* True if background work wrote to the store in this batch. */
    struct msy_lease leases[MSY_LEASES_MAX];
    bool leases_ended;              /* True if a contained snapshot may no longer be leased. */
    uint32_t jobs_due;              /* A bit for each job that has work (replica/background.h). */
    uint32_t job_last;              /* The job that ran last. */
    struct msy_sealing *sealing;    /* State of signing and adopting, or NULL. Owned. */
    struct msy_install *install;    /* State of installing signed snapshots, or NULL. Owned. */
    struct msy_tag_job *tagging;    /* State of pinning tags, or NULL. Owned. */
    struct msy_space_state *hidden; /* The copy that `install` is building, or NULL. */
    struct msy_compaction *compaction; /* State of the running compaction, or NULL. Owned. */
    struct msy_erasure *erasure;       /* State of the erasures in progress, or NULL. Owned. */
    uint32_t erased;                   /* Number of values redacted since the store was opened. */
    bool erasures_moved;               /* See msy_replica_take_erasures(). */
    struct msy_repair *repair;         /* State of the running state repair, or NULL. Owned. */
    uint32_t repair_pass_max; /* Defaults to MSY_REPAIR_PASS_MAX; tests lower this and the next
                                 limit. */
    uint32_t repair_slice_max;
    struct msy_forked forked[MSY_FORKED_MAX]; /* Forks detected in this batch. */
    uint32_t forked_count;
};

/* The room that remains in a change for extra references, which name already superseded values
 * (replica/supersede.h). */
struct msy_kill_budget {
    uint32_t kills, bytes;
    uint32_t ops; /* Lower bound on the final number of ops in the change. */
};

/* The latest values of a change that have the same origin (replica/ttl_late_policy.h). */
struct msy_commit_origins {
    uint32_t collection; /* Of the last value. */
    uint64_t origin;
    uint32_t first, end; /* Their ops. */
    bool has_run;        /* True if a collection of the change has a run. */
};

/* A local change that is being built. */
struct msy_commit {
    struct msy_replica *replica;
    struct msy_pathlog *history; /* Owned, or NULL. The changes that counter resets have read. */
    struct msy_space_state *space;
    struct msy_collection_state *collection; /* Collection of the current intent. */
    meshsync_bytes name;                     /* Name of the current intent's collection. */
    uint64_t lsn;                            /* LSN of the change being built. */
    bool explicit_txn;
    struct msy_access rights; /* Permissions of this device. */
    bool unadmitted;          /* True if peers might refuse this device's changes because it is not
                                 admitted. */
    bool flushed;             /* True if the state table reflects all earlier changes. */
    bool exact;               /* True if a write in the change lists the dots that it supersedes
                                 (replica/intent_exact.h). */
    struct msy_commit_origins origins;
    struct msy_kill_budget kill_budget;
    meshsync_bytes meta;
};

#endif
