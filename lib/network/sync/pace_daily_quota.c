/* SPDX-License-Identifier: Apache-2.0 */
/* Enforces the daily byte quota and the hours in which changes may be sent. */
#include "sync/pace_daily_quota.h"

#include <stdbool.h>

#include "peer/peer.h"

enum { QUOTA_HOUR_MS = 3600 * 1000, QUOTA_DAY_HOURS = 24, QUOTA_HOURS_ALL = 0xffffff };

static uint64_t quota_hour(uint64_t unix_ms)
{
    return unix_ms / QUOTA_HOUR_MS;
}

static uint64_t quota_day(uint64_t unix_ms)
{
    return quota_hour(unix_ms) / QUOTA_DAY_HOURS;
}

void msy_quota_init(struct msy_quota *quota, uint64_t bytes_per_day, uint64_t hours)
{
    quota->bytes_per_day = bytes_per_day;
    quota->hours = hours & QUOTA_HOURS_ALL;
    quota->day = 0;
    quota->spent_bytes = 0;
}

meshsync_paused msy_quota_state(const struct msy_quota *quota, uint64_t unix_ms)
{
    uint64_t hour = quota_hour(unix_ms) % QUOTA_DAY_HOURS;
    if (quota->hours != 0 && (quota->hours >> hour & 1) == 0) {
        return MESHSYNC_PAUSED_HOUR;
    }
    bool spent = quota->bytes_per_day > 0 && quota->spent_bytes >= quota->bytes_per_day;
    return spent && quota_day(unix_ms) <= quota->day ? MESHSYNC_PAUSED_DAY : MESHSYNC_PAUSED_NOT;
}

void msy_quota_spend(struct msy_quota *quota, uint64_t bytes, uint64_t unix_ms)
{
    uint64_t day = quota_day(unix_ms);
    if (day > quota->day) {
        quota->spent_bytes = 0;
    }
    quota->day = day;
    quota->spent_bytes += bytes;
}

void msy_quota_refund(struct msy_quota *quota, uint64_t bytes)
{
    quota->spent_bytes -= bytes < quota->spent_bytes ? bytes : quota->spent_bytes;
}

uint64_t msy_quota_wait_ms(const struct msy_quota *quota, uint64_t unix_ms)
{
    if (msy_quota_state(quota, unix_ms) == MESHSYNC_PAUSED_NOT) {
        return 0;
    }
    uint64_t left_ms =
        QUOTA_HOUR_MS - unix_ms % QUOTA_HOUR_MS; /* A pause can end only on the hour. */
    return left_ms < MSY_QUOTA_CHECK_MS ? left_ms : MSY_QUOTA_CHECK_MS;
}
