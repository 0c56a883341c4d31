/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that cost scales linearly, by counting store operations instead of time. A workload of
 * 1,000 items may cost at most twelve times as much as one of 100.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"
#include "unit/replica/replica_kit.h"
#include "verify/verify.h"

static const uint8_t text_a[] = {0xa1, 'a'};

static meshsync_bytes name_of(char name[16], const char *word, uint32_t i)
{
    int len = snprintf(name, 16, "%s%u", word, i);
    return msy_bytes(name, (size_t)len);
}

/* What was counted since the last call. */
static uint64_t spent(struct fail_plan *plan)
{
    uint64_t counted = plan->counted;
    plan->counted = 0;
    return counted;
}

static void follows(const char *what, uint64_t few, uint64_t many)
{
    if (many > few * 12) {
        fail_msg("%s: 100 cost %llu operations, 1,000 cost %llu", what, (unsigned long long)few,
                 (unsigned long long)many);
    }
}

static void open_counting(struct kit *kit, struct fail_plan *plan)
{
    *plan = (struct fail_plan){.armed = true, .reads = true};
    kit_open(kit, 1, plan);
    assert_int_equal(kit_create(kit, msy_bytes("s", 1)).status, MESHSYNC_OK);
}

static uint64_t make_collections(uint32_t count)
{
    struct kit kit;
    struct fail_plan plan;
    char name[16];
    open_counting(&kit, &plan);
    (void)spent(&plan);
    for (uint32_t i = 0; i < count; i++) {
        (void)name_of(name, "c", i);
        assert_int_equal(kit_schema(&kit, name, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                         MESHSYNC_OK);
        assert_int_equal(kit_put(&kit, name, msy_bytes("k", 1), msy_bytes(NULL, 0),
                                 msy_bytes(text_a, sizeof text_a))
                             .status,
                         MESHSYNC_OK);
    }
    uint64_t counted = spent(&plan);
    kit_close(&kit);
    return counted;
}

static void test_collections(void **state)
{
    (void)state;
    follows("making collections and writing to each", make_collections(100),
            make_collections(1000));
}

/* Rows of a space in the tables, and of its log. */
static uint64_t rows_left(struct kit *kit, uint32_t space)
{
    struct msy_store_txn *txn = NULL;
    uint64_t rows = 0;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (int table = 0; table < MSY_TABLE_COUNT; table++) {
        struct msy_store_iter *iter = NULL;
        meshsync_bytes key;
        meshsync_bytes value;
        assert_int_equal(msy_store_iter_open(txn, (enum msy_table)table, &iter), MESHSYNC_OK);
        meshsync_status status = msy_store_seek(iter, msy_bytes(NULL, 0), &key, &value);
        while (status == MESHSYNC_OK) {
            uint32_t of =
                table == MSY_TABLE_LOG ? msy_get_be32(value.data + 2) : msy_get_be32(key.data);
            rows += table != MSY_TABLE_META && of == space ? 1 : 0;
            status = msy_store_next(iter, &key, &value);
        }
        msy_store_iter_close(iter);
    }
    msy_store_abort(txn);
    return rows;
}

/* Lets a step remove so many rows. */
struct stop {
    struct msy_replica_limiter brake; /* First. */
    uint32_t rows;
};

static bool stop_enough(struct msy_replica_limiter *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->rows--;
    return stop->rows == 0;
}

/* Beside another space that has ten times as much. */
static uint64_t erase(uint32_t count)
{
    struct kit kit;
    struct fail_plan plan;
    char name[16];
    open_counting(&kit, &plan);
    assert_int_equal(kit_schema(&kit, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    uint32_t other = kit.space;
    assert_int_equal(kit_create(&kit, msy_bytes("t", 1)).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(&kit, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    const uint32_t space = kit.space;
    for (uint32_t i = 0; i < 1000 + count; i++) {
        kit.space = i < 1000 ? other : space;
        assert_int_equal(kit_put(&kit, "c", name_of(name, "k", i), msy_bytes(NULL, 0),
                                 msy_bytes(text_a, sizeof text_a))
                             .status,
                         MESHSYNC_OK);
    }
    struct msy_replica_event event = {.type = MSY_REPLICA_LEAVE, .space = space, .erase = 1};
    uint64_t counted = 0;
    (void)spent(&plan);
    struct msy_replica_effect done = kit_step(&kit, &event);
    while (done.space != 0) { /* Each step ends when it is told to: others go in between. */
        struct stop stop = {{stop_enough}, 50};
        assert_true(plan.counted < 5000);
        counted += spent(&plan);
        event = (struct msy_replica_event){.type = MSY_REPLICA_SWEEP, .limiter = &stop.brake};
        done = kit_step(&kit, &event);
        assert_true(stop.rows == 0 || done.space == 0);
    }
    counted += spent(&plan);
    assert_int_equal(rows_left(&kit, space), 0);
    assert_true(rows_left(&kit, other) > 3000);
    kit_close(&kit);
    return counted;
}

static void test_erasing(void **state)
{
    (void)state;
    follows("erasing a space", erase(100), erase(1000));
}

/* A space with so many rows in "c". */
static void fill(struct kit *kit, uint32_t count)
{
    char name[16];
    assert_int_equal(kit_schema(kit, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(kit_put(kit, "c", name_of(name, "k", i), msy_bytes(NULL, 0),
                                 msy_bytes(text_a, sizeof text_a))
                             .status,
                         MESHSYNC_OK);
    }
}

/* The state against the log in passes of 20 ops; how many leaves differ. */
static uint64_t compare(struct kit *kit, struct msy_store_txn *txn, uint32_t count)
{
    meshsync_verify_report report = {.size = sizeof report, .ops = count + 2};
    const struct msy_verify_job job = {
        .alloc = &kit->alloc, .txn = txn, .space = kit->space, .pass_ops = 20, .report = &report};
    assert_int_equal(msy_verify_state(&job), MESHSYNC_OK);
    assert_int_equal(report.leaves, count + 2);
    return report.damaged_leaves;
}

static uint64_t verify_rows(uint32_t count)
{
    struct kit kit;
    struct fail_plan plan;
    struct msy_store_txn *txn = NULL;
    open_counting(&kit, &plan);
    fill(&kit, count);
    assert_int_equal(msy_store_begin(kit.store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    (void)spent(&plan);
    assert_int_equal(compare(&kit, txn, count), 0);
    uint64_t counted = spent(&plan);
    msy_store_abort(txn);
    kit_close(&kit);
    return counted;
}

static void test_verifying(void **state)
{
    (void)state;
    follows("verifying rows", verify_rows(100), verify_rows(1000));
}

/* A leaf that is missing and one that is too many are found in whatever pass they are. */
static void test_verifying_damage(void **state)
{
    enum { ROWS = 100 };
    struct kit kit;
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    uint8_t gone[MSY_KEY_BYTES_MAX];
    (void)state;
    kit_open(&kit, 1, NULL);
    assert_int_equal(kit_create(&kit, msy_bytes("s", 1)).status, MESHSYNC_OK);
    fill(&kit, ROWS);
    assert_int_equal(msy_store_begin(kit.store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_iter_open(txn, MSY_TABLE_STATE, &iter), MESHSYNC_OK);
    assert_int_equal(msy_store_seek_before(iter, msy_bytes(NULL, 0), &key, &value), MESHSYNC_OK);
    memcpy(gone, key.data, key.len);
    size_t len = key.len;
    uint8_t copy[512];
    size_t copy_len = value.len;
    memcpy(copy, value.data, copy_len);
    msy_store_iter_close(iter);
    assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, msy_bytes(gone, len)), MESHSYNC_OK);
    assert_int_equal(compare(&kit, txn, ROWS), 1);
    gone[len - 1] ^= 1;
    gone[len] = 'x';
    assert_int_equal(msy_store_put(txn, MSY_TABLE_STATE, msy_bytes(gone, len + 1),
                                   msy_bytes(copy, copy_len), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(compare(&kit, txn, ROWS), 2);
    msy_store_abort(txn);
    kit_close(&kit);
}

/* What a start after a kill looks at. */
static uint64_t open_spaces(uint32_t count)
{
    struct kit kit;
    struct fail_plan plan;
    struct msy_store_txn *txn = NULL;
    char name[16];
    uint64_t mended = 0;
    meshsync_error error;
    open_counting(&kit, &plan);
    for (uint32_t i = 1; i < count; i++) {
        assert_int_equal(kit_create(&kit, name_of(name, "s", i)).status, MESHSYNC_OK);
    }
    assert_int_equal(msy_store_begin(kit.store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    (void)spent(&plan);
    assert_int_equal(msy_verify_opening(&kit.alloc, txn, &mended, &error), MESHSYNC_OK);
    uint64_t counted = spent(&plan);
    assert_int_equal(mended, 0);
    msy_store_abort(txn);
    kit_close(&kit);
    return counted;
}

static void test_opening(void **state)
{
    (void)state;
    follows("opening after a kill", open_spaces(100), open_spaces(1000));
}

/* What is remembered of peers goes with a commit, which waits for no rows to be counted. */
static void test_peers(void **state)
{
    struct kit kit;
    struct fail_plan plan;
    uint8_t note[32 + 40] = {1};
    struct msy_store_stats stats;
    (void)state;
    open_counting(&kit, &plan);
    plan.looked = 0;
    for (uint8_t i = 0; i < 3; i++) {
        struct msy_replica_event event = {.type = MSY_REPLICA_SAVE_PEER, .space = kit.space};
        note[0] = (uint8_t)(i / 2 + 1); /* The second time it is known. */
        event.bytes = msy_bytes(note, sizeof note);
        msy_replica_save_peer(kit.machine, &event);
        fill(&kit, 1);
    }
    assert_int_equal(plan.looked, 0);
    assert_int_equal(msy_store_get_stats(kit.store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_PEERS], 2);
    kit_close(&kit);
}

/* What a get of a map's field costs in operations of the store. */
static uint64_t get(struct msy_view *view, struct fail_plan *plan, const char *key,
                    meshsync_status expected)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_entry entry;
    meshsync_error error;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
    (void)spent(plan);
    assert_int_equal(msy_view_get(view, msy_key_name("m"), msy_bytes(path, len), &entry, &error),
                     expected);
    return spent(plan);
}

/* The tree is gone down once, whether there is something or not. */
static void test_missing(void **state)
{
    struct kit kit;
    struct fail_plan plan;
    struct msy_view view;
    struct msy_store_txn *txn = NULL;
    (void)state;
    open_counting(&kit, &plan);
    assert_int_equal(kit_schema(&kit, "m", MESHSYNC_MAP, MESHSYNC_VIEW_LWW).status, MESHSYNC_OK);
    for (char key[] = "a"; key[0] <= 'i'; key[0] += 2) {
        assert_int_equal(kit_put(&kit, "m", msy_bytes((const uint8_t *)key, 1), msy_bytes(NULL, 0),
                                 msy_bytes(text_a, sizeof text_a))
                             .status,
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_begin(kit.store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_view_init(&view, &kit.alloc, txn, NULL, kit.space, NULL), MESHSYNC_OK);
    (void)get(&view, &plan, "c", MESHSYNC_OK); /* Reads the schema, too. */
    uint64_t found = get(&view, &plan, "c", MESHSYNC_OK);
    assert_int_equal(found, 1);
    assert_int_equal(get(&view, &plan, "d", MESHSYNC_E_NOT_FOUND), found);
    assert_int_equal(get(&view, &plan, "zz", MESHSYNC_E_NOT_FOUND), found);
    msy_view_fini(&view);
    msy_store_abort(txn);
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_collections), cmocka_unit_test(test_erasing),
        cmocka_unit_test(test_verifying),   cmocka_unit_test(test_verifying_damage),
        cmocka_unit_test(test_opening),     cmocka_unit_test(test_peers),
        cmocka_unit_test(test_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
