/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Trims changes in the log, which means removing ops or values from them (wire/change_trim.h).
 * Compaction drops superseded ops (replica/compact.h), and erasure redacts values
 * (replica/erasure.h). This file also does the bookkeeping for trimmed changes received from peers.
 */
#ifndef MSY_REPLICA_COMPACT_TRIM_H
#define MSY_REPLICA_COMPACT_TRIM_H

#include "replica/machine.h"

/* An op that is passed to the `choose` callback. Control ops and dropped ops are never passed. */
struct msy_trim_op {
    void *user;
    const struct msy_change *change;
    const uint8_t *hash; /* Hash of the change. */
    uint64_t lsn;
    const struct msy_op *op;
    uint32_t index;
    bool dead; /* True if the op is marked as superseded. */
};

struct msy_trim_job; /* Opaque. */
void msy_trim_job_free(struct msy_trim_job *job);

struct msy_trim {
    uint64_t lsn;
    /* Callback that decides whether an op is kept, redacted or dropped. It must not write to the
     * store or use replica->change. */
    meshsync_status (*choose)(const struct msy_trim_op *op, enum msy_op_form *form);
    void *user;
    bool only_smaller; /* If true, rewrite the record only if it shrinks by at least an eighth. */
    /* If not NULL, a large change is trimmed in slices, one per call. The progress is kept here,
     * and is NULL again once the trim has ended. */
    struct msy_trim_job **job;
    /* Results: */
    uint32_t ops;  /* Number of ops trimmed. */
    uint32_t work; /* Work done, in units of one op hashed and written. */
    bool pause;    /* True if the next slice is long, and should start a step. */
};

/* Trims the change at trim->lsn, which must not be a stub. Returns E_BUSY if the store has no space
 * for the new record. Nothing has been written if the result is E_BUSY or E_STORE_CORRUPT. */
meshsync_status msy_trim(struct msy_replica *replica, struct msy_space_state *space,
                         struct msy_trim *trim);
/* Updates the payload offsets in the leaves that refer to the log record at `lsn`. Leaves refer to
 * large values by their offset in the record. Call after replacing the record with replica->change,
 * a differently trimmed copy of the same change. */
meshsync_status msy_trim_move(struct msy_replica *replica, uint32_t space, uint64_t lsn);
/* Marks the removed ops of replica->change as superseded. Call after storing a peer's trimmed
 * change at `lsn`. Pass true for `unreconciled` if this node does not know which earlier ops the
 * dropped ops had overwritten. */
meshsync_status msy_trim_received(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  bool unreconciled);

/* Returns E_PROTOCOL if the space must keep all changes in full. Sets *known to false if this node
 * does not have the space's genesis record yet, and so cannot tell. */
meshsync_status msy_trim_allowed(struct msy_replica *replica, const struct msy_space_state *space,
                                 bool *known);
/* Raises the compaction watermark to the end of the log, which makes all earlier versions of the
 * space unreadable. Call after accepting changes with missing ops. The effect of those ops on
 * earlier versions is unknown, and reconciling with a peer corrects only the current values. */
meshsync_status msy_trim_raise(struct msy_replica *replica, uint32_t space);

#endif
