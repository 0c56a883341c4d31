/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a store stays correct when it is compacted at any point of a random history. Its state
 * must equal the model's, and also a replay of the remaining log without the superseded ops.
 * Writes, deliveries and restarts continue meanwhile. Corrupt leaves and digests are rebuilt from
 * the log, and corrupt records are repaired from peers. MESHSYNC_HISTORIES sets the number of
 * histories, and MESHSYNC_SEED the first seed.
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
