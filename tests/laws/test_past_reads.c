/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests reading a replica at earlier log positions. After a random history of two to five replicas,
 * each sampled position must read like a naive replay of the log up to that point. A tag of such a
 * position must read the same on every replica, even one that received concurrent changes before
 * the tag.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/schedule.h"
#include "log/history.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 2000, SEED_BASE = 40000, PLACES = 6 };

static uint64_t last_lsn(uint32_t replica)
{
    struct msy_store_txn *txn = NULL;
    uint64_t last = 0;
    assert_int_equal(msy_store_begin(schedule_lab.replicas[replica].store, MSY_TXN_READ, &txn),
                     MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
    msy_store_abort(txn);
    return last;
}

static void test_every_moment_reads_as_it_was(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t places = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        for (uint32_t k = 0; k < PLACES; k++) {
            uint32_t replica = (uint32_t)msy_prng_below(&schedule_lab.prng, schedule_lab.count);
            uint64_t last = last_lsn(replica);
            uint64_t at = msy_prng_below(&schedule_lab.prng, last + 1);
            /* Half of them as they were, half without any changes. */
            lab_check_without(&schedule_lab, replica, at, k % 2 == 0 ? 0 : 50);
            places += 1;
        }
        lab_end(&schedule_lab);
        schedule_lab.reached.schedules += 1;
    }
    print_message("%llu places of %llu histories\n", (unsigned long long)places,
                  (unsigned long long)schedule_lab.reached.schedules);
    assert_true(places > 0 && schedule_lab.reached.siblings > 0);
}

/* Some of the last writes stay where they were made. */
static void test_a_tag_reads_the_same_everywhere(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT) / 2;
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE) + SEED_BASE;
    uint64_t read = 0;
    uint64_t lacking = 0;
    const uint64_t gaps = schedule_lab.reached.gaps;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        for (uint32_t k = 0; k < PLACES; k++) {
            const uint32_t maker = (uint32_t)msy_prng_below(&schedule_lab.prng, schedule_lab.count);
            if (k == PLACES / 2) {
                schedule_commit(maker);
            }
            const uint64_t last = last_lsn(maker);
            const uint64_t at =
                k == PLACES / 2 ? last : 1 + msy_prng_below(&schedule_lab.prng, last);
            for (uint32_t reader = 0; reader < schedule_lab.count; reader++) {
                const bool has = lab_check_tag(&schedule_lab, maker, at, reader);
                read += has ? 1 : 0;
                lacking += has ? 0 : 1;
            }
        }
        lab_end(&schedule_lab);
        schedule_lab.reached.schedules += 1;
    }
    print_message("%llu reads at tags, %llu of them with other changes before; %llu refused\n",
                  (unsigned long long)read, (unsigned long long)(schedule_lab.reached.gaps - gaps),
                  (unsigned long long)lacking);
    assert_true(read > 0 && lacking > 0 && schedule_lab.reached.gaps > gaps);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_past_reads");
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
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_moment_reads_as_it_was),
                                       cmocka_unit_test(test_a_tag_reads_the_same_everywhere)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
