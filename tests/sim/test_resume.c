/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a value far larger than a connection or a budget can carry arrives intact, for little
 * more than its own bytes: as a pushed, streamed or repaired change, in a snapshot and in a tag.
 */
#include <stdio.h>

#include <meshsync/meshsync.h>

#include "sim/scenario_fixture.h"

enum { LARGE = 600000, DROP_BYTES = 100000, RATE = 32000, BUDGET = 50000, SECONDS_MAX = 900 };

/* A lost connection wastes at most a fragment and a record, and costs a handshake. */
enum { RESET_BYTES = 16384 + 8192 + 2000 };

#define OK(call) assert_int_equal((call), MESHSYNC_OK)

static uint8_t noise[MESHSYNC_VALUE_BYTES_MAX];
static uint64_t bytes_before;

static meshsync_space *space_of(uint32_t index)
{
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    OK(meshsync_sim_node(sim, index, &node, NULL));
    OK(meshsync_space_find(node, "sim", &space, NULL));
    return space;
}

/* Returns the traffic since the last call. */
static uint64_t traffic(void)
{
    const uint64_t before = bytes_before;
    bytes_before = sim->stats.bytes;
    return bytes_before - before;
}

static void shape(uint32_t from, uint32_t to, uint64_t rate, uint64_t drop_bytes)
{
    const meshsync_sim_link link = {.size = sizeof link,
                                    .latency_us_min = 50000,
                                    .latency_us_max = 50000,
                                    .bytes_per_s = rate,
                                    .drop_after_bytes = drop_bytes};
    OK(meshsync_sim_link_set(sim, (meshsync_sim_pair){from, to}, &link));
    (void)traffic();
}

static void put_noise(const char *key, size_t len)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {noise, len}};
    OK(meshsync_sim_put(sim, 0, "reg", key, &value));
    run(500);
}

static bool has(uint32_t node, const char *key, size_t len)
{
    meshsync_entry entry;
    return get(node, "reg", key, NULL, &entry) == MESHSYNC_OK &&
           msy_bytes_equal(entry.value.bytes, msy_bytes(noise, len));
}

static bool has_large(uint32_t node)
{
    return has(node, "large", LARGE);
}

static bool has_tag(uint32_t node)
{
    meshsync_tag_report report = {.size = sizeof report};
    return meshsync_tag_check(space_of(node), "v1", &report, NULL) == MESHSYNC_OK;
}

static void await(bool (*done)(uint32_t), uint32_t node)
{
    for (uint32_t seconds = 0; !done(node); seconds++) {
        assert_true(seconds < SECONDS_MAX);
        run(1000);
    }
}

/* Sums the rows of partial messages in all copies of the space. */
static uint64_t stored(uint32_t node)
{
    struct msy_store_each row = {.table = MSY_TABLE_NAMES};
    uint64_t bytes = 0;
    OK(msy_store_begin(msy_sim_node(sim, node)->store, MSY_TXN_READ, &row.txn));
    while (msy_store_each(&row)) {
        bytes += row.key.data[4] == MSY_NAME_ROW_PARTIAL ? row.value.len : 0;
    }
    msy_store_abort(row.txn);
    return bytes;
}

static bool installed(uint32_t node)
{
    struct msy_store_txn *txn = NULL;
    OK(msy_store_begin(msy_sim_node(sim, node)->store, MSY_TXN_READ, &txn));
    const uint32_t copy = msy_space_in(txn, 1);
    msy_store_abort(txn);
    return copy != 1;
}

static void stop(uint32_t node)
{
    OK(meshsync_sim_crash(sim, node, MESHSYNC_SIM_KILL));
}

static void start(uint32_t node)
{
    OK(meshsync_sim_restart(sim, node, NULL));
}

static void finish(uint32_t node, uint64_t payload, uint64_t percent)
{
    assert_in_range(traffic(), payload, payload * percent / 100 + sim->stats.resets * RESET_BYTES);
    assert_int_equal(stored(node), 0);
    assert_int_equal(sim->stats.rejected, 0);
    settle();
    verify_all();
    end();
}

