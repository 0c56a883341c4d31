/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a replica reads as if its excluded changes had never been made, except for increments
 * that a reset removed. This must hold for any sequence of exclusions, reinstatements, later writes
 * and deliveries. Replicas with the same authorized changes must have equal digests.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "laws/schedule.h"
#include "log/history.h"
#include "tries.h"

static uint64_t excluded; /* Changes that histories showed as such. */

enum { SCHEDULES_DEFAULT = 3000, SEED_BASE = 60000, EXCLUDES_PERCENT = 15, LSNS = 40, MANY = 600 };

/* The history of a path shows all changes, and says which of them do not count. */
static void check_history(uint32_t replica, uint32_t collection)
{
    const struct lab_replica *at = &schedule_lab.replicas[replica];
    const char *key = "a";
    struct msy_store_txn *txn = NULL;
    struct msy_keylog trace;
    meshsync_history_change change;
    struct lab_op op;
    lab_path(&op, &key, 1);
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    const struct msy_keylog_query of = {.txn = txn,
                                        .space = at->space,
                                        .collection = msy_key_name(lab_table[collection].name),
                                        .path = msy_bytes(op.path, op.path_len)};
    assert_int_equal(msy_keylog_init(&trace, &schedule_lab.alloc, &of, NULL), MESHSYNC_OK);
    while (msy_keylog_next(&trace, txn, &change, NULL) == MESHSYNC_OK) {
        struct msy_record record;
        assert_int_equal(msy_history_record(txn, change.lsn, &record), MESHSYNC_OK);
        int32_t index = model_find_hash(&schedule_lab.model, record.hash);
        if ((change.excluded != 0) != model_set_has(&at->holes, (uint32_t)index)) {
            lab_fail(&schedule_lab, "the history says of change %d that it %s", index,
                     change.excluded != 0 ? "does not count" : "counts");
        }
        excluded += change.excluded != 0 ? 1 : 0;
    }
    msy_keylog_fini(&trace);
    msy_store_abort(txn);
}

static void test_what_does_not_count_leaves_no_trace(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        /* Earlier places of the log are read without what does not count now. */
        lab_check_without(&schedule_lab, 0, msy_prng_below(&schedule_lab.prng, LSNS),
                          i % 2 == 0 ? 0 : 50);
        check_history(0, (uint32_t)(i % LAB_COLLECTIONS));
        lab_end(&schedule_lab);
        schedule_lab.reached.schedules += 1;
    }
    print_message("%llu histories, %llu changes, %llu resets, %llu range removals\n",
                  (unsigned long long)schedule_lab.reached.schedules,
                  (unsigned long long)schedule_lab.reached.changes,
                  (unsigned long long)schedule_lab.reached.resets,
                  (unsigned long long)schedule_lab.reached.clears);
    assert_true(count < 400 ||
                (schedule_lab.reached.resets > 0 && schedule_lab.reached.clears > 0 &&
                 schedule_lab.reached.outdated > 0 && excluded > 0));
}

/* Changes of one op each. */
static void put_many(uint32_t replica)
{
    static struct lab_request requests[LAB_REQUESTS_MAX];
    for (uint32_t i = 0; i < MANY; i++) {
        struct lab_request *request = &requests[i % LAB_REQUESTS_MAX];
        struct lab_op *op = &request->ops[0];
        char text[24];
        const char *part = text;
        request->explicit_txn = true;
        request->ops_count = 1;
        op->type = MSY_INTENT_PUT;
        op->collection = LAB_LWW;
        (void)snprintf(text, sizeof text, "key %u", i);
        lab_path(op, &part, 1);
        lab_payload_int(&schedule_lab, op, i + MANY * replica);
        if (i % LAB_REQUESTS_MAX == LAB_REQUESTS_MAX - 1) {
            lab_commit(&schedule_lab, replica, requests, LAB_REQUESTS_MAX);
        }
    }
}

static uint64_t mark(const struct model_set *holes)
{
    struct timespec from;
    struct timespec to;
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &from);
    lab_exclude(&schedule_lab, 0, holes);
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &to);
    lab_check(&schedule_lab, 0);
    lab_check_verify(&schedule_lab, 0);
    return (uint64_t)((to.tv_sec - from.tv_sec) * 1000000 + (to.tv_nsec - from.tv_nsec) / 1000);
}

/* A device replaced many values. Without it these are back, and then gone again. */
static void test_many_changes_at_once(void **state)
{
    struct lab *lab = &schedule_lab;
    struct model_set holes;
    const struct model_set none = {{0}};
    (void)state;
    lab_begin(lab, 1, 2);
    put_many(0);
    uint32_t count = lab_missing(lab, 1, lab->scratch);
    lab_deliver(lab, 1, lab->scratch, count, LAB_TOGETHER);
    put_many(1);
    count = lab_missing(lab, 0, lab->scratch);
    assert_int_equal(count, MANY);
    lab_deliver(lab, 0, lab->scratch, count, LAB_TOGETHER);
    model_set_clear(&holes);
    for (uint32_t i = 0; i < count; i++) {
        model_set_put(&holes, lab->scratch[i]);
    }
    uint64_t out_us = mark(&holes);
    uint64_t in_us = mark(&none);
    lab_check_digests(lab);
    lab_end(lab);
    print_message("%d changes: excluded in %llu us, taken back in %llu us\n", MANY,
                  (unsigned long long)out_us, (unsigned long long)in_us);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_exclude");
    schedule_excludes = EXCLUDES_PERCENT;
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
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_what_does_not_count_leaves_no_trace),
                                       cmocka_unit_test(test_many_changes_at_once)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
