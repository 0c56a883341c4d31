/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shows that a store that forgot changes stays right, whatever random histories made it and at
 * whatever moment it forgets: what it shows is what the model says, and a replay of what is left of
 * its log, without the dead ops, gives its state. Writes, deliveries and restarts go on in between;
 * leaves and digests that are damaged are made anew from the log, and damaged records mended by
 * peers. MESHSYNC_HISTORIES says how many histories, MESHSYNC_SEED the first.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/naive_compaction.h"
#include "laws/schedule.h"
#include "tries.h"

enum { HISTORIES_DEFAULT = 300, SEED_BASE = 90000 };

static void test_a_replay_gives_the_state(void **state)
{
    uint64_t count = number_of("MESHSYNC_HISTORIES", HISTORIES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t forgotten = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        forgotten += spent_history(base + i);
    }
    print_message("%llu histories from seed %llu: %llu changes were forgotten\n",
                  (unsigned long long)count, (unsigned long long)base,
                  (unsigned long long)forgotten);
    assert_true(forgotten >= count);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_compacted_store");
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
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_replay_gives_the_state)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
