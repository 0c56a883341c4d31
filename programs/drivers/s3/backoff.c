/* SPDX-License-Identifier: Apache-2.0 */
/* Computes exponential backoff with jitter. */
#include "drivers/s3/backoff.h"

#include <sodium.h>

enum { PAUSE_MS_MIN = 100, PAUSE_MS_MAX = 10 * 1000 };

/* Their pauses total up to 3 s and 2 min. The time also ends a series of slow failures. */
static const struct patience {
    uint32_t attempts;
    int64_t ms;
} brief = {6, 5 * 1000}, patient = {18, 5 * 60 * 1000};

int s3_backoff_ms(const struct s3_backoff *backoff)
{
    const struct patience *patience = backoff->is_patient ? &patient : &brief;
    uint32_t ms = PAUSE_MS_MIN;
    for (uint32_t i = 1; i < backoff->failures; i++) {
        ms = ms < PAUSE_MS_MAX / 2 ? 2 * ms : PAUSE_MS_MAX;
    }
    ms -= randombytes_uniform(ms / 2);
    const bool again = backoff->attempts != 0 ? backoff->failures < backoff->attempts
                                              : (backoff->failures < patience->attempts &&
                                                 backoff->failing_ms < patience->ms) ||
                                                    backoff->failing_ms + ms < backoff->throttle_ms;
    return again ? (int)ms : -1;
}
