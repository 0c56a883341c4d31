/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the stored state and digests with a replay of the log, and optionally repairs them. */
#ifndef MSY_VERIFY_COMPARE_H
#define MSY_VERIFY_COMPARE_H

#include <meshsync/space.h>

#include "clock/version_vector.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "verify/log_index.h"
#include "wire/change.h"

enum msy_verify_mode {
    MSY_VERIFY_CHECK = 0,
    MSY_VERIFY_REPAIR = 1 /* Rewrite the state and digests to match the log. Needs a write
                             transaction. */
};

/* Progress is reported in thousandths. The log check covers the range from 0 to this value, and the
 * state check covers the rest. */
enum { MSY_VERIFY_LOG_PERMILLE = 300 };

/* A progress callback and its state. */
struct msy_verify_watch {
    meshsync_progress_fn callback; /* May be NULL. */
    void *user;
    uint32_t permille; /* Last value reported. */
};

/* Reports the progress of one phase. The fraction done / all is scaled to the range `from` to `to`,
 * in thousandths of the whole job. Returns E_CANCELLED if the callback cancels the job. */
meshsync_status msy_verify_progress(struct msy_verify_watch *watch, uint32_t from, uint32_t to,
                                    uint64_t done, uint64_t all);

/* Parameters of msy_verify_state(). All pointers are borrowed. */
struct msy_verify_job {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    enum msy_verify_mode mode;
    const struct msy_log_index *log_index; /* Index of the log by space; may be NULL. */
    struct msy_verify_watch *watch;
    uint32_t pass_ops; /* Ops per pass; 0 selects the default. Tests use fewer. */
    meshsync_verify_report *report;
};

/* Replays the log and compares the result with the store. report->ops must be set, because it
 * tells whether the log fits in a pass. Updates report->leaves and report->damaged_leaves. Digests
 * that differ are counted in report->damaged_indexes. */
meshsync_status msy_verify_state(const struct msy_verify_job *job);

/* An incremental replay of the log, for repairing the state while writes continue. Each pass
 * replays one range of keys into an in-memory store. The digests (LtHash sums of the live values)
 * accumulate over all passes. `txn` is always a transaction on the real store, and *work receives
 * the cost of a call, in replayed ops. No record may be rewritten during the replay. */
struct msy_replay; /* Opaque. */
meshsync_status msy_replay_open(struct msy_alloc *alloc, uint32_t space, uint32_t pass_ops,
                                struct msy_replay **replay);
/* Accepts NULL. */
void msy_replay_close(struct msy_replay *replay);
/* Takes the next record of a scan of the space's log. The scan before the first pass chooses the
 * ranges, and a later one lists the ops of the coming passes. After msy_replay_counted(), the
 * record is also replayed, so msy_replay_listed() must have reached the end of its list. */
meshsync_status msy_replay_record(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t lsn, const struct msy_record *record, uint32_t *work);
/* Begins the next pass, or returns E_END. Sets *scans if it first needs a new scan of the log. */
meshsync_status msy_replay_next_pass(struct msy_replay *replay, struct msy_store_txn *txn,
                                     bool *scans);
/* Replays the next listed change of this pass. Returns E_END if none is left up to `until`. */
meshsync_status msy_replay_listed(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t until, uint32_t *work);
/* Returns the key at which the range of this pass starts. It is empty for the first pass. */
meshsync_bytes msy_replay_first_key(const struct msy_replay *replay);
/* Returns true if a stored leaf may be missing from the replayed state only because it is new. */
bool msy_replay_omitted(struct msy_replay *replay, meshsync_bytes key, meshsync_bytes stored);
/* Returns the transaction on the in-memory store that holds the replayed state. It is valid until
 * the next pass begins. */
struct msy_store_txn *msy_replay_model(const struct msy_replay *replay);
/* Returns true if the state key belongs to the current pass. */
bool msy_replay_has(const struct msy_replay *replay, meshsync_bytes key);
/* Adds the live values of one replayed path to the digest of its collection. */
meshsync_status msy_replay_count(struct msy_replay *replay, struct msy_store_txn *txn,
                                 meshsync_bytes key, meshsync_bytes value);
/* Freezes the computed digests, so that records replayed later in this pass do not change them. */
void msy_replay_counted(struct msy_replay *replay);
/* Gets the computed digest of the collection at `index`. Returns false if `index` is out of
 * range. */
bool msy_replay_digest(const struct msy_replay *replay, uint32_t index, uint32_t *collection,
                       uint64_t *entries, struct msy_lthash *sum);

#endif
