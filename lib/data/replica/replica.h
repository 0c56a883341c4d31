/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replica state machine, which performs all writes to the store. It runs on one thread, and
 * each step turns a batch of events into effects.
 *
 * A batch is one store transaction. Effects that report the outcome of a batch are returned only
 * after the transaction is durable. Production, tests and the simulator all run the same state
 * machine.
 *
 * Events and effects identify a space by its first number (log/space_copy.h). An event may also
 * give the number of the current copy.
 */
#ifndef MSY_REPLICA_REPLICA_H
#define MSY_REPLICA_REPLICA_H

#include "base/entropy.h"
#include "base/logging.h"
#include "base/metrics.h"
#include "base/parallel_job.h"
#include "clock/dot.h"
#include "log/log.h"
#include "secure/identity.h"
#include "secure/ticket_format.h"
#include "state/state.h"
#include "store/store.h"
#include "verify/verify.h"

struct msy_replica; /* Opaque. */

/* Tracks whether the clock can be trusted for TTL expiry (replica/ttl_delete_expired.c). Initialize
 * with zeros. */
struct msy_clock_trust {
    uint64_t last_ms;         /* Time of the last TICK. */
    uint32_t untrusted_ticks; /* Number of further ticks during which the clock is not trusted. */
};

struct msy_replica_options {
    struct msy_alloc *alloc;
    struct msy_store *store;             /* Must outlive the replica. */
    const struct msy_identity *identity; /* Must outlive the replica. */
    struct msy_entropy entropy;
    const struct msy_log *log; /* May be NULL. */
    uint64_t clock_ahead_ms_max;
    uint64_t check_entries_max;      /* Verify the store at open if it has at most this many
                                        entries; 0 disables the check. */
    struct msy_sig_cache *verified;  /* Borrowed; may be NULL. Shared by simulated nodes. */
    const struct msy_helper *helper; /* Borrowed; may be NULL. */
    struct msy_clock_trust *ticking; /* Borrowed, so that it outlives a replica whose step fails.
                                        May be NULL. */
};

struct msy_terms;

enum msy_replica_event_type {
    MSY_REPLICA_COMMIT = 1,  /* Commit `request` to `space`. Answered by DONE. */
    MSY_REPLICA_CHANGES = 2, /* Apply the peer's changes in `bytes`. Answered by RECEIVED. */
    MSY_REPLICA_CREATE = 3,  /* Create a space with the name in `bytes`. Answered by DONE. */
    MSY_REPLICA_JOIN = 4,    /* Join with `ticket`. `bytes` is the local name, or empty for the
                                ticket's name. Answered by DONE. */
    MSY_REPLICA_LEAVE = 5,   /* Leave `space`, erasing it if `erase` is set. Answered by DONE. */
    MSY_REPLICA_TICK = 6,    /* Run timed work. Send about once per second. */
    /* Store a peer's sync state for `space`. `bytes` is the peer's key followed by the state. The
     * write can be delayed by a minute, and losing it is harmless. */
    MSY_REPLICA_SAVE_PEER = 7,
    MSY_REPLICA_SWEEP = 8,    /* Continue deleting the rows of erased spaces, as TICK also does.
                                Answered by DONE. */
    MSY_REPLICA_COMPACT = 9,  /* Compact the changes of `space` before `lsn`, until the work limiter
                                ends the step. Answered by DONE. */
    MSY_REPLICA_ERASURE = 13, /* Continue the erasures of `space`, as TICK also does. Answered by
                                    DONE. */
    /* A peer refuses this device in `space`. `bytes` is a u8 reason and the peer's key. Reason 0
     * means that the peer admits this device. Not answered. */
    MSY_REPLICA_REFUSAL = 14,
    /* Run one step of background work, until `limiter` ends it. Send while msy_replica_has_work()
     * is true, in a batch of its own. Not answered. */
    MSY_REPLICA_WORK = 15,
    /* A peer holds the signed snapshot of `space` whose encoded certificate is in `bytes`. Answered
     * by RECEIVED, with the result in `offer`. */
    MSY_REPLICA_OFFER = 16,
    /* Stage rows of an image of `space`. `bytes` is a struct msy_image_batch (log/staging.h).
     * Answered by RECEIVED, with the result in `staged`. */
    MSY_REPLICA_IMAGE = 17,
    /* A peer is downloading an image of `space`. `bytes` is the peer's key and the image's digest,
     * or only the key once the peer has caught up. Not answered. */
    MSY_REPLICA_LEASE = 18,
    /* `bytes` is a page of a tag of `space` (wire/tag_item.h). Answered by DONE if this node has
     * computed it. For a peer's page, a SNAPSHOTS effect reports the progress. */
    MSY_REPLICA_TAG = 19,
    /* `bytes` is a struct msy_gap_report about `space`. Answered by DONE. */
    MSY_REPLICA_CAUGHT_UP = 23,
    /* Store a local row about the relay of `space`. `bytes` is its enum msy_relay_row and its value
     * (access/relay_record.h). With no bytes, admit the waiting guests now. Answered by DONE. */
    MSY_REPLICA_RELAY = 24,
    /* `bytes` is a struct msy_partial_event of `space`, and its bytes. Not answered. */
    MSY_REPLICA_PARTIAL = 25
};

