/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fails each store operation in turn, with various status codes. Only the current step, open or
 * read may fail, with that status and without partial effects. The reopened replica must continue,
 * and its invariants must hold.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/naive_compaction.h"
#include "laws/schedule.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 400, SEED_BASE = 700000 };

static struct fail_plan plan;

/* Random histories in which three of ten steps and openings meet a failure. */
static void run_over_failing_stores(bool forgets)
{
    struct lab *lab = &schedule_lab;
    uint64_t count = number_of("MESHSYNC_STORE_FAILS", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t forgotten = 0;
    lab->plan = &plan;
    lab->fail_percent = 30;
    lab->fail_ops_max = 150;
    lab->rewrites = forgets;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        if (forgets) {
            forgotten += spent_history(base + i);
        } else {
            schedule_run(base + i);
        }
    }
    lab->plan = NULL;
    assert_true(!forgets || forgotten >= count);
    print_message("schedules %llu from seed %llu, failed steps %llu, failed openings %llu:",
                  (unsigned long long)count, (unsigned long long)base,
                  (unsigned long long)lab->reached.failed_steps,
                  (unsigned long long)lab->reached.failed_openings);
    for (uint32_t i = 0; i < FAIL_OPS; i++) {
        print_message(" %s %llu", fail_op_name((enum fail_op)i),
                      (unsigned long long)plan.fired_of[i]);
    }
    print_message("\n");
    for (uint32_t i = 0; i < FAIL_OPS && forgets && count >= 100; i++) {
        assert_true(plan.fired_of[i] > 0); /* In this run or those before. */
    }
}

static void test_schedules_over_failing_stores(void **state)
{
    (void)state;
    run_over_failing_stores(false);
}

/* The same while changes cease to count, and count again. */
static void test_marks_over_failing_stores(void **state)
{
    (void)state;
    schedule_excludes = 20;
    run_over_failing_stores(false);
    schedule_excludes = 0;
}

/* The same while stores forget changes of which nothing lives. */
static void test_forgetting_over_failing_stores(void **state)
{
    (void)state;
    run_over_failing_stores(true);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/fault/test_store_fails");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&schedule_lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_schedules_over_failing_stores),
                                       cmocka_unit_test(test_marks_over_failing_stores),
                                       cmocka_unit_test(test_forgetting_over_failing_stores)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
