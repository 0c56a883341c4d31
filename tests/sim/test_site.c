/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that the four nodes of a site fetch rows about once from a distant node, and that nothing
 * is requested again while it arrives. The oracle is the simulated network's count of bytes. */
#include <stdio.h>

#include "sim/scenario_fixture.h"
#include "tries.h"
#include "wire/message.h"

enum { FAR = 0, NODES = 5, ROWS = 300, ROW_BYTES = 4000, RATE = 100000, LATENCY_MS = 100 };
enum { TRANSFER_MS = ROWS * ROW_BYTES / RATE * 1000, STEP_MS = 50 };

static uint64_t seed;
static meshsync_sim_link uplink;
static struct msy_prng noise;

static void link_both(uint32_t a, uint32_t b, const meshsync_sim_link *link)
{
    assert_int_equal(meshsync_sim_link_set(sim, (meshsync_sim_pair){a, b}, link), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_link_set(sim, (meshsync_sim_pair){b, a}, link), MESHSYNC_OK);
}

static void set_uplinks(void)
{
    for (uint32_t i = 1; i < sim->nodes_count; i++) {
        link_both(FAR, i, &uplink);
    }
}

static void print_log(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    (void)level;
    print_message("%s %s\n", component, message);
}

static void create(uint32_t nodes)
{
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.log = number_of("MESHSYNC_VERBOSE", 0) != 0 ? print_log : NULL;
    options.seed = seed;
    options.nodes_count = nodes;
    options.latency_us_max = 1000;
    msy_prng_init(&noise, seed);
    assert_int_equal(meshsync_sim_new(&options, &sim, NULL), MESHSYNC_OK);
    sim->space_version = 2;
    sim->space_terms = (struct msy_terms){.compactable = true, .totals = true, .lenient = true};
    assert_int_equal(meshsync_sim_space_create(sim, FAR, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_collection_create(sim, FAR, collections, NULL), MESHSYNC_OK);
    uplink = (meshsync_sim_link){
        .size = sizeof uplink, .bytes_per_s = RATE, .latency_us_min = LATENCY_MS * 1000};
    set_uplinks();
}

static void join_all(void)
{
    for (uint32_t i = 1; i < sim->nodes_count; i++) {
        assert_int_equal(meshsync_sim_space_join(sim, i, NULL), MESHSYNC_OK);
        for (uint32_t k = 0; k < i; k++) {
            assert_int_equal(meshsync_sim_dial(sim, (meshsync_sim_pair){i, k}), MESHSYNC_OK);
        }
    }
}

static void start(uint32_t nodes)
{
    create(nodes);
    join_all();
    run(10000);
}

/* Writes rows that do not compress. */
static void import(uint32_t node, uint32_t rows, uint32_t rows_per_change)
{
    static uint64_t words[ROW_BYTES / 8];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES,
                                  .bytes = {(const uint8_t *)words, sizeof words}};
    for (uint32_t row = 0; row < rows;) {
        meshsync_sim_txn *txn = NULL;
        assert_int_equal(meshsync_sim_txn_begin(sim, node, &txn), MESHSYNC_OK);
        for (uint32_t i = 0; i < rows_per_change; i++) {
            struct scenario_path path;
            char key[16];
            (void)snprintf(key, sizeof key, "%u", row++);
            for (size_t k = 0; k < ROW_BYTES / 8; k++) {
                words[k] = msy_prng_next(&noise);
            }
            assert_int_equal(
                meshsync_sim_txn_put(txn, "reg", path_of(&path, key, NULL), &value, NULL),
                MESHSYNC_OK);
        }
        assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_EXPLICIT, NULL, NULL),
                         MESHSYNC_OK);
        run(5);
    }
    put(node, "last", "yes");
}

static void await_rows(uint64_t ms_max)
{
    uint64_t ms = 0;
    meshsync_entry entry;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        while (sim->nodes[i]->up && get(i, "reg", "last", NULL, &entry) != MESHSYNC_OK) {
            run(STEP_MS);
            ms += STEP_MS;
            assert_in_range(ms, 0, ms_max);
        }
    }
}

/* Awaits the rows, and limits the bytes on all uplinks to a percentage of one copy. */
static void finish(uint64_t ms_max, uint64_t percent_max)
{
    uint64_t bytes = 0;
    await_rows(ms_max);
    run(TRANSFER_MS); /* Late copies count too. */
    for (uint32_t i = 1; i < NODES; i++) {
        bytes += sim->paths[FAR][i].delivered_bytes + sim->paths[i][FAR].delivered_bytes;
    }
    print_message("%.2f copies\n", (double)bytes / (ROWS * ROW_BYTES));
    assert_in_range(bytes * 100 / (ROWS * ROW_BYTES), 100, percent_max);
    settle();
    end();
}

static uint32_t busiest(void)
{
    uint32_t node = 1;
    for (uint32_t i = 2; i < NODES; i++) {
        node =
            sim->paths[FAR][i].delivered_bytes > sim->paths[FAR][node].delivered_bytes ? i : node;
    }
    return node;
}

static void test_live_writes_of_any_size(void **state)
{
    static const uint32_t sizes[] = {1, 50, ROWS};
    (void)state;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        start(NODES);
        import(FAR, ROWS, sizes[i]);
        finish(TRANSFER_MS + 2000, 125);
    }
}