/* The result of an OFFER event. */
enum msy_offer_result {
    MSY_OFFER_HELD = 1, /* A snapshot that this node holds contains it. */
    /* This node is computing the image, or is busy with another one. Offer again after the next
     * SNAPSHOTS effect. */
    MSY_OFFER_ADOPTING = 2,
    MSY_OFFER_NEEDS_CHANGES = 3, /* Offer again once the version vector covers the cut. */
    MSY_OFFER_NEEDS_IMAGE = 4,   /* The image cannot be computed here, and must be installed. */
    /* The image cannot be computed here, and installing it would change nothing. Offer again after
     * access decisions (a SPACES effect). */
    MSY_OFFER_SKIPPED = 5,
    MSY_OFFER_REFUSED = 6 /* The snapshot is not valid. */
};

/* A work limiter: `enough` returns true when a step should end. */
struct msy_replica_limiter {
    bool (*enough)(struct msy_replica_limiter *brake);
};

/* What a COMPACT event can ask for instead of a compaction. */
enum msy_copy_request {
    MSY_COPY_DROP_PREVIOUS = 1, /* Delete the copy that was kept for export. */
    MSY_COPY_REBUILD,           /* Start to build the space again. */
    MSY_COPY_POLL               /* The answer's space is 0 once that has ended. */
};

struct msy_replica_event {
    enum msy_replica_event_type type;
    uint32_t space; /* Unused by CREATE, JOIN, TICK and SWEEP. */
    uint64_t id;    /* Returned in the answer. */
    /* If 1, emit an effect before the store transaction commits. A COMMIT event emits QUEUED. A
     * CHANGES event emits VERIFIED if all of its changes pass their checks. */
    int32_t early;
    /* LEAVE: nonzero to erase the space's data. COMPACT: 0, or an enum msy_copy_request.
     * JOIN: nonzero for E_CONFLICT instead of changing to a limited role. */
    int32_t erase;
    struct msy_replica_limiter *limiter; /* SWEEP, COMPACT, WORK: consulted after each row or
                                            change. Borrowed; may be NULL. */
    /* WORK: the status with which the previous WORK step failed, such as E_DISK_FULL, or OK. */
    meshsync_status failed;
    /* For COMPACT, the LSN up to which to compact. For a COMMIT of access decisions, the last LSN
     * that was read to make the decisions. Such a commit fails with E_CONFLICT if this device has
     * since acknowledged later changes in a checkpoint. For a COMMIT of a tag, the last LSN of its
     * version. It fails likewise if compaction or a swap has since passed that version. */
    uint64_t lsn;
    struct msy_request *request; /* COMMIT: borrowed for the step. */
    /* Borrowed for the step. CHANGES: a sequence of changes, each preceded by its be32 length.
     * CREATE, JOIN: the space's name. */
    meshsync_bytes bytes;
    const struct msy_ticket *ticket; /* JOIN: borrowed. */
    /* CREATE: find or create a local space. JOIN: adopt the space; the ticket has no secrets. */
    bool detached;
    /* LEAVE: only write the departure record. The answer's `space` is 0 if there is none. */
    bool announces;
    /* For COMPACT: 1 for an application's request, which seals any number of changes. Otherwise
     * the node signs when that is worthwhile, or requests a checkpoint for at least this many
     * bytes of changes. If 0, it does neither. */
    uint32_t ask_bytes;
    int32_t force;     /* COMPACT: nonzero to sign even if the space is unreconciled. */
    uint64_t seal_lsn; /* COMPACT: if greater than `lsn`, the LSN up to which to seal. */
    union {
        int32_t version;     /* CREATE: the space version; 2, 3, or else 1. */
        meshsync_gap gap;    /* JOIN, LEAVE: the gap to record, if any. */
        uint32_t collection; /* COMPACT: selects the watermark (log/compact_collections.h). */
    };
    const struct msy_terms *terms; /* CREATE of a version 2 space: its fixed settings, or NULL for
                                      the defaults. Borrowed. */
};

