/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits sending to some hours of the day, and to so many bytes in a day. Days and hours are in
 * UTC. There is no clock here: time is an argument, and may jump. A jump back gives no new bytes; a
 * jump past midnight begins a new day.
 */
#ifndef MSY_SYNC_PACE_QUOTA_H
#define MSY_SYNC_PACE_QUOTA_H

#include <meshsync/node.h>

struct msy_quota {
    uint64_t bytes_per_day; /* 0: no limit. */
    uint64_t hours;         /* Bit h: from h:00 on for an hour. 0: always. */
    uint64_t day;           /* Days since 1970: when spent_bytes were spent. */
    uint64_t spent_bytes;
};

void msy_quota_init(struct msy_quota *quota, uint64_t bytes_per_day, uint64_t hours);
/* Why nothing may be sent now, or MESHSYNC_PAUSED_NOT. */
meshsync_paused msy_quota_state(const struct msy_quota *quota, uint64_t unix_ms);
/* Counts sent bytes. The last piece may exceed the limit. */
void msy_quota_spend(struct msy_quota *quota, uint64_t bytes, uint64_t unix_ms);
/* Takes back bytes that were counted and then not sent. */
void msy_quota_give_back(struct msy_quota *quota, uint64_t bytes);
/* How long until sending may be allowed; 0: it is. At most MSY_QUOTA_LOOK_MS: then ask again. */
uint64_t msy_quota_wait_ms(const struct msy_quota *quota, uint64_t unix_ms);

#endif