static void test_the_site_writes(void **state)
{
    (void)state;
    start(NODES);
    import(2, ROWS, 50);
    finish(TRANSFER_MS + 2000, 115);
}

static void test_catching_up(void **state)
{
    (void)state;
    start(NODES);
    for (uint32_t i = 1; i < NODES; i++) {
        assert_int_equal(meshsync_sim_crash(sim, i, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    }
    import(FAR, ROWS, 50);
    for (uint32_t i = 1; i < NODES; i++) { /* Two start together, and two later. */
        run(i > 2 ? 2000 : 0);
        assert_int_equal(meshsync_sim_restart(sim, i, NULL), MESHSYNC_OK);
    }
    finish(TRANSFER_MS, 125);
}

static void test_joining(void **state)
{
    (void)state;
    create(NODES);
    import(FAR, ROWS, 50);
    join_all();
    finish(TRANSFER_MS + 3000, 125);
}

static void test_joining_a_compacted_space(void **state)
{
    (void)state;
    create(NODES);
    import(FAR, ROWS, 50);
    import(FAR, ROWS, 50);
    assert_int_equal(msy_sim_compact(sim, FAR, UINT64_MAX, NULL), MESHSYNC_OK);
    join_all();
    finish(TRANSFER_MS + 8000, 125);
}

static void test_the_fetching_node_fails(void **state)
{
    (void)state;
    for (uint32_t dies = 0; dies < 2; dies++) {
        start(NODES);
        import(FAR, ROWS, 25);
        run(TRANSFER_MS / 2);
        assert_int_equal(dies ? meshsync_sim_crash(sim, busiest(), MESHSYNC_SIM_POWER)
                              : meshsync_sim_cut(sim, (meshsync_sim_pair){FAR, busiest()}),
                         MESHSYNC_OK);
        finish(TRANSFER_MS / 2 + 11000, 125); /* A cut shows only after three heartbeats. */
    }
}

static void test_a_dropping_uplink(void **state)
{
    (void)state;
    start(NODES);
    uplink.drop_after_ms = 5000;
    set_uplinks();
    import(FAR, ROWS, 10);
    finish(4 * TRANSFER_MS, 150);
}

static void test_an_older_source(void **state)
{
    const meshsync_sim_protocol older = {.size = sizeof older, .lacks = MSY_FEATURE_SITE};
    (void)state;
    start(NODES);
    assert_int_equal(meshsync_sim_protocol_set(sim, FAR, &older), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_crash(sim, FAR, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(sim, FAR, NULL), MESHSYNC_OK);
    run(10000);
    import(FAR, ROWS, ROWS);
    finish(TRANSFER_MS + 2000, 115);
}

static void test_small_changes_take_one_trip(void **state)
{
    (void)state;
    start(NODES);
    for (char text[] = "a"; text[0] <= 'z'; text[0]++) {
        put(FAR, "small", text);
        run(LATENCY_MS + 10);
        for (uint32_t i = 1; i < NODES; i++) {
            expect_text(i, "small", text);
        }
    }
    end();
}

/* Three nodes that are all distant. One has slow links, and may ask either of the others. */
static void test_an_arriving_change_is_not_requested_again(void **state)
{
    static const uint32_t sizes[][2] = {{100, 100}, {ROWS, ROWS}, {ROWS, 100}};
    (void)state;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const uint64_t payload = (uint64_t)sizes[i][0] * ROW_BYTES;
        create(3);
        uplink.bytes_per_s = 60000;
        set_uplinks();
        uplink.bytes_per_s = 0;
        link_both(1, 2, &uplink);
        join_all();
        for (uint32_t k = 0; k < 5; k++) { /* Prunes the redundant pushes. */
            run(3000);
            put(1, "small", "x");
        }
        import(1, sizes[i][0], sizes[i][1]);
        await_rows(payload / 55 + 3000);
        run(20000);
        assert_in_range(sim->paths[1][FAR].delivered_bytes + sim->paths[2][FAR].delivered_bytes,
                        payload, payload * 11 / 10);
        end();
    }
}

/* With these seeds, a request is due between the replica's answer to a push and its commit. */
static void test_an_accepted_change_is_not_requested_again(void **state)
{
    static const uint64_t seeds[] = {16, 42};
    const uint64_t own = seed;
    for (size_t i = 0; i < sizeof seeds / sizeof seeds[0]; i++) {
        seed = seeds[i];
        test_an_arriving_change_is_not_requested_again(state);
    }
    seed = own;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_live_writes_of_any_size),
        cmocka_unit_test(test_the_site_writes),
        cmocka_unit_test(test_catching_up),
        cmocka_unit_test(test_joining),
        cmocka_unit_test(test_joining_a_compacted_space),
        cmocka_unit_test(test_the_fetching_node_fails),
        cmocka_unit_test(test_a_dropping_uplink),
        cmocka_unit_test(test_an_older_source),
        cmocka_unit_test(test_small_changes_take_one_trip),
        cmocka_unit_test(test_an_arriving_change_is_not_requested_again),
        cmocka_unit_test(test_an_accepted_change_is_not_requested_again)};
    seed = number_of("MESHSYNC_SEED", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
