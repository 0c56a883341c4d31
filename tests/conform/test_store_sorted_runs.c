/* SPDX-License-Identifier: Apache-2.0 */
/* Runs of adjacent keys, which lookups and puts have shortcuts for, give the same results as a
 * plain array in every store implementation. */
#include "store_fixture.h"

#include "base/buf.h"
#include "base/entropy.h"

enum { KEYS_COUNT = 6000, ROUNDS_COUNT = 40, VALUE_BYTES = 60 };

struct world {
    struct fixture fixture;
    struct msy_prng prng;
    uint8_t values[KEYS_COUNT]; /* 0 if the key is missing. */
};

static void check_run(struct world *world, struct msy_store_txn *txn, struct msy_store_gap *gap,
                      uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        uint8_t key[4];
        meshsync_bytes value;
        msy_put_be32(key, i);
        assert_int_equal(
            msy_store_look_ahead(txn, MSY_TABLE_STATE, msy_bytes(key, sizeof key), &value, gap),
            world->values[i] != 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
        assert_true(world->values[i] == 0 || value.data[0] == world->values[i]);
        gap->verified = true;
    }
}

static void write_run(struct world *world, struct msy_store_txn *txn, struct msy_store_gap *gap)
{
    const uint32_t from = (uint32_t)msy_prng_below(&world->prng, KEYS_COUNT - 400);
    const uint32_t step = 1 + (uint32_t)msy_prng_below(&world->prng, 5);
    const bool deletes = msy_prng_below(&world->prng, 3) == 0;
    check_run(world, txn, gap, from, from + 1);
    for (uint32_t i = from; i < from + 400; i += step) {
        uint8_t key[4];
        uint8_t value[VALUE_BYTES] = {(uint8_t)(1 + msy_prng_below(&world->prng, 255))};
        msy_put_be32(key, i);
        const meshsync_bytes name = msy_bytes(key, sizeof key);
        assert_int_equal(deletes
                             ? msy_store_del(txn, MSY_TABLE_STATE, name)
                             : msy_store_put(txn, MSY_TABLE_STATE, name,
                                             msy_bytes(value, 1 + i % VALUE_BYTES), MSY_PUT_ANY),
                         deletes && world->values[i] == 0 ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK);
        world->values[i] = deletes ? 0 : value[0];
    }
    check_run(world, txn, gap, from, from + 400);
}

static void runs_match_the_model(void **state)
{
    static struct world world;
    memset(&world, 0, sizeof world);
    msy_prng_init(&world.prng, 1);
    fixture_init(&world.fixture, *(enum fixture_kind *)*state);
    fixture_open(&world.fixture);
    for (uint32_t round = 0; round < ROUNDS_COUNT; round++) {
        struct msy_store_gap gap = {.verified = false};
        struct msy_store_txn *txn = fixture_begin(&world.fixture, MSY_TXN_WRITE);
        if (round % 3 == 0) {
            msy_store_expect_many(txn);
        }
        for (uint32_t i = 0; i < 3; i++) {
            write_run(&world, txn, &gap);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        txn = fixture_begin(&world.fixture, MSY_TXN_READ);
        gap.verified = false;
        check_run(&world, txn, &gap, KEYS_COUNT / 2, KEYS_COUNT);
        check_run(&world, txn, &gap, 0, KEYS_COUNT / 2);
        msy_store_abort(txn);
    }
    fixture_fini(&world.fixture);
}

int main(void)
{
    static enum fixture_kind kinds[] = {FIXTURE_LMDB, FIXTURE_MEMORY};
    const struct CMUnitTest tests[] = {{"lmdb", runs_match_the_model, NULL, NULL, &kinds[0]},
                                       {"memory", runs_match_the_model, NULL, NULL, &kinds[1]}};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
