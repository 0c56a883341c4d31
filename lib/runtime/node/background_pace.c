/* SPDX-License-Identifier: Apache-2.0 */
/* Paces background work, so that it yields to commits and still finishes under constant load. */
#include "node/background_pace.h"

#include "system/clock.h"

/* A commit waits at most this long for a step, plus the time to store the step's writes. */
enum { PACE_STEP_US = 2000 };
/* While commits arrive, a step is followed by a pause that is PACE_PAUSE_TIMES as long. The factor
 * halves every PACE_HALVE_US, because a job that must catch up with the commits would otherwise
 * never end. */
enum { PACE_PAUSE_TIMES = 8, PACE_HALVE_US = 2000000, PACE_PAUSE_US_MAX = 100000 };
/* A failed step, usually on a full disk, is retried after a delay that doubles in this range. */
enum { PACE_RETRY_US_MIN = 1000000, PACE_RETRY_US_MAX = 64000000 };

static bool pace_enough(struct msy_replica_limiter *limiter)
{
    const struct msy_background_pace *pace = (const struct msy_background_pace *)limiter;
    return msy_clock_mono_us() - pace->step_us >= PACE_STEP_US;
}

void msy_background_pace_begin(struct msy_background_pace *pace)
{
    pace->limiter.enough = pace_enough;
    pace->step_us = msy_clock_mono_us();
    pace->since_us = pace->since_us != 0 ? pace->since_us : pace->step_us;
}

void msy_background_pace_end(struct msy_background_pace *pace, meshsync_status status,
                             uint64_t activity)
{
    const uint64_t now_us = msy_clock_mono_us();
    const uint64_t halvings = (now_us - pace->since_us) / PACE_HALVE_US;
    uint64_t pause_us = 0;
    if (status != MESHSYNC_OK) {
        pause_us = pace->retry_us == 0 ? PACE_RETRY_US_MIN : 2 * pace->retry_us;
        pause_us = pause_us < PACE_RETRY_US_MAX ? pause_us : PACE_RETRY_US_MAX;
        pace->retry_us = pause_us;
    } else if (activity != pace->activity && halvings < 32) {
        pause_us = ((now_us - pace->step_us) * PACE_PAUSE_TIMES) >> halvings;
        pause_us = pause_us < PACE_PAUSE_US_MAX ? pause_us : PACE_PAUSE_US_MAX;
    }
    pace->activity = activity;
    pace->failed = status;
    pace->next_us = now_us + pause_us;
}

void msy_background_pace_idle(struct msy_background_pace *pace)
{
    pace->since_us = 0;
    pace->retry_us = 0;
    pace->failed = MESHSYNC_OK;
}
