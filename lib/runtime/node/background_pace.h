/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how long a step of background work (replica/background.h) may last on the writer thread,
 * and when the next step starts. */
#ifndef MSY_NODE_BACKGROUND_PACE_H
#define MSY_NODE_BACKGROUND_PACE_H

#include "replica/replica.h"

/* Initialize with zeros. Times are monotonic. */
struct msy_background_pace {
    struct msy_replica_limiter limiter; /* Ends a step. Must be the first member. */
    uint64_t step_us;                   /* When the current step began. */
    uint64_t since_us;                  /* When the current run of steps began, or 0. */
    uint64_t next_us;                   /* Earliest start of the next step. */
    uint64_t retry_us;                  /* The last delay after a failed step, or 0. */
    uint64_t activity;                  /* See msy_background_pace_end(). */
    meshsync_status failed;             /* The result of the last step. */
};

void msy_background_pace_begin(struct msy_background_pace *pace);
/* Sets `next_us`. `activity` is a number that changes whenever the writer does other work. */
void msy_background_pace_end(struct msy_background_pace *pace, meshsync_status status,
                             uint64_t activity);
/* Notes that no work remains. */
void msy_background_pace_idle(struct msy_background_pace *pace);

#endif