static void compact(void)
{
    for (uint32_t i = 0; i < 2; i++) {
        put(0, "other", "value");
        run(2000);
        OK(msy_sim_compact(sim, 0, UINT64_MAX, NULL));
    }
}

enum form { CHANGE, SNAPSHOT, TAG, FORMS };

/* Writes the value while the last node is down. */
static void prepare(uint32_t nodes, enum form form)
{
    begin(nodes);
    stop(nodes - 1);
    put(0, "large", "old");
    put_noise("large", LARGE);
    if (form == TAG) {
        OK(meshsync_tag_create(space_of(0), "v1", NULL, NULL, NULL, NULL));
        put(0, "large", "new");
    }
    if (form != CHANGE) {
        compact();
    }
}

static void each_form_crosses_a_dropping_link(void **state)
{
    (void)state;
    for (enum form form = 0; form < FORMS; form++) {
        prepare(2, form);
        shape(0, 1, RATE, DROP_BYTES);
        start(1);
        await(form == TAG ? has_tag : has_large, 1);
        assert_int_equal(installed(1), form != CHANGE);
        finish(1, LARGE, 102);
    }
}

static void each_form_crosses_a_slow_link_once(void **state)
{
    (void)state;
    for (enum form form = 0; form < FORMS; form++) {
        prepare(2, form);
        shape(0, 1, 6000, 0);
        start(1);
        await(form == TAG ? has_tag : has_large, 1);
        finish(1, LARGE, 108);
    }
}

static void a_tag_of_many_pages_fills_the_link(void **state)
{
    enum { ROWS = 200, ROW_BYTES = 33000, FAST = 2500000 };
    char key[8];
    (void)state;
    for (uint64_t drop_bytes = 0; drop_bytes <= FAST; drop_bytes += FAST) {
        begin(2);
        stop(1);
        for (size_t i = 0; i < 2 * (size_t)ROWS; i++) {
            const meshsync_value value = {
                .type = MESHSYNC_VALUE_BYTES,
                .bytes = {noise + i % 16 * ROW_BYTES, i < ROWS ? ROW_BYTES : 1}};
            if (i == ROWS) {
                OK(meshsync_tag_create(space_of(0), "v1", NULL, NULL, NULL, NULL));
            }
            (void)snprintf(key, sizeof key, "k%03zu", i % ROWS);
            OK(meshsync_sim_put(sim, 0, "reg", key, &value));
            run(20);
        }
        compact();
        shape(0, 1, FAST, drop_bytes);
        start(1);
        run(drop_bytes > 0 ? 15000 : 6000); /* One page per round trip would take 23 seconds. */
        assert_true(installed(1) && has_tag(1));
        finish(1, (uint64_t)ROWS * ROW_BYTES, drop_bytes > 0 ? 120 : 104);
    }
}

static void a_push_resumes_on_both_links_of_a_hub(void **state)
{
    (void)state;
    begin(3);
    OK(meshsync_sim_cut(sim, (meshsync_sim_pair){0, 2}));
    shape(0, 1, RATE, LARGE * 3 / 4);
    shape(1, 2, RATE, LARGE * 3 / 4);
    put_noise("large", LARGE);
    await(has_large, 2);
    finish(2, 2 * LARGE, 110);
}

static void several_peers_supply_large_changes(void **state)
{
    char key[8];
    (void)state;
    begin(3);
    stop(2);
    for (int i = 0; i < 3; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        put_noise(key, LARGE);
    }
    put_noise("large", LARGE);
    shape(0, 2, RATE, 2 * DROP_BYTES);
    shape(1, 2, RATE, 3 * DROP_BYTES);
    start(2);
    await(has_large, 2);
    finish(2, 4 * LARGE, 130);
}

static void another_peer_continues_after_a_crash(void **state)
{
    (void)state;
    prepare(3, CHANGE);
    stop(1);
    shape(0, 2, RATE, 0);
    start(2);
    run(12000);
    stop(2);
    stop(0);
    start(1);
    start(2);
    await(has_large, 2);
    finish(2, LARGE, 115);
}

