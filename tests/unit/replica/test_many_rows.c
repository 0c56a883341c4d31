/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that verifying, compacting and serving a snapshot suit a space with many rows. Costs are
 * counted in store operations and allocated bytes. */
#include "unit/replica/install_kit.h"

#include "replica/common.h"
#include "replica/compact_liveness.h"
#include "replica/image_lease.h"
#include "verify/passes.h"

static const uint8_t one[1] = {1};

static void open_counting(struct kit *kit, struct fail_plan *plan)
{
    const struct msy_terms terms = {.totals = true, .compactable = true, .version3 = true};
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CREATE, .bytes = msy_key_name("s"), .version = 3, .terms = &terms};
    struct msy_ticket ticket;
    *plan = (struct fail_plan){.armed = true, .reads = true};
    kit_open(kit, 1, plan);
    OK(kit_step(kit, &event).status);
    kit_ticket(kit, &ticket);
    OK(kit_schema(kit, "values", MESHSYNC_REGISTER, 0).status);
    OK(kit_schema(kit, "maps", MESHSYNC_MAP, 0).status);
}

/* Writes `count` keys, `stride` apart, in one change. */
static void put_apart(struct kit *kit, uint32_t first, uint32_t count, uint32_t stride)
{
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < count; i++) {
        add_intent(&request, MSY_INTENT_PUT, "values", first + i * stride, 0, msy_bytes(one, 1));
    }
    commit_request(kit, &request);
}

struct replayed {
    const struct msy_alloc *alloc;
    size_t bytes; /* The most memory that the replay held. */
    meshsync_verify_report report;
};

static int32_t note_memory(void *user, uint32_t permille)
{
    struct replayed *result = user;
    (void)permille;
    if (result->alloc->bytes_used > result->bytes) {
        result->bytes = result->alloc->bytes_used;
    }
    return 0;
}

static struct replayed replay(struct kit *kit, uint32_t pass_ops)
{
    struct replayed result = {.alloc = &kit->alloc, .report = {.ops = UINT32_MAX}};
    struct msy_verify_watch watch = {.callback = note_memory, .user = &result};
    struct msy_verify_job job = {
        .alloc = &kit->alloc, .watch = &watch, .pass_ops = pass_ops, .report = &result.report};
    job.txn = begin_read(kit, &job.space);
    const size_t before = kit->alloc.bytes_used;
    OK(msy_verify_state(&job));
    msy_store_abort(job.txn);
    assert_int_equal(result.report.damaged_leaves + result.report.damaged_indexes, 0);
    result.bytes -= before;
    return result;
}

/* Each change is read a few times, however many passes there are. */
static void test_verifying_ordered_rows(void **state)
{
    enum { CHANGES = 100, OPS = 100 };
    struct kit kit;
    struct fail_plan plan;
    (void)state;
    open_counting(&kit, &plan);
    for (uint32_t i = 0; i < CHANGES; i++) {
        put_apart(&kit, 10000 + i * OPS, OPS, 1);
    }
    plan.counted = 0;
    const size_t bytes = replay(&kit, 2 * CHANGES * OPS).bytes;
    const uint64_t single = plan.counted;
    plan.counted = 0;
    assert_in_range(replay(&kit, 3 * OPS).bytes, 1, bytes / 3);
    assert_in_range(plan.counted, single, single + single / 20);
    kit_close(&kit);
}

/* Counters that exist only as sums of an image are divided among the passes too. */
static void test_verifying_folded_counters(void **state)
{
    enum { COUNTERS = 3000 };
    struct kit kit;
    struct fail_plan plan;
    struct msy_request request;
    (void)state;
    open_counting(&kit, &plan);
    OK(kit_schema(&kit, "counts", MESHSYNC_COUNTER, 0).status);
    msy_request_init(&request, &kit.alloc);
    for (uint32_t i = 0; i < COUNTERS; i++) {
        add_intent(&request, MSY_INTENT_ADD, "counts", i, 0, msy_bytes(one, 1));
    }
    commit_request(&kit, &request);
    put_apart(&kit, 0, 1, 1);
    compact(&kit);
    plan.counted = 0;
    const size_t bytes = replay(&kit, 0).bytes;
    const uint64_t single = plan.counted;
    plan.counted = 0;
    assert_in_range(replay(&kit, 150).bytes, 1, bytes / 2);
    assert_in_range(plan.counted, single, 2 * single);
    kit_close(&kit);
}

static void test_op_lists_are_bounded(void **state)
{
    enum { PASSES = 50, OPS = 1000, BYTES_MAX = 20000 };
    struct msy_alloc alloc;
    struct msy_passes passes;
    uint64_t lsn = 0;
    uint32_t count = 0;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, (size_t)2 * BYTES_MAX);
    OK(msy_passes_open(&passes, &alloc, 0, PASSES, BYTES_MAX));
    for (uint32_t i = 0; i < PASSES * OPS; i++) {
        OK(msy_passes_add(&passes, i % PASSES, 1, (struct msy_op_place){.index = i, .at = i + 1},
                          msy_bytes(one, 1)));
    }
    assert_in_range(passes.lists_count, 2, PASSES - 1);
    msy_passes_begin(&passes, passes.lists_count - 1);
    OK(msy_passes_next(&passes, &lsn, &count));
    assert_int_equal(count, OPS);
    msy_passes_close(&passes);
    assert_int_equal(alloc.bytes_used, 0);
}

