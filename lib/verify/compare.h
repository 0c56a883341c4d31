/* SPDX-License-Identifier: Apache-2.0 */
/* The replay of the log against the stored state and digests. */
#ifndef MSY_VERIFY_COMPARE_H
#define MSY_VERIFY_COMPARE_H

#include <meshsync/space.h>

#include "clock/vector.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "verify/log_index.h"
#include "wire/change.h"

enum msy_verify_mode {
    MSY_VERIFY_LOOK = 0,
    MSY_VERIFY_MEND = 1 /* txn is one for writing: leaves and digests become what the log says. */
};

/* So many parts of a thousand are for the log, the rest for the state. */
enum { MSY_VERIFY_LOG_PERMILLE = 300 };

/* Whom to tell how far it is. */
struct msy_verify_watch {
    meshsync_progress_fn tell; /* NULL: nobody. */
    void *user;
    uint32_t permille; /* Told last. */
};

/* done of all, between two parts of a thousand of the whole. E_CANCELLED: it is to end. */
meshsync_status msy_verify_tell(struct msy_verify_watch *watch, uint32_t from, uint32_t to,
                                uint64_t done, uint64_t all);

/* All lent. */
struct msy_verify_job {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    enum msy_verify_mode mode;
    const struct msy_trail *trail; /* NULL: unknown. */
    struct msy_verify_watch *watch;
    uint32_t pass_ops; /* Ops in one pass; 0: as many as usual. Tests take less. */
    meshsync_verify_report *report;
};

/* report->ops tells how many passes there must be; adds leaves, damaged_leaves and the digests that
 * differ. */
meshsync_status msy_verify_state(const struct msy_verify_job *job);

/*
 * The same replay in steps, for who mends a state while writes go on: passes over the paths of one
 * residue each, whose leaves as the log makes them are in the model (table STATE) and whose live
 * dots are summed up over all passes.
 */
struct msy_replay; /* Opaque. */
meshsync_status msy_replay_open(struct msy_alloc *alloc, uint32_t space, uint32_t passes,
                                struct msy_replay **replay);
/* NULL allowed. */
void msy_replay_close(struct msy_replay *replay);
/* Begins a pass with an empty model. */
meshsync_status msy_replay_pass(struct msy_replay *replay, uint32_t pass);
/* The next record of the space; how many ops it has. txn is that of the store, here and below. */
meshsync_status msy_replay_record(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t lsn, const struct msy_record *record, uint32_t *ops);
/* Lent until the next pass. */
struct msy_store_txn *msy_replay_model(const struct msy_replay *replay);
/* Does this pass have the leaf? */
bool msy_replay_has(const struct msy_replay *replay, meshsync_bytes key);
/* Adds the live dots of a leaf of the model to the sums. */
meshsync_status msy_replay_count(struct msy_replay *replay, struct msy_store_txn *txn,
                                 meshsync_bytes key, meshsync_bytes value);
/* Records that follow in this pass change the sums no more. */
void msy_replay_counted(struct msy_replay *replay);
/* The sums of the index-th collection; false past the last. */
bool msy_replay_digest(const struct msy_replay *replay, uint32_t index, uint32_t *collection,
                       uint64_t *entries, struct msy_lthash *sum);

#endif