enum msy_replica_effect_type {
    MSY_REPLICA_DONE = 1,      /* The outcome of an event that has an id. */
    MSY_REPLICA_QUEUED = 2,    /* Reports the new change in `tip` before it is durable. */
    MSY_REPLICA_RECEIVED = 3,  /* An event with data from a peer has been processed. */
    MSY_REPLICA_COMMITTED = 4, /* Records lsn_first to lsn_last are new and durable. */
    /* If `space` is not 0, the membership of that space changed. If `space` is 0, the list of
     * spaces changed. In the second case, `lsn_first` holds the number of the affected space, or 0
     * if there are several. */
    MSY_REPLICA_SPACES = 5,
    MSY_REPLICA_MISSING = 6,  /* `tip` in `space` is a missing dependency of a received change. */
    MSY_REPLICA_ALARM = 7,    /* An abnormal condition was detected; `error` describes it. */
    MSY_REPLICA_VERIFIED = 8, /* The event's changes passed all checks, but are not durable yet. */
    /* The received change `tip` is delayed, because it or one of its dependencies is future-dated.
     * `lsn_last` holds the delay in milliseconds. The first such effect for an actor has a message
     * in `error`. */
    MSY_REPLICA_HELD = 9,
    MSY_REPLICA_AHEAD = 10, /* The local change `tip` in `space` is future-dated, although the
                               peers' clocks agree with the local clock. If the peers lack the
                               change, call msy_replica_recover_clock(). */
    MSY_REPLICA_GUARD = 11, /* The peer `device` exceeded a delete guard. `lsn_first` holds the
                               number of deleted entries. `tip` is the last change before the
                               deletions, and `error` has a message. */
    /* The signed snapshots or pinned tags of `space` have changed, or an attempt to adopt one has
     * ended. */
    MSY_REPLICA_SNAPSHOTS = 12,
    /* An installed copy of `space` has replaced the old one (log/space_copy.h). `lsn_first` holds
     * the number of the new copy, and `lsn_last` the LSN of the swap. SPACES and SNAPSHOTS
     * effects follow. */
    MSY_REPLICA_SWAPPED = 13,
    /* A complete image of `space` could not be installed, and was deleted. tip.hash is the id of
     * its certificate, and `staged` is REFUSED, LATER, RESUME or HELD. */
    MSY_REPLICA_STAGED = 14
};

struct msy_replica_effect {
    enum msy_replica_effect_type type;
    meshsync_status status; /* DONE: the result. RECEIVED: E_PROTOCOL if the sender misbehaved. */
    uint64_t id;
    /*
     * In a DONE effect, the meaning depends on the event:
     * - CREATE, JOIN: the number of the new space.
     * - SWEEP, or LEAVE with `erase`: an erased space that still has rows, or 0 if there is none.
     * - COMPACT: the space while changes before the event's LSN remain to be processed, then 0.
     * - ERASURE: the space while more work can be done now, otherwise 0.
     */
    uint32_t space;
    struct msy_tip tip; /* DONE, QUEUED: the new change; seq is 0 if nothing was written. For other
                           effects, see their descriptions above. */
    uint64_t lsn_first; /* See COMMITTED and GUARD. DONE of COMPACT: the next LSN to process. */
    uint64_t lsn_last;
    uint8_t device[32];                           /* Used by GUARD, and with MSY_STAGED_REFUSED. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* Used by GUARD. */
    /* RECEIVED: the number of changes accepted. DONE of COMPACT: the number of changes replaced by
     * stubs. DONE of ERASURE: the number of values redacted since the store was opened. */
    uint32_t accepted;
    uint32_t duplicate; /* DONE of COMPACT: the number of changes trimmed. */
    uint32_t pending;   /* DONE of ERASURE: 1 while an erasure waits for administrators. */
    uint32_t rejected;
    enum msy_offer_result offer;   /* RECEIVED of OFFER; 0 if the space does not exist. */
    enum msy_staged_result staged; /* RECEIVED of IMAGE, STAGED; 0 if the space does not exist. */
    meshsync_error error;
};

