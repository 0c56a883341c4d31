/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a failed request gets another attempt, and when. It reads no clock. */
#ifndef DRIVERS_S3_BACKOFF_H
#define DRIVERS_S3_BACKOFF_H

#include <stdbool.h>
#include <stdint.h>

struct s3_backoff {
    uint32_t failures;    /* So far, at least 1. */
    int64_t failing_ms;   /* Since the first of them. */
    uint32_t attempts;    /* The user's limit, which replaces all others, or 0. */
    uint32_t throttle_ms; /* That of the request if the server has throttled it, and else 0. */
    bool is_patient;
};

/* Returns the pause before the next attempt, which has a random part, or -1 to give up. */
int s3_backoff_ms(const struct s3_backoff *backoff);

#endif
