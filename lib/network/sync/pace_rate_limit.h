/* SPDX-License-Identifier: Apache-2.0 */
/* A token bucket for rate limiting. Its level may become negative, so that a change larger than the
 * burst size can be sent in one piece. Later sends then wait until the level has recovered. The
 * caller passes the time, which must not go backwards. */
#ifndef MSY_SYNC_PACE_RATE_LIMIT_H
#define MSY_SYNC_PACE_RATE_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

/* Maximum rate (bytes per second) and maximum burst size. The limit prevents 64-bit overflow when
 * either is multiplied by a duration. */
#define MSY_RATE_BYTES_MAX ((uint64_t)1 << 40)

/* Extra delay for a rate-limited sender, so that several changes can share a message. */
#define MSY_RATE_BATCH_MS 20u

/* Traffic classes of the token bucket. BULK traffic may be sent only while the bucket has tokens.
 * LIVE traffic may overdraw the bucket by one burst size, and URGENT traffic by two. */
enum msy_rate_class { MSY_RATE_LIVE = 0, MSY_RATE_BULK = 1, MSY_RATE_URGENT = 2 };

struct msy_rate {
    uint64_t bytes_per_s;  /* 0 disables the limit and the accounting. */
    uint64_t burst_bytes;  /* At least 1 if there is a limit. */
    int64_t level_mbytes;  /* In thousandths of a byte, so that each ms adds a whole number. */
    uint64_t filled_at_ms; /* When level_mbytes was last refilled. */
};

/* Initializes a full token bucket. If burst_bytes is 0, the burst size is one second of traffic.
 * The rate and the burst size are capped at MSY_RATE_BYTES_MAX. */
void msy_rate_init(struct msy_rate *rate, uint64_t bytes_per_s, uint64_t burst_bytes,
                   uint64_t now_ms);
bool msy_rate_may(struct msy_rate *rate, enum msy_rate_class rate_class, uint64_t now_ms);
void msy_rate_spend(struct msy_rate *rate, uint64_t bytes);
/* Refunds bytes that were counted but not sent. */
void msy_rate_refund(struct msy_rate *rate, uint64_t bytes);
/* Returns the earliest time at which BULK traffic is allowed, assuming that nothing else is sent
 * first. The result is at least now_ms. */
uint64_t msy_rate_at_ms(const struct msy_rate *rate, uint64_t now_ms);

#endif
