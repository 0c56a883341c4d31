/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a metered node starts a sync round: once its changes have together waited as long
 * as they would in a fixed interval of an average day. A token bucket bounds the rounds. */
#include "outlook/outlook.h"

static double timing_per_s(const struct msy_samples *samples, meshsync_series series,
                           uint64_t unix_ms)
{
    const double mean = msy_samples_mean(samples, series, unix_ms, MSY_SAMPLES_DAY);
    return mean > 0 ? mean / 60 : 0;
}

bool msy_timing_advance(struct msy_timing *timing, const struct msy_samples *samples,
                        const struct msy_timing_input *input)
{
    const uint64_t capacity = input->per_day * MSY_TOKEN / 2;
    const uint64_t credit = timing->credit + input->elapsed_ms * input->per_day;
    timing->credit = credit < capacity ? credit : capacity;
    timing->since_ms += input->elapsed_ms;
    timing->waited = input->backlog > 0 ? timing->waited + (double)input->backlog *
                                                               (double)input->elapsed_ms / 1000
                                        : 0;
    if (timing->credit < MSY_TOKEN || (input->backlog == 0 && !input->uncounted)) {
        return false;
    }
    const double incoming = timing_per_s(samples, MESHSYNC_SERIES_CHANGES_IN, input->unix_ms);
    const double rate =
        incoming + timing_per_s(samples, MESHSYNC_SERIES_CHANGES_LOCAL, input->unix_ms);
    const double interval_s = 86400 / (double)input->per_day;
    const double since_s = (double)timing->since_ms / 1000;
    if (input->backlog == 0 && rate <= 0) {
        return since_s >= interval_s; /* Only polling, so do not spend saved tokens at once. */
    }
    /* Assume that uncounted changes arrive at the usual rate. The lower bound makes a round due
     * within four intervals. */
    const double assumed = !input->uncounted ? 0 : incoming > rate / 4 ? incoming : rate / 4;
    const double scarcity = msy_exp2(2 - 4 * (double)timing->credit / (double)capacity);
    return timing->credit == capacity || timing->waited + assumed * since_s * since_s / 2 >=
                                             rate * interval_s * interval_s / 2 * scarcity;
}

void msy_timing_spend(struct msy_timing *timing)
{
    *timing = (struct msy_timing){.credit = timing->credit - MSY_TOKEN};
}