/* The bounds of the passes fall inside cleared maps, and on their paths. */
static void test_verifying_any_ranges(void **state)
{
    struct kit kit;
    struct fail_plan plan;
    struct msy_request request;
    (void)state;
    open_counting(&kit, &plan);
    for (uint32_t round = 0; round < 12; round++) {
        put_apart(&kit, round, 10, 7);
        msy_request_init(&request, &kit.alloc);
        add_intent(&request, MSY_INTENT_CLEAR, "maps", (round + 1) % 3, 0, msy_bytes(NULL, 0));
        for (uint32_t field = 1; field < 20; field++) {
            add_intent(&request, MSY_INTENT_PUT, "maps", round % 3, round + field,
                       msy_bytes(one, 1));
        }
        commit_request(&kit, &request);
        if (round == 6) {
            compact(&kit);
        }
        const uint64_t leaves = replay(&kit, 0).report.leaves;
        for (uint32_t pass_ops = 1; pass_ops < 200; pass_ops += pass_ops / 2 + 1) {
            assert_int_equal(replay(&kit, pass_ops).report.leaves, leaves);
        }
    }
    kit_close(&kit);
}

/* A live row costs one step of a cursor, and no search. */
static void test_compacting_live_rows(void **state)
{
    enum { CHANGES = 10, OPS = 1000 };
    struct kit kit;
    struct fail_plan plan;
    (void)state;
    open_counting(&kit, &plan);
    for (uint32_t i = 0; i < CHANGES; i++) {
        put_apart(&kit, i * OPS, OPS, 1);
    }
    plan.counted = 0;
    compact(&kit);
    assert_in_range(plan.counted, 1, CHANGES * OPS * 3 / 2);
    kit_close(&kit);
}

/* Overwrites that are scattered over many changes do not each read a change again. */
static void test_compacting_scattered_overwrites(void **state)
{
    enum { CHANGES = 600, OPS = 40, ROUNDS = 10 };
    struct kit kit;
    struct fail_plan plan;
    struct msy_liveness_entry *entry = NULL;
    uint32_t copy = 0;
    (void)state;
    open_counting(&kit, &plan);
    const uint64_t first = kit.machine->lsn_last + 1;
    for (uint32_t i = 0; i < CHANGES; i++) {
        put_apart(&kit, i * OPS, OPS, 1);
    }
    kit.machine->txn = begin_read(&kit, &copy);
    struct msy_liveness *cache = msy_liveness_new(kit.machine);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        msy_liveness_begin(cache, msy_replica_space(kit.machine, copy));
        plan.counted = 0;
        for (uint32_t i = 0; i < CHANGES; i++) {
            OK(msy_liveness_get(cache, first + i, &entry));
            assert_int_equal(entry->lsn, first + i);
        }
    }
    assert_int_equal(plan.counted, 0);
    msy_liveness_free(cache);
    msy_store_abort(kit.machine->txn);
    kit.machine->txn = NULL;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        put_apart(&kit, round, CHANGES, OPS);
    }
    compact(&kit);
    assert_verifies(&kit);
    kit_close(&kit);
}

static void test_lease_allows_for_installing(void **state)
{
    struct kit kit;
    struct fail_plan plan;
    struct msy_pins pins = {0};
    struct msy_slot slot;
    uint8_t lease[64] = {1};
    (void)state;
    open_counting(&kit, &plan);
    put_keys(&kit, 0, 500, 4000); /* Adds a second to the ten minutes. */
    compact(&kit);
    pins.txn = begin_read(&kit, &pins.space);
    OK(msy_pins_next_slot(&pins, &slot));
    memcpy(lease + 32, slot.cert.digest, 32);
    msy_store_abort(pins.txn);
    const struct msy_space_state *space = msy_replica_space(kit.machine, pins.space);
    msy_lease_event(kit.machine, space, msy_bytes(lease, sizeof lease));
    tick(&kit, 600500, NULL);
    assert_true(msy_lease_keeps(kit.machine, space, lease + 32));
    tick(&kit, 1000, NULL);
    assert_false(msy_lease_keeps(kit.machine, space, lease + 32));
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_verifying_ordered_rows),
        cmocka_unit_test(test_verifying_folded_counters),
        cmocka_unit_test(test_op_lists_are_bounded),
        cmocka_unit_test(test_verifying_any_ranges),
        cmocka_unit_test(test_compacting_live_rows),
        cmocka_unit_test(test_compacting_scattered_overwrites),
        cmocka_unit_test(test_lease_allows_for_installing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