static void the_largest_change_crosses(void **state)
{
    const size_t len = sizeof noise - 1000;
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {noise, len}};
    struct scenario_path path;
    meshsync_sim_txn *txn = NULL;
    (void)state;
    begin(2);
    shape(0, 1, 1000000, 1000000);
    OK(meshsync_sim_txn_begin(sim, 0, &txn));
    OK(meshsync_sim_txn_put(txn, "reg", path_of(&path, "a", NULL), &value, NULL));
    OK(meshsync_sim_txn_put(txn, "reg", path_of(&path, "b", NULL), &value, NULL));
    OK(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL));
    run(90000);
    assert_true(has(1, "a", len) && has(1, "b", len));
    finish(1, 2 * len, 101);
}

static bool is_repaired(uint32_t node)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    return msy_store_damaged(msy_sim_node(sim, node)->store, lsns) == 0;
}

/* Changes a byte in the last large row of a table. Returns the first 8 bytes of its key. */
static uint64_t spoil(uint32_t node, enum msy_table table)
{
    static uint8_t copy[2 * LARGE];
    uint8_t key[32] = {0};
    meshsync_bytes name = {NULL, 0};
    meshsync_bytes value = {NULL, 0};
    struct msy_store_each row = {.table = table};
    OK(msy_store_begin(msy_sim_node(sim, node)->store, MSY_TXN_WRITE, &row.txn));
    while (msy_store_each(&row)) {
        if (row.value.len > 10000) {
            name = msy_bytes(memcpy(key, row.key.data, row.key.len), row.key.len);
            value = msy_bytes(memcpy(copy, row.value.data, row.value.len), row.value.len);
        }
    }
    copy[5000] ^= 1;
    OK(msy_store_put(row.txn, table, name, value, MSY_PUT_ANY));
    OK(msy_store_commit(row.txn));
    return msy_get_be64(key);
}

static void a_repair_resumes(void **state)
{
    struct msy_record record;
    struct msy_store_txn *txn = NULL;
    (void)state;
    for (uint64_t drop_bytes = 0; drop_bytes <= DROP_BYTES; drop_bytes += DROP_BYTES) {
        begin(2);
        put_noise("large", LARGE);
        settle();
        shape(0, 1, RATE, drop_bytes);
        const uint64_t lsn = spoil(1, MSY_TABLE_LOG);
        OK(msy_store_begin(msy_sim_node(sim, 1)->store, MSY_TXN_READ, &txn));
        assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_E_STORE_CORRUPT);
        msy_store_abort(txn);
        await(is_repaired, 1);
        assert_true(has_large(1));
        finish(1, LARGE, 102);
    }
}

static void sync_once(uint32_t node)
{
    run(1000);
    OK(meshsync_sim_meter(sim, node, MESHSYNC_METERED_NOTES, BUDGET));
    run(9000);
}

static void each_round_advances_by_its_budget(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 4 * FORMS; i++) {
        const enum form form = i / 4;
        const uint32_t metered = i % 2;
        uint32_t rounds = 0;
        prepare(2, form);
        OK(meshsync_sim_meter(sim, metered, MESHSYNC_METERED_NOTES, 0));
        start(1);
        for ((void)traffic(); !(form == TAG ? has_tag(1) : has_large(1)); rounds++) {
            assert_in_range(rounds, 0, LARGE / BUDGET + 1);
            if (i % 4 >= 2) {
                stop(1);
                start(1);
            }
            sync_once(metered);
            assert_in_range(traffic(), 0, BUDGET + 9000);
        }
        finish(1, 0, 0);
    }
}

/* Leaves one budget of the value in the store of node 1, and nothing in its memory. */
static void fetch_a_part(void)
{
    prepare(2, CHANGE);
    OK(meshsync_sim_meter(sim, 1, MESHSYNC_METERED_NOTES, 0));
    start(1);
    sync_once(1);
    stop(1);
    start(1);
    assert_in_range(stored(1), BUDGET - 2000, BUDGET + 2000);
    (void)traffic();
}

