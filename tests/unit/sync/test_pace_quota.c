/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that changes are sent only during the configured hours and within the daily quota. Peers
 * must know meanwhile which changes they lack, and receive them once allowed. Also covers jumps of
 * the wall clock.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include <meshsync/node.h>

#include "base/entropy.h"
#include "peer/machine.h"
#include "sync/pace_daily_quota.h"
#include "unit/mesh/rig.h"

#define HOUR_MS ((uint64_t)3600 * 1000)
#define DAY_MS (24 * HOUR_MS)

enum { VALUES = 60, VALUE_BYTES = 20000, DAY_BYTES = 500000, QUIET_BYTES_PER_S = 40 };

static struct rig rig;

static void hours_open_and_close(void **state)
{
    struct msy_quota quota;
    (void)state;
    msy_quota_init(&quota, 0, 0);
    assert_int_equal(msy_quota_state(&quota, 5 * HOUR_MS), MESHSYNC_PAUSED_NOT);
    assert_int_equal(msy_quota_wait_ms(&quota, 5 * HOUR_MS), 0);
    msy_quota_init(&quota, 0, 1 << 23 | 1 << 0); /* From 23:00 until 1:00. */
    for (uint64_t hour = 0; hour < 72; hour++) {
        bool open = hour % 24 == 23 || hour % 24 == 0;
        for (uint64_t ms = 0; ms < HOUR_MS; ms += HOUR_MS / 4 - 1) {
            uint64_t at_ms = hour * HOUR_MS + ms;
            assert_int_equal(msy_quota_state(&quota, at_ms),
                             open ? MESHSYNC_PAUSED_NOT : MESHSYNC_PAUSED_HOUR);
        }
    }
    assert_int_equal(msy_quota_wait_ms(&quota, 23 * HOUR_MS - 1), 1);
    assert_int_equal(msy_quota_wait_ms(&quota, 12 * HOUR_MS), MSY_QUOTA_CHECK_MS);
}

static void a_day_has_its_bytes(void **state)
{
    struct msy_quota quota;
    (void)state;
    msy_quota_init(&quota, 1000, 0);
    msy_quota_spend(&quota, 999, 10 * DAY_MS);
    assert_int_equal(msy_quota_state(&quota, 10 * DAY_MS), MESHSYNC_PAUSED_NOT);
    msy_quota_spend(&quota, 5000, 10 * DAY_MS + 1);
    assert_int_equal(msy_quota_state(&quota, 11 * DAY_MS - 1), MESHSYNC_PAUSED_DAY);
    assert_int_equal(msy_quota_wait_ms(&quota, 11 * DAY_MS - 1), 1);
    assert_int_equal(msy_quota_state(&quota, 11 * DAY_MS), MESHSYNC_PAUSED_NOT);
    /* The clock is set back: the day was spent, and stays so. */
    assert_int_equal(msy_quota_state(&quota, 9 * DAY_MS), MESHSYNC_PAUSED_DAY);
    /* What was packed to less counts as less. */
    msy_quota_refund(&quota, 5500);
    assert_int_equal(msy_quota_state(&quota, 10 * DAY_MS), MESHSYNC_PAUSED_NOT);
    msy_quota_refund(&quota, UINT64_MAX);
    assert_int_equal(quota.spent_bytes, 0);
    msy_quota_spend(&quota, 1000, 12 * DAY_MS);
    assert_int_equal(msy_quota_state(&quota, 12 * DAY_MS), MESHSYNC_PAUSED_DAY);
    /* Debt of one day is not taken from the next. */
    msy_quota_spend(&quota, 1, 13 * DAY_MS);
    assert_int_equal(quota.spent_bytes, 1);
    /* The clock had been far ahead: nothing waits until that day. */
    msy_quota_spend(&quota, 1, 5000 * DAY_MS);
    msy_quota_spend(&quota, 2000, 13 * DAY_MS);
    assert_int_equal(msy_quota_state(&quota, 14 * DAY_MS), MESHSYNC_PAUSED_NOT);
}

