/* SPDX-License-Identifier: Apache-2.0 */
/* Turns rates into forecasts, and measures the rate at which a backlog decreases. */
#include <math.h>

#include "outlook/outlook.h"

#define FORECAST_CENTURY_MS (36525.0 * 24 * 3600 * 1000)
#define FORECAST_LN_2 0.6931471805599453
/* log2(3/4): each second has a weight of 1/4. */
#define DRAIN_DECAY_PER_S (-0.4150374992788438)
/* Below this rate a backlog counts as stalled. The average itself only approaches zero. */
#define DRAIN_STALLED_PER_S 0.001
/* Changes are acknowledged in batches, so closer observations would measure only noise. */
enum { DRAIN_STEP_MS = 500 };

double msy_exp2(double exponent)
{
    if (exponent < -64) {
        return 0;
    }
    /* The Taylor series of the 256th root converges within a few terms. */
    const double x = exponent * FORECAST_LN_2 / 256;
    double result = 1;
    for (int term = 10; term > 0; term--) {
        result = 1 + result * x / term;
    }
    for (int i = 0; i < 8; i++) {
        result *= result;
    }
    return result;
}

uint64_t msy_forecast_ms(uint64_t amount, double per_minute)
{
    if (amount == 0) {
        return 0;
    }
    if (amount == MESHSYNC_OUTLOOK_UNKNOWN || isnan(per_minute)) {
        return MESHSYNC_OUTLOOK_UNKNOWN;
    }
    const double ms = per_minute > 0 ? (double)amount / per_minute * 60000 : FORECAST_CENTURY_MS;
    return ms < FORECAST_CENTURY_MS ? (uint64_t)ms : MESHSYNC_OUTLOOK_NEVER;
}

uint64_t msy_drain_observe(struct msy_drain *drain, uint64_t now_ms, uint64_t backlog)
{
    const uint64_t known = backlog != MESHSYNC_OUTLOOK_UNKNOWN ? backlog : 0;
    if (known == 0 || drain->backlog == 0) {
        *drain = (struct msy_drain){.at_ms = now_ms, .backlog = known};
    } else if (now_ms >= drain->at_ms + DRAIN_STEP_MS) {
        const double seconds = (double)(now_ms - drain->at_ms) / 1000;
        const double latest = ((double)drain->backlog - (double)known) / seconds;
        const double kept = drain->has_rate ? msy_exp2(DRAIN_DECAY_PER_S * seconds) : 0;
        *drain = (struct msy_drain){now_ms, known, kept * drain->per_s + (1 - kept) * latest, true};
    }
    const double per_s = drain->per_s >= DRAIN_STALLED_PER_S ? drain->per_s : 0;
    return msy_forecast_ms(backlog, drain->has_rate ? per_s * 60 : (double)NAN);
}
