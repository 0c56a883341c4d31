/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a busy simulated mesh detects a node whose state differs from its log, and that the
 * node repairs itself.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "leaf/digest_sums.h"
#include "log/schema.h"
#include "sim/cluster.h"

enum { SETTLE_MS = 60000 };

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
    {"counter", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW}};

static meshsync_sim *sim;

static void begin(uint64_t nodes_count)
{
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 7;
    options.nodes_count = nodes_count;
    assert_int_equal(meshsync_sim_new(&options, &sim, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, collections, 2, NULL), MESHSYNC_OK);
}

static void run(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

static void settle(void)
{
    assert_int_equal(meshsync_sim_settle(sim, SETTLE_MS, NULL), MESHSYNC_OK);
}

static void put(uint32_t node, const char *key, const char *text)
{
    meshsync_value value = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name(text)};
    assert_int_equal(meshsync_sim_put(sim, node, "reg", key, &value), MESHSYNC_OK);
    run(20);
}

static void add(uint32_t node, const char *key, int64_t delta)
{
    assert_int_equal(meshsync_sim_incr(sim, node, "counter", key, delta), MESHSYNC_OK);
    run(20);
}

static void expect_sum(uint32_t node, const char *key, int64_t sum)
{
    const meshsync_bytes part = msy_key_name(key);
    const meshsync_path path = {.parts = &part, .parts_count = 1};
    meshsync_entry entry;
    assert_int_equal(meshsync_sim_get(sim, node, "counter", &path, &entry), MESHSYNC_OK);
    assert_int_equal(entry.value.integer, sum);
}

static void verify_all(void)
{
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        assert_int_equal(meshsync_sim_verify(sim, i, &report, NULL), MESHSYNC_OK);
    }
}

/* Takes the last leaf away, or makes a digest another, below all checksums. */
static void damage(uint32_t node, enum msy_table table)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    struct msy_lthash sum;
    meshsync_bytes key;
    meshsync_bytes value;
    uint8_t name[MSY_KEY_BYTES_MAX];
    uint64_t entries = 0;
    assert_int_equal(msy_store_begin(sim->nodes[node]->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_iter_open(txn, table, &iter), MESHSYNC_OK);
    assert_int_equal(msy_store_seek_before(iter, msy_bytes(NULL, 0), &key, &value), MESHSYNC_OK);
    const meshsync_bytes copy = msy_bytes(name, key.len);
    memcpy(name, key.data, key.len);
    msy_store_iter_close(iter);
    if (table == MSY_TABLE_DIGEST) {
        uint32_t collection = msy_get_be32(name + 4);
        assert_int_equal(msy_sums_read(txn, msy_get_be32(name), collection, &entries, &sum),
                         MESHSYNC_OK);
        sum.sums[0] ^= 1;
        assert_int_equal(msy_sums_write(txn, msy_get_be32(name), collection, entries, &sum),
                         MESHSYNC_OK);
    } else {
        assert_int_equal(msy_store_del(txn, table, copy), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

/* The state of one node is no longer what its log says, while all write on: the meshes notice at
 * rest, the node mends itself, and nobody needs to do anything. */
static void test_state_is_repaired(void **state)
{
    (void)state;
    begin(3);
    for (uint32_t i = 0; i < 30; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%u", i);
        put(i % 3, key, "value");
        add(i % 3, "sum", 1);
    }
    settle();
    damage(1, MSY_TABLE_STATE);
    damage(1, MSY_TABLE_DIGEST);
    for (uint32_t i = 0; i < 30; i++) {
        add(i % 3, "sum", 1);
    }
    run(20000);
    settle();
    assert_true(sim->nodes[1]->alarms > 0);
    uint64_t alarms = sim->nodes[0]->alarms + sim->nodes[1]->alarms + sim->nodes[2]->alarms;
    verify_all();
    for (uint32_t i = 0; i < 3; i++) {
        expect_sum(i, "sum", 60);
    }
    put(0, "k1", "again");
    run(60000);
    settle();
    assert_int_equal(sim->nodes[0]->alarms + sim->nodes[1]->alarms + sim->nodes[2]->alarms, alarms);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_state_is_repaired)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
