/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Throttles long-running operations, such as compaction or deleting a space, by splitting them into
 * short steps on the writer thread.
 *
 * Other commits must wait while a step runs. Each step has a fixed overhead, mostly the time to
 * commit it. The time for processing rows is limited to half of this overhead. While other commits
 * are arriving, each step is followed by a pause that is many times as long as the step. If commits
 * are frequent, the pause is long enough that fewer than 1% of them wait for a step. When there
 * have been no commits for a while, steps get longer to amortize the overhead.
 *
 * Compaction must be faster than the writes, or the store keeps growing. A pause therefore ends
 * early once other writers have added half as many ops as the last step processed. The next step is
 * then longer. Not all work can be counted in ops, so compaction also compares the bytes written
 * since it began with the size of the store: see msy_throttle_hurry_us().
 */
#ifndef MSY_NODE_MAINTENANCE_THROTTLE_H
#define MSY_NODE_MAINTENANCE_THROTTLE_H

#include "node/common.h"

struct msy_throttle {
    struct msy_replica_limiter brake; /* Tells the replica state machine when to end a step. Must be
                                         the first member. */
    meshsync_node *node;              /* Borrowed. */
    uint64_t rows_us;                 /* How long the next step may process rows. */
    uint64_t from_us;                 /* When the step began to process rows, or 0 if it has not
                                         yet. */
    uint64_t start_us;                /* When the step was submitted. */
    uint64_t changes;                 /* The writer's total count of committed changes at the end of
                                         the last step. */
    uint64_t idle_since_us;           /* When `changes` last increased. */
    uint64_t
        store_bytes; /* The size of the store at the start, or 0 if the work need not keep up. */
    uint64_t changes_bytes; /* The writer's total at the start. */
};

/* Measurements of the current pause and of the step before it. */
struct msy_pause {
    uint64_t step_us;
    uint64_t step_ops; /* Number of ops that the step processed. Pass 0 if the maintenance operation
                          does not have to keep pace with other writes. */
    uint64_t us;
    uint64_t changes, ops; /* Numbers of changes and ops that other writers committed during the
                              pause. */
};

enum msy_pause_state { MSY_PAUSE_CONTINUE, MSY_PAUSE_OVER, MSY_PAUSE_BEHIND };

enum msy_pause_state msy_pause_state(const struct msy_pause *rest);
/* Returns the least time for the rows of the next step, given that of the last one. */
uint64_t msy_pause_next_step_us(const struct msy_pause *rest, uint64_t rows_us);
/* Returns the time for the rows of a step that follows without a pause, or 0 if there is no hurry.
 * It exceeds the usual limit only once writers have added half the size of the store. It is then 1
 * to 8 times `others_us`, the time that the last step spent on waiting and committing. */
uint64_t msy_throttle_hurry_us(uint64_t store_bytes, uint64_t written_bytes, uint64_t others_us);

void msy_throttle_init(struct msy_throttle *steps, meshsync_node *node);
/* Declares that the store grows without bound unless the work keeps up with the writes. */
void msy_throttle_keep_up(struct msy_throttle *steps);
void msy_throttle_begin(struct msy_throttle *steps);
/* Plans the next step, and pauses if other writers are committing. For the meaning of `ops`, see
 * msy_pause.step_ops. */
void msy_throttle_end(struct msy_throttle *steps, uint64_t ops);

#endif
