/* SPDX-License-Identifier: Apache-2.0 */
/* The calls on a bucket share one wait for a server that throttles. A command makes further calls
 * after a failed one, and would otherwise wait as long again for each. */
#ifndef MSY_BUCKET_PATIENCE_H
#define MSY_BUCKET_PATIENCE_H

#include "bucket/bucket.h"

/* The span of the latest calls, if they all failed while throttled. Initialize with zeros. */
struct bucket_patience {
    uint64_t since_ms, until_ms;
};

/* After a long silence, nothing says that the server has throttled all the time. */
static inline bool bucket_patience_is_in_use(const struct bucket_patience *patience,
                                             uint64_t now_ms)
{
    return patience->until_ms != 0 && now_ms < patience->until_ms + BUCKET_THROTTLE_MS;
}

static inline uint32_t bucket_patience_left_ms(const struct bucket_patience *patience,
                                               uint64_t now_ms)
{
    const uint64_t spent_ms =
        bucket_patience_is_in_use(patience, now_ms) ? now_ms - patience->since_ms : 0;
    return spent_ms < BUCKET_THROTTLE_MS ? (uint32_t)(BUCKET_THROTTLE_MS - spent_ms) : 0;
}

static inline void bucket_patience_note(struct bucket_patience *patience, uint64_t began_ms,
                                        uint64_t now_ms, bool was_turned_away)
{
    if (!bucket_patience_is_in_use(patience, began_ms)) {
        patience->since_ms = began_ms;
    }
    patience->until_ms = was_turned_away ? now_ms : 0;
}

#endif
