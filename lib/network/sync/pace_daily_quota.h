/* SPDX-License-Identifier: Apache-2.0 */
/* Limits sending to certain hours and to a number of bytes per day, both in UTC. The caller passes
 * the time, which may jump. A backward jump does not renew the quota. A forward jump past midnight
 * starts a new day. */
#ifndef MSY_SYNC_PACE_DAILY_QUOTA_H
#define MSY_SYNC_PACE_DAILY_QUOTA_H

#include <meshsync/node.h>

/* Maximum interval between checks while sending is paused by the allowed hours or the daily quota.
 * We check periodically because the wall clock may be changed. */
#define MSY_QUOTA_CHECK_MS 60000u

struct msy_quota {
    uint64_t bytes_per_day; /* 0 for no limit. */
    uint64_t hours;         /* Bit h allows the hour that starts at h:00; 0 allows all hours. */
    uint64_t day;           /* The day that spent_bytes refers to, in days since 1970. */
    uint64_t spent_bytes;
};

void msy_quota_init(struct msy_quota *quota, uint64_t bytes_per_day, uint64_t hours);
/* Returns why sending is paused, or MESHSYNC_PAUSED_NOT. */
meshsync_paused msy_quota_state(const struct msy_quota *quota, uint64_t unix_ms);
/* Counts sent bytes. The last send of a day may exceed the quota. */
void msy_quota_spend(struct msy_quota *quota, uint64_t bytes, uint64_t unix_ms);
/* Refunds bytes that were counted but not sent. */
void msy_quota_refund(struct msy_quota *quota, uint64_t bytes);
/* Returns how long to wait before checking again, at most MSY_QUOTA_CHECK_MS. Returns 0 if sending
 * is allowed now. */
uint64_t msy_quota_wait_ms(const struct msy_quota *quota, uint64_t unix_ms);

#endif
