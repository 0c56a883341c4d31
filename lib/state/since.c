/* SPDX-License-Identifier: Apache-2.0 */
#include "state/since.h"

#include "base/error.h"
#include "log/log.h"

enum { SINCE_HLC_COUNTER_BITS = 16 };
enum { SINCE_DAY_S = 24 * 60 * 60, SINCE_ERA_DAYS = 146097 /* 400 years. */ };

struct since_day {
    int year, month, day;
};

/* Days from 1970-01-01 on, as today's calendar has them. Its year begins in March here, so that the
 * day of leap years comes last. */
static struct since_day since_day(uint64_t days)
{
    const int from_march = (int)((days + 719468) % SINCE_ERA_DAYS);
    const int years = (int)((days + 719468) / SINCE_ERA_DAYS) * 400;
    const int year =
        (from_march - from_march / 1460 + from_march / 36524 - from_march / 146096) / 365;
    const int in_year = from_march - (365 * year + year / 4 - year / 100);
    const int month = (5 * in_year + 2) / 153;
    return (struct since_day){.year = years + year + (month >= 10 ? 1 : 0),
                              .month = month < 10 ? month + 3 : month - 9,
                              .day = in_year - (153 * month + 2) / 5 + 1};
}

meshsync_status msy_since_check(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                uint64_t lsn, meshsync_error *error)
{
    struct msy_floor floor;
    meshsync_status status = msy_floors_read(txn, space, collection, &floor);
    if (status == MESHSYNC_OK && lsn >= floor.past) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the log cannot be read");
    }
    const uint64_t seconds =
        (floor.hlc >> SINCE_HLC_COUNTER_BITS) / 1000 + 1; /* Surely not before. */
    const struct since_day day = since_day(seconds / SINCE_DAY_S);
    const int clock = (int)(seconds % SINCE_DAY_S);
    return msy_fail(error, MESHSYNC_E_FORGOTTEN,
                    "this node keeps the history only from %04d-%02d-%02dT%02d:%02d:%02dZ on, and "
                    "this needs more: choose a later time, or do it at a node that keeps more",
                    day.year, day.month, day.day, clock / 3600, clock / 60 % 60, clock % 60);
}

meshsync_status msy_since_check_cut(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    const struct msy_cut *cut, meshsync_error *error)
{
    meshsync_status status = msy_cut_kept(cut, txn, space, collection);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_since_check(txn, space, collection, 0, error); /* For its words. */
    }
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}
