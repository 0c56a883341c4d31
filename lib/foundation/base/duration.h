/* SPDX-License-Identifier: Apache-2.0 */
/* Parses durations from text, for every interface. */
#ifndef MSY_BASE_DURATION_H
#define MSY_BASE_DURATION_H

#include <meshsync/status.h>

struct msy_duration {
    uint64_t ms;         /* Each part is rounded down. */
    uint64_t dropped_ns; /* The total that this rounding removed. */
};

/* Implements meshsync_duration_parse(). text and sum must not be NULL. */
meshsync_status msy_duration_parse(const char *text, uint64_t default_unit_ms,
                                   struct msy_duration *sum, meshsync_error *error);

#endif