/* A list of effects. The items remain valid until the next step. */
struct msy_replica_effects {
    struct msy_replica_effect *items;
    uint32_t count;
    uint32_t cap;
    struct msy_alloc *alloc;
};

struct msy_replica_stats {
    MESHSYNC_STATS_MAP(MSY_STATS_MEMBER)
    uint64_t changes_bytes;    /* Size of the changes that were committed or received. */
    uint64_t records_repaired; /* Log records repaired with changes from peers. */
    uint64_t state_repaired;   /* State records repaired from the log. */
};

/* Called with the effects that may be performed before the commit (QUEUED, VERIFIED). */
typedef void (*msy_replica_early_fn)(void *user, const struct msy_replica_effects *early);

/* Opens the replica, and initializes the store's metadata if the store is new. Returns
 * E_STORE_VERSION for an unsupported format and E_STORE_CORRUPT for a damaged store. */
meshsync_status msy_replica_open(const struct msy_replica_options *options, uint64_t now_ms,
                                 struct msy_replica **replica, meshsync_error *error);
/* Buffers a SAVE_PEER event. May also be called outside a step, during shutdown. */
void msy_replica_save_peer(struct msy_replica *replica, const struct msy_replica_event *event);
/* Writes any buffered SAVE_PEER events. Call before a clean shutdown. */
void msy_replica_flush_peers(struct msy_replica *replica);
void msy_replica_close(struct msy_replica *replica);

void msy_replica_effects_init(struct msy_replica_effects *effects, struct msy_alloc *alloc);
void msy_replica_effects_fini(struct msy_replica_effects *effects);

/*
 * Runs one batch of events. `now_ms` is Unix time.
 *
 * On OK, `effects` holds the outcomes, including an answer for each event that has an id. An answer
 * may carry its own error.
 *
 * Any other status, including E_STORE_FULL and E_DISK_FULL, means that the whole batch failed.
 * Nothing has changed on disk, and `effects` is empty. The caller must answer all events with that
 * status, close this replica and open a new replica. E_INTERNAL means that an assertion has failed
 * in this process since the replica was opened. After E_INTERNAL, the caller must not open another
 * replica.
 */
meshsync_status msy_replica_step(struct msy_replica *replica,
                                 const struct msy_replica_event *events, uint32_t count,
                                 uint64_t now_ms, msy_replica_early_fn early, void *user,
                                 struct msy_replica_effects *effects);
/* Returns true if background work is due (replica/background.h). Check after opening and after each
 * step. */
bool msy_replica_has_work(const struct msy_replica *replica);
/* Returns true if the batch may use the reserved space of a full store or disk. To qualify, each
 * event must delete data, commit access decisions, or deliver only control records from a peer.
 * Decisions and control records qualify because compaction may be waiting for them. */
bool msy_replica_frees_space(const struct msy_replica_event *events, uint32_t count);
/*
 * Sets lower and upper bounds on the peers' time, in Unix ms, until the next call. Pass 0 for a
 * bound that is unknown.
 *
 * Timestamps up to `at_least_ms` are not future-dated. If the local clock exceeds `at_most_ms` by
 * more than clock_ahead_ms_max, then COMMIT, CREATE and JOIN events fail with E_CLOCK. `agree` is
 * true if the peers' clocks agree with the local clock.
 */
void msy_replica_set_time(struct msy_replica *replica, uint64_t at_least_ms, uint64_t at_most_ms,
                          bool agree);
/* Makes the next TICK start a new epoch with the correct time. Call if peers lack the future-dated
 * change that an AHEAD effect reported. */
void msy_replica_recover_clock(struct msy_replica *replica);
void msy_replica_get_stats(const struct msy_replica *replica, struct msy_replica_stats *stats);

#endif