static void wrong_stored_bytes_are_replaced(void **state)
{
    (void)state;
    for (uint64_t rate = 0; rate <= RATE; rate += RATE) {
        fetch_a_part();
        shape(0, 1, rate, 0);
        (void)spoil(1, MSY_TABLE_NAMES);
        OK(meshsync_sim_meter(sim, 1, MESHSYNC_METERED_NOT, 0));
        await(has_large, 1);
        finish(1, LARGE, 200);
    }
}

static void erasing_deletes_the_received_part(void **state)
{
    struct scenario_path path;
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = "reg",
                                      .paths = path_of(&path, "large", NULL),
                                      .paths_count = 1};
    meshsync_erase_report report = {.size = sizeof report};
    (void)state;
    fetch_a_part();
    OK(meshsync_erase(space_of(0), &erasure, &report, NULL));
    settle();
    run(30000);
    (void)traffic();
    finish(1, 0, 0);
}

static void a_large_change_is_compressed(void **state)
{
    static const uint8_t zeros[3 * LARGE];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {zeros, sizeof zeros}};
    (void)state;
    begin(2);
    stop(1);
    OK(meshsync_sim_put(sim, 0, "reg", "zeros", &value));
    start(1);
    (void)traffic();
    settle();
    finish(1, 1000, 2000);
}

static void a_critical_change_of_another_space_interrupts(void **state)
{
    (void)state;
    begin(2);
    OK(meshsync_sim_space_select(sim, 1));
    OK(meshsync_sim_begin(sim, collections, 1, NULL));
    OK(meshsync_sim_collection_prioritize(sim, 0, collections, MESHSYNC_PRIORITY_CRITICAL, NULL));
    settle();
    shape(0, 1, 100000, 0);
    for (uint32_t space = 0; space < 2; space++) {
        OK(meshsync_sim_space_select(sim, space));
        put_noise("huge", 4 * LARGE);
        run(5000);
    }
    run(28000);
    assert_true(has(1, "huge", 4 * LARGE));
    run(20000);
    OK(meshsync_sim_space_select(sim, 0));
    assert_true(has(1, "huge", 4 * LARGE));
    finish(1, 8 * LARGE, 102);
}

static void the_oldest_parts_give_way(void **state)
{
    struct msy_store_txn *txn = NULL;
    struct msy_partial entry = {.sender = {0}};
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    begin(1);
    for (uint32_t i = 0; i < 320; i++) {
        const uint32_t len = i < 300 ? 1000 : sizeof noise;
        msy_put_be32(entry.mark.id, i);
        msy_put_be32(entry.mark.len, len);
        OK(msy_store_begin(msy_sim_node(sim, 0)->store, MSY_TXN_WRITE, &txn));
        OK(msy_partial_write(txn, &alloc, 1, &entry, msy_bytes(noise, len)));
        OK(msy_store_commit(txn));
        if (i == 299 || i == 319) {
            assert_int_equal(stored(0), (i == 299 ? 256 : 16) * (len + sizeof entry));
        }
    }
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_form_crosses_a_dropping_link),
        cmocka_unit_test(each_form_crosses_a_slow_link_once),
        cmocka_unit_test(a_tag_of_many_pages_fills_the_link),
        cmocka_unit_test(a_push_resumes_on_both_links_of_a_hub),
        cmocka_unit_test(several_peers_supply_large_changes),
        cmocka_unit_test(another_peer_continues_after_a_crash),
        cmocka_unit_test(the_largest_change_crosses),
        cmocka_unit_test(a_repair_resumes),
        cmocka_unit_test(each_round_advances_by_its_budget),
        cmocka_unit_test(wrong_stored_bytes_are_replaced),
        cmocka_unit_test(erasing_deletes_the_received_part),
        cmocka_unit_test(a_large_change_is_compressed),
        cmocka_unit_test(a_critical_change_of_another_space_interrupts),
        cmocka_unit_test(the_oldest_parts_give_way),
    };
    uint64_t x = 1;
    for (size_t i = 0; i < sizeof noise; i++) {
        x = x * 6364136223846793005u + 1;
        noise[i] = (uint8_t)(x >> 56);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
