/* SPDX-License-Identifier: Apache-2.0 */
/* Repacking frees the pages that deletes left sparse, and changes no row, even between writes. */
#include "store_fixture.h"

#include "base/buf.h"
#include "base/entropy.h"

enum { KEYS_COUNT = 30000, STEPS_MAX = 1000 };
static const enum msy_table tables[] = {MSY_TABLE_NAMES, MSY_TABLE_LOG, MSY_TABLE_BY_ACTOR,
                                        MSY_TABLE_STATE};
static uint8_t versions[KEYS_COUNT]; /* 0 if the key is missing. */

static meshsync_bytes value_of(uint32_t i)
{
    static uint8_t value[5000];
    memset(value, versions[i], sizeof value);
    return msy_bytes(value, i % 997 == 0 ? i % sizeof value : i % 201);
}

static void write_row(struct msy_store_txn *txn, uint32_t i, uint8_t version)
{
    uint8_t bytes[4];
    const meshsync_bytes key = {bytes, sizeof bytes};
    const meshsync_status expected = version + versions[i] > 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    msy_put_be32(bytes, i);
    versions[i] = version;
    assert_int_equal(version == 0
                         ? msy_store_del(txn, tables[i % 4], key)
                         : msy_store_put(txn, tables[i % 4], key, value_of(i), MSY_PUT_ANY),
                     expected);
}

static void check_rows(struct fixture *fixture)
{
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_READ);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        uint8_t key[4];
        meshsync_bytes value;
        msy_put_be32(key, i);
        assert_int_equal(msy_store_get(txn, tables[i % 4], msy_bytes(key, sizeof key), &value),
                         versions[i] != 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
        assert_true(versions[i] == 0 || msy_bytes_equal(value, value_of(i)));
    }
    msy_store_abort(txn);
}

static uint64_t used_bytes(struct fixture *fixture)
{
    struct msy_store_stats stats;
    assert_int_equal(msy_store_flush(fixture->store), MESHSYNC_OK);
    assert_int_equal(msy_store_get_usage(fixture->store, &stats), MESHSYNC_OK);
    return stats.used_bytes;
}

/* Writes all rows and deletes two thirds. Returns the size before the deletes. */
static uint64_t thin_out(struct fixture *fixture, uint64_t bytes_max)
{
    fixture_init(fixture, FIXTURE_LMDB);
    fixture->options.map_bytes = (uint64_t)4 << 30; /* Lets the memtable hold all the deletes. */
    fixture->options.bytes_max = bytes_max;
    fixture_open(fixture);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        write_row(txn, i, 1);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    fixture_close(fixture);
    fixture_open(fixture);
    const uint64_t full = used_bytes(fixture);
    txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        if (i % 3 != 0) {
            write_row(txn, i, 0);
        }
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    return full;
}

static bool step(struct fixture *fixture, bool commits)
{
    bool worked = false;
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    assert_int_equal(msy_store_repack(txn, &fixture->alloc, &worked), MESHSYNC_OK);
    if (commits) {
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    } else {
        msy_store_abort(txn);
    }
    return worked;
}

static void sparse_pages_are_freed(void **state)
{
    struct fixture fixture;
    (void)state;
    const uint64_t full = thin_out(&fixture, 0);
    for (uint32_t steps = 0; step(&fixture, true); steps++) {
        assert_true(steps < STEPS_MAX);
    }
    assert_in_range(used_bytes(&fixture), 1, full / 2);
    check_rows(&fixture);
    fixture_fini(&fixture);
}

static void writes_and_aborts_between_steps_lose_nothing(void **state)
{
    struct fixture fixture;
    struct msy_prng prng;
    uint32_t steps = 0;
    (void)state;
    msy_prng_init(&prng, 1);
    (void)thin_out(&fixture, 0);
    for (; step(&fixture, steps % 4 != 3); steps++) {
        struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_WRITE);
        for (uint32_t i = 0; i < 300; i++) {
            write_row(txn, (uint32_t)msy_prng_below(&prng, KEYS_COUNT), i % 2 ? (uint8_t)i : 0);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        assert_true(steps < STEPS_MAX);
    }
    assert_true(steps > 8);
    fixture_close(&fixture);
    fixture_open(&fixture);
    check_rows(&fixture);
    fixture_fini(&fixture);
}

static void a_step_reads_few_large_values(void **state)
{
    enum { LARGE_COUNT = 8 };
    static const uint8_t large[512 << 10];
    uint32_t steps[2] = {0};
    (void)state;
    for (uint8_t with = 0; with < 2; with++) {
        struct fixture fixture;
        (void)thin_out(&fixture, 0);
        assert_true(step(&fixture, true));
        struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_WRITE);
        msy_store_expect_many(txn);
        for (uint8_t i = 0; i < LARGE_COUNT; i++) {
            assert_int_equal(msy_store_put(txn, MSY_TABLE_NAMES, (meshsync_bytes){&i, 1},
                                           (meshsync_bytes){large, with ? sizeof large : 1},
                                           MSY_PUT_ANY),
                             MESHSYNC_OK);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        while (step(&fixture, true)) {
            assert_true(++steps[with] < STEPS_MAX);
        }
        fixture_fini(&fixture);
    }
    assert_true(steps[1] >= steps[0] + LARGE_COUNT - 1);
}

static void a_store_with_little_free_space_is_left_alone(void **state)
{
    struct fixture fixture;
    (void)state;
    (void)thin_out(&fixture, 8 << 20);
    assert_false(step(&fixture, true));
    fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sparse_pages_are_freed), cmocka_unit_test(a_step_reads_few_large_values),
        cmocka_unit_test(writes_and_aborts_between_steps_lose_nothing),
        cmocka_unit_test(a_store_with_little_free_space_is_left_alone)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
