/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that the simulator applies or rejects each argument, so that a test never silently runs a
 * different scenario.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <meshsync/sim.h>

static const meshsync_sim_collection notes = {"notes", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
static meshsync_sim *sim;

static int setup(void **state)
{
    meshsync_sim_options options;
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = 2;
    assert_int_equal(meshsync_sim_new(&options, &sim, NULL), MESHSYNC_OK);
    return meshsync_sim_begin(sim, &notes, 1, NULL);
}

static int teardown(void **state)
{
    (void)state;
    meshsync_sim_free(sim);
    return 0;
}

static void test_unknown_numbers_are_refused(void **state)
{
    const meshsync_sim_collection untyped = {.name = "untyped", .view = MESHSYNC_VIEW_LWW};
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1);
    const meshsync_condition unknown = {.kind = 9};
    meshsync_sim_txn *txn = NULL;
    (void)state;
    assert_int_equal(meshsync_sim_collection_create(sim, 0, &untyped, NULL), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_collection_prioritize(sim, 0, &notes, (meshsync_priority)3, NULL),
                     MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_crash(sim, 0, (meshsync_sim_crash_kind)9), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_disk_lose(sim, 0, (meshsync_sim_disk_kind)9, NULL),
                     MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_txn_begin(sim, 0, &txn), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_put(txn, "notes", &path, &value, &unknown),
                     MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_txn_delete(txn, "notes", &path, &unknown), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_txn_commit(txn, (meshsync_sim_grouping)9, NULL, NULL),
                     MESHSYNC_E_INVALID);
}

static void test_a_minimum_latency_applies_without_a_maximum(void **state)
{
    meshsync_sim_link link = {.size = sizeof link, .latency_us_min = 900000, .latency_us_max = 1};
    const meshsync_sim_pair pair = {0, 1};
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_entry entry;
    (void)state;
    assert_int_equal(meshsync_sim_settle(sim, 60000, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_link_set(sim, pair, &link), MESHSYNC_E_INVALID);
    link.latency_us_max = 0;
    assert_int_equal(meshsync_sim_link_set(sim, pair, &link), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_put(sim, 0, "notes", "k", &value), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 800), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_get(sim, 1, "notes", &path, &entry), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(meshsync_sim_settle(sim, 60000, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_get(sim, 1, "notes", &path, &entry), MESHSYNC_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_unknown_numbers_are_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_minimum_latency_applies_without_a_maximum, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
