/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a compacted replica reads the same as an uncompacted one at every later log position,
 * at every tag that needs no older history, and at the present.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/schedule.h"
#include "log/history.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 2000, SEED_BASE = 90000, PLACES = 8 };

static uint64_t names_count;

static bool forget_enough(struct msy_replica_limiter *brake)
{
    (void)brake;
    return false;
}

static uint64_t forget_until(struct lab *lab, uint32_t replica, uint64_t until)
{
    struct lab_replica *at = &lab->replicas[replica];
    struct msy_replica_limiter brake = {forget_enough};
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = at->space,
                                            .lsn = until,
                                            .ask_bytes = 1,
                                            .limiter = &brake};
    uint64_t count = 0;
    for (bool done = false; !done;) {
        assert_int_equal(
            msy_replica_step(at->machine, &event, 1, lab->now_ms, NULL, NULL, &lab->effects),
            MESHSYNC_OK);
        for (uint32_t i = 0; i < lab->effects.count; i++) {
            const struct msy_replica_effect *effect = &lab->effects.items[i];
            if (effect->type == MSY_REPLICA_DONE) {
                assert_int_equal(effect->status, MESHSYNC_OK);
                count += effect->accepted;
                done = effect->space == 0;
            }
        }
    }
    lab_note(lab, "replica %u forgot %llu changes before %llu", replica, (unsigned long long)count,
             (unsigned long long)until);
    return count;
}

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

/* In the middle of a history, so that newer changes build on what is forgotten. */
static void forget_something(void)
{
    const uint32_t replica = (uint32_t)msy_prng_below(&schedule_lab.prng, schedule_lab.count);
    const uint64_t last = last_lsn(replica);
    const uint64_t until = last + 1 - msy_prng_below(&schedule_lab.prng, last < 12 ? last : 12);
    names_count += forget_until(&schedule_lab, replica, until);
}

static void test_the_past_reads_as_before_from_the_floor_on(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t places = 0;
    uint64_t tags = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        for (uint32_t k = 0; k < PLACES; k++) {
            const uint32_t replica =
                (uint32_t)msy_prng_below(&schedule_lab.prng, schedule_lab.count);
            const uint64_t past = lab_forgotten(&schedule_lab, replica);
            const uint64_t first = past > 0 ? past - 1 : 0;
            const uint64_t last = last_lsn(replica);
            const uint64_t at = first + msy_prng_below(&schedule_lab.prng, last + 1 - first);
            lab_check_without(&schedule_lab, replica, at, k % 2 == 0 ? 0 : 50);
            places += past > 0 ? 1 : 0;
            tags += past > 1 && lab_check_tag(&schedule_lab, replica, at, k % schedule_lab.count)
                        ? 1
                        : 0;
        }
        lab_end(&schedule_lab);
        schedule_lab.reached.schedules += 1;
    }
    print_message("%llu places and %llu tags of %llu histories, of which %llu changes were "
                  "forgotten\n",
                  (unsigned long long)places, (unsigned long long)tags,
                  (unsigned long long)schedule_lab.reached.schedules,
                  (unsigned long long)names_count);
    assert_true(places > 0 && tags > 0 && names_count > 0 && schedule_lab.reached.siblings > 0);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_compacted_reads");
    schedule_also = forget_something;
    schedule_request_ops = 2; /* So that more changes are spent. */
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    schedule_also = NULL;
    lab_close(&schedule_lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_past_reads_as_before_from_the_floor_on)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
