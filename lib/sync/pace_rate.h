/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Token buckets: how many bytes of changes may go in a time. A bucket may go into debt, so that a
 * change larger than a burst goes in one piece; the debt is paid before anything else goes. There
 * is no clock here: time is an argument, and may not go back.
 */
#ifndef MSY_SYNC_PACE_RATE_H
#define MSY_SYNC_PACE_RATE_H

#include <stdbool.h>
#include <stdint.h>

/* Bulk changes need a level above zero. Live ones may go one burst below it, urgent ones two. */
enum msy_rate_class { MSY_RATE_LIVE = 0, MSY_RATE_BULK = 1, MSY_RATE_URGENT = 2 };

struct msy_rate {
    uint64_t bytes_per_s;  /* 0: no limit, and nothing is counted. */
    uint64_t burst_bytes;  /* At least 1 if there is a limit. */
    int64_t level_mbytes;  /* Thousandths of a byte, so that a millisecond's share is whole. */
    uint64_t filled_at_ms; /* The time up to which level_mbytes is counted. */
};

/* burst_bytes 0: the bytes of one second. The bucket begins full. Both limits are at most
 * MSY_RATE_BYTES_MAX. */
void msy_rate_init(struct msy_rate *rate, uint64_t bytes_per_s, uint64_t burst_bytes,
                   uint64_t now_ms);
bool msy_rate_may(struct msy_rate *rate, enum msy_rate_class rate_class, uint64_t now_ms);
void msy_rate_spend(struct msy_rate *rate, uint64_t bytes);
/* Takes back bytes that were counted and then not sent. */
void msy_rate_give_back(struct msy_rate *rate, uint64_t bytes);
/* When bulk may go again if nothing else goes: now_ms at the earliest. */
uint64_t msy_rate_at_ms(const struct msy_rate *rate, uint64_t now_ms);

#endif
