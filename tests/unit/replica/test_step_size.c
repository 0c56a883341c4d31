/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that compacting and installing work on a large change in small steps. The work is counted
 * in hashed bytes and store operations instead of time. */
#include "install_kit.h"
#include "replica/compact_step.h"

enum { OPS = 5000, VALUE_BYTES = 300, STEP_HASHED_MAX = 256 << 10 };

static uint64_t hashed_bytes;

static void counting_hash(uint8_t *out, size_t len, const meshsync_bytes *parts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        hashed_bytes += parts[i].len;
    }
    msy_hash(out, len, parts, count);
}

/* Runs the shortest possible step. For COMPACT, returns 0 once no work remains. */
static uint32_t small_step(struct kit *kit, enum msy_replica_event_type type, uint32_t space)
{
    struct units units = {{units_enough}, 1};
    struct msy_replica_event event = {
        .type = type, .space = space, .lsn = UINT64_MAX, .ask_bytes = 1, .limiter = &units.limiter};
    struct msy_replica_effect done = {.space = 0};
    kit->machine->hasher.hash = counting_hash;
    kit->machine->hasher.hash_four = NULL;
    hashed_bytes = 0;
    if (type == MSY_REPLICA_COMPACT) {
        done = kit_step(kit, &event);
    } else {
        done.status = try_event(kit, &event, NULL);
    }
    OK(done.status);
    assert_in_range(hashed_bytes, 0, STEP_HASHED_MAX);
    return done.space;
}

static size_t stored_bytes(struct kit *kit, uint64_t lsn)
{
    struct msy_record record;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_history_record(txn, lsn, &record));
    msy_store_abort(txn);
    return record.change.len;
}

/* Returns the LSN of a large change, of which a quarter is live. */
static uint64_t write_sparse(struct kit *kit)
{
    put_keys(kit, 0, OPS, VALUE_BYTES);
    const uint64_t lsn = kit->machine->lsn_last;
    put_keys(kit, OPS / 8, OPS * 3 / 4, 1);
    return lsn;
}

static void write_counters(struct kit *kit, enum msy_intent_type type)
{
    static const uint8_t one[] = {1};
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < OPS; i++) {
        add_intent(&request, type, "counts", i, 0, msy_bytes(one, type == MSY_INTENT_ADD ? 1 : 0));
    }
    commit_request(kit, &request);
}

static void test_a_trim_takes_small_steps_between_commits_and_restarts(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    uint32_t slices = 0;
    (void)state;
    found_space(&kit, 3, &ticket);
    const uint64_t lsn = write_sparse(&kit);
    for (uint32_t i = 0; small_step(&kit, MSY_REPLICA_COMPACT, kit.space) != 0; i++) {
        assert_true(i < 20000);
        if (kit.machine->compaction != NULL && kit.machine->compaction->trim != NULL) {
            slices += 1;
            if (slices == 30) {
                kit_reopen(&kit);
            } else if (slices % 25 == 0 && slices < 200) {
                put_keys(&kit, slices / 25, 1, VALUE_BYTES);
            }
        }
    }
    assert_true(slices > 50);
    assert_in_range(stored_bytes(&kit, lsn), 1, OPS * VALUE_BYTES / 3);
    assert_verifies(&kit);
    kit_close(&kit);
}

static void test_an_install_takes_small_steps(void **state)
{
    struct kit founder;
    struct kit node;
    struct msy_ticket ticket;
    struct reports reports = {0};
    struct fail_plan plan = {.armed = true};
    (void)state;
    found_space(&founder, 3, &ticket);
    kit_open(&node, 2, &plan);
    join_space(&node, &ticket);
    send_changes(&node, &founder, 0);
    (void)write_sparse(&founder);
    write_counters(&founder, MSY_INTENT_ADD);
    write_counters(&founder, MSY_INTENT_DELETE);
    put_keys(&node, OPS, OPS, VALUE_BYTES); /* The snapshot does not cover this change. */
    compact(&founder);
    stage_images(&node, &founder, &reports);
    while (msy_replica_has_work(node.machine)) {
        plan.counted = 0;
        (void)small_step(&node, MSY_REPLICA_WORK, 0);
        assert_in_range(plan.counted, 0, OPS / 4);
    }
    send_changes(&founder, &node, 0);
    send_changes(&node, &founder, 0);
    assert_same(&founder, &node);
    assert_verifies(&node);
    kit_close(&node);
    kit_close(&founder);
}

static void test_a_large_change_with_an_altered_value_is_refused(void **state)
{
    struct kit founder;
    struct kit node;
    struct msy_ticket ticket;
    struct download load;
    struct reports reports = {0};
    (void)state;
    found_space(&founder, 3, &ticket);
    add_member(&node, 2, &founder, &ticket);
    put_keys(&founder, 0, OPS, VALUE_BYTES);
    compact(&founder);
    assert_true(download_open(&load, &founder, 0));
    do {
        download_read(&load, &node, 4096);
        uint8_t *key = memmem(load.rows.data, load.rows.len, "k4990", 5);
        if (key != NULL) {
            key[VALUE_BYTES / 2] ^= 1;
        }
        OK(download_submit(&load, &node, &reports));
    } while (reports.staged == MSY_STAGED_MORE);
    finish_work(&node, &reports);
    assert_int_equal(reports.swaps, 0);
    assert_non_null(strstr(reports.alarm, "do not match its hash"));
    download_close(&load);
    kit_close(&node);
    kit_close(&founder);
}

static void test_two_compactions_that_take_turns_both_end(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    (void)state;
    found_space(&kit, 1, &ticket);
    uint32_t first = kit.space;
    (void)write_sparse(&kit);
    kit.space = kit_create(&kit, msy_key_name("other")).space;
    uint32_t second = kit.space;
    OK(kit_schema(&kit, "values", MESHSYNC_REGISTER, 0).status);
    (void)write_sparse(&kit);
    for (uint32_t i = 0; first != 0 || second != 0; i++) {
        assert_true(i < 5000);
        first = first != 0 ? small_step(&kit, MSY_REPLICA_COMPACT, first) : 0;
        second = second != 0 ? small_step(&kit, MSY_REPLICA_COMPACT, second) : 0;
    }
    assert_verifies(&kit);
    kit_close(&kit);
}

static void test_one_large_dead_value_among_live_ones_is_trimmed(void **state)
{
    static const uint8_t large[3 + 4096] = {0xc5, 0x10};
    struct kit kit;
    struct msy_ticket ticket;
    struct msy_request request;
    (void)state;
    found_space(&kit, 3, &ticket);
    msy_request_init(&request, &kit.alloc);
    for (uint32_t i = 0; i < 4; i++) {
        add_intent(&request, MSY_INTENT_PUT, "values", i, 0,
                   i == 0 ? msy_bytes(large, sizeof large) : msy_bytes(large + 1, 1));
    }
    commit_request(&kit, &request);
    const uint64_t lsn = kit.machine->lsn_last;
    put_keys(&kit, 0, 1, 1);
    compact(&kit);
    assert_in_range(stored_bytes(&kit, lsn), 1, 1024);
    assert_verifies(&kit);
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_trim_takes_small_steps_between_commits_and_restarts),
        cmocka_unit_test(test_an_install_takes_small_steps),
        cmocka_unit_test(test_a_large_change_with_an_altered_value_is_refused),
        cmocka_unit_test(test_two_compactions_that_take_turns_both_end),
        cmocka_unit_test(test_one_large_dead_value_among_live_ones_is_trimmed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
