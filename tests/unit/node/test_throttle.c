/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests how long background work pauses between steps under several write patterns, on virtual
 * time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/maintenance_throttle.h"

/* Lets a writer commit so many ops every so often, until the rest ends. */
static struct msy_pause rest_beside(uint64_t step_us, uint64_t step_ops, uint64_t every_us,
                                    uint64_t ops)
{
    struct msy_pause rest = {.step_us = step_us, .step_ops = step_ops};
    while (msy_pause_state(&rest) == MSY_PAUSE_CONTINUE) {
        rest.us += 1000;
        rest.changes = rest.us / every_us;
        rest.ops = rest.changes * ops;
    }
    return rest;
}

static void test_few_close_commits_meet_a_step(void **state)
{
    (void)state;
    for (uint64_t every_us = 20; every_us <= 500; every_us += 20) {
        const struct msy_pause rest = rest_beside(500, 4000, every_us, 1);
        assert_in_range(rest.changes, 200, 500);
        assert_int_equal(msy_pause_state(&rest), MSY_PAUSE_OVER);
    }
}

static void test_a_slow_writer_holds_little_up(void **state)
{
    (void)state;
    assert_int_equal(rest_beside(500, 4000, 20000, 1).us, 6000);
    assert_int_equal(rest_beside(50000, 4000, 20000, 1).us, 100000);
}

static void test_forgetting_keeps_up(void **state)
{
    (void)state;
    for (uint64_t ops = 1; ops <= 1000; ops *= 10) {
        const struct msy_pause rest = rest_beside(5000, 200 * ops, 300 * ops, ops);
        assert_true(rest.ops < rest.step_ops);
    }
    const struct msy_pause rest = rest_beside(500, 8, 300, 1);
    assert_int_equal(msy_pause_state(&rest), MSY_PAUSE_BEHIND);
}

static void test_other_work_is_never_behind(void **state)
{
    const struct msy_pause rest = rest_beside(500, 0, 300, 1000);
    (void)state;
    assert_int_equal(msy_pause_state(&rest), MSY_PAUSE_OVER);
}

static void test_steps_stay_short_beside_large_commits(void **state)
{
    struct msy_pause rest = rest_beside(2500, 4000, 1000, 100);
    (void)state;
    assert_int_equal(msy_pause_state(&rest), MSY_PAUSE_BEHIND);
    assert_in_range(msy_pause_next_step_us(&rest, 2500), 2000, 3000);
    rest = rest_beside(2500, 4000, 20000, 8000);
    assert_in_range(msy_pause_next_step_us(&rest, 2500), 2000, 3000);
}

/* The worst case: one step follows each commit, and only hurried steps achieve anything.
 * Compacting takes as long as writing. */
static void test_compaction_ends_before_the_store_doubles(void **state)
{
    enum { BYTES_PER_US = 50 };
    (void)state;
    for (uint64_t store = 128 << 20; store <= UINT64_C(8) << 30; store *= 4) {
        for (uint64_t commit = 8 << 10; commit <= 8 << 20; commit *= 4) {
            uint64_t written = 0;
            for (uint64_t done = 0; done < store; written += commit) {
                const uint64_t us = msy_throttle_hurry_us(store, written, commit / BYTES_PER_US);
                assert_true(us < 5000 || written >= store / 2);
                assert_true(written < store);
                done += us * BYTES_PER_US;
            }
        }
    }
    assert_int_equal(msy_throttle_hurry_us(0, UINT32_MAX, 1000), 0);
    assert_int_equal(msy_throttle_hurry_us(1 << 30, 1 << 20, 1000), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_few_close_commits_meet_a_step),
        cmocka_unit_test(test_a_slow_writer_holds_little_up),
        cmocka_unit_test(test_forgetting_keeps_up),
        cmocka_unit_test(test_steps_stay_short_beside_large_commits),
        cmocka_unit_test(test_compaction_ends_before_the_store_doubles),
        cmocka_unit_test(test_other_work_is_never_behind)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