static struct msy_mesh_stats stats_of(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[node].mesh, &stats);
    return stats;
}

/* Node 0 has much, is held back so, and node 1 comes to it. */
static void much(uint64_t day_bytes, uint64_t hours)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    rig.nodes[0].day_bytes = day_bytes;
    rig.nodes[0].hours = hours;
    rig.nodes[0].lacks = MSY_FEATURE_PACKED;
    rig_restart(&rig, 0);
    for (uint32_t i = 0; i < VALUES; i++) {
        rig_put_large(&rig, 0, "k", VALUE_BYTES);
    }
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
}

/* The rig begins at 22:13:20. */
static void nothing_goes_outside_of_the_hours(void **state)
{
    const uint64_t opens_ms = HOUR_MS - (13 * 60 + 20) * 1000;
    (void)state;
    much(0, 1 << 23);
    rig_run(&rig, opens_ms - 1000 - rig.now_ms);
    assert_int_equal(stats_of(0).paused, MESHSYNC_PAUSED_HOUR);
    assert_int_equal(stats_of(0).day_bytes_out, 0);
    /* Signs of life, what it holds, and what lets the newcomer in. */
    (void)printf("%llu bytes in %llu s\n", (unsigned long long)stats_of(0).bytes_out,
                 (unsigned long long)rig.now_ms / 1000);
    assert_true(stats_of(0).bytes_out < rig.now_ms / 1000 * QUIET_BYTES_PER_S);
    assert_false(rig_same(&rig, 0, 1));
    assert_true(rig_settle(&rig, HOUR_MS / 2));
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(stats_of(0).paused, MESHSYNC_PAUSED_NOT);
    assert_in_range(rig.now_ms, opens_ms, opens_ms + MSY_QUOTA_CHECK_MS + 10000);
    /* What is new goes at once while it may; afterwards it is noted only. */
    rig_put(&rig, 0, "a", "in time");
    assert_true(rig_settle(&rig, 5000));
    rig_run(&rig, HOUR_MS);
    rig_put(&rig, 0, "b", "too late");
    rig_run(&rig, HOUR_MS);
    assert_false(rig_same(&rig, 0, 1));
    /* The other way nothing was held back. */
    rig_put(&rig, 1, "c", "from the other");
    rig_run(&rig, 5000);
    assert_int_equal(rig_changes(&rig, 0), rig_changes(&rig, 1) + 1);
    (void)printf("%llu waits\n", (unsigned long long)stats_of(0).rate_waits);
    rig_close(&rig);
}

static void no_more_goes_than_a_day_has(void **state)
{
    const uint64_t midnight_ms = 2 * HOUR_MS - (13 * 60 + 20) * 1000;
    (void)state;
    much(DAY_BYTES, 0);
    rig_run(&rig, midnight_ms - 1000 - rig.now_ms);
    assert_int_equal(stats_of(0).paused, MESHSYNC_PAUSED_DAY);
    assert_in_range(stats_of(0).day_bytes_out, DAY_BYTES, DAY_BYTES + VALUE_BYTES + 1000);
    assert_in_range(stats_of(0).bytes_out, DAY_BYTES,
                    DAY_BYTES + VALUE_BYTES + rig.now_ms / 1000 * QUIET_BYTES_PER_S);
    rig_run(&rig, DAY_MS);
    assert_int_equal(stats_of(0).paused, MESHSYNC_PAUSED_DAY);
    assert_false(rig_same(&rig, 0, 1));
    assert_true(rig_settle(&rig, HOUR_MS)); /* On the third day. */
    assert_true(rig_same(&rig, 0, 1));
    assert_true(stats_of(0).changes_out <= rig_changes(&rig, 0) + 2); /* None twice. */
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hours_open_and_close),
        cmocka_unit_test(a_day_has_its_bytes),
        cmocka_unit_test(nothing_goes_outside_of_the_hours),
        cmocka_unit_test(no_more_goes_than_a_day_has),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
