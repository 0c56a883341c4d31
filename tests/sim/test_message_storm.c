/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a bad network causes no message storm. Nodes write at a steady rate on a healthy
 * network, then with flapping links, one-way links and 20% churn per minute. Traffic may not exceed
 * three times the healthy level, and the nodes must converge afterwards.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>

#include <meshsync/sim.h>

enum { NODES = 20, SECONDS = 300, SETTLE_MS = 60000, REST_MS = 60000, CHURNED = NODES / 5 };
enum { DOWN_SECONDS = 10, MINUTE = 60, KEYS = 50 };

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW}};

static meshsync_sim *sim;
static uint64_t number;

static void must(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s", meshsync_strerror(status), error->message);
    }
}

static meshsync_sim_stats stats(void)
{
    meshsync_sim_stats all = {.size = sizeof all};
    assert_int_equal(meshsync_sim_get_stats(sim, &all), MESHSYNC_OK);
    return all;
}

static meshsync_sim_pair some_pair(void)
{
    meshsync_sim_pair pair = {.from = (uint32_t)meshsync_sim_draw(sim, NODES)};
    pair.to = (pair.from + 1 + (uint32_t)meshsync_sim_draw(sim, NODES - 1)) % NODES;
    return pair;
}

static void quiet_second(uint32_t second)
{
    (void)second;
}

/* Links are broken, with notice and without, and cut for a while: some twenty in a second. */
static void flapping_second(uint32_t second)
{
    static meshsync_sim_pair cut[SECONDS];
    for (int i = 0; i < NODES / 2; i++) {
        assert_int_equal(meshsync_sim_reset(sim, some_pair()), MESHSYNC_OK);
        assert_int_equal(meshsync_sim_half_open(sim, some_pair()), MESHSYNC_OK);
    }
    cut[second] = some_pair();
    assert_int_equal(meshsync_sim_cut(sim, cut[second]), MESHSYNC_OK);
    if (second >= DOWN_SECONDS) {
        assert_int_equal(meshsync_sim_heal(sim, cut[second - DOWN_SECONDS]), MESHSYNC_OK);
    }
}

/* One direction of every fifth link stops at the beginning. */
static void one_way_second(uint32_t second)
{
    const meshsync_sim_link stopped = {.size = sizeof stopped, .cut = 1};
    for (uint32_t from = 0; from < NODES && second == 0; from++) {
        for (uint32_t to = 0; to < NODES; to++) {
            if (from != to && (from + 3 * to) % 10 == 0) {
                const meshsync_sim_pair pair = {from, to};
                assert_int_equal(meshsync_sim_link_set(sim, pair, &stopped), MESHSYNC_OK);
            }
        }
    }
}

/* A fifth of the nodes ends in each minute, half of them without notice, and comes back. */
static void churning_second(uint32_t second)
{
    static uint32_t down[SECONDS];
    meshsync_error error = {0};
    if (second % (MINUTE / CHURNED) == 0) {
        uint32_t node = (uint32_t)meshsync_sim_draw(sim, NODES);
        down[second] = node;
        if (meshsync_sim_node_is_up(sim, node)) {
            assert_int_equal(
                meshsync_sim_crash(sim, node,
                                   second % 2 == 0 ? MESHSYNC_SIM_POWER : MESHSYNC_SIM_KILL),
                MESHSYNC_OK);
        }
    }
    if (second >= DOWN_SECONDS && (second - DOWN_SECONDS) % (MINUTE / CHURNED) == 0) {
        uint32_t node = down[second - DOWN_SECONDS];
        if (!meshsync_sim_node_is_up(sim, node)) {
            must(meshsync_sim_restart(sim, node, &error), &error);
        }
    }
}

/* One write in a second somewhere; returns the bytes that all nodes sent. */
static uint64_t watch(const char *what, void (*trouble)(uint32_t second))
{
    meshsync_error error = {0};
    meshsync_sim_stats before = stats();
    for (uint32_t second = 0; second < SECONDS; second++) {
        char key[24];
        uint32_t node = (uint32_t)meshsync_sim_draw(sim, NODES);
        const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = (int64_t)number++};
        trouble(second);
        /* Keys of its own: at shared ones changes grow with the number of earlier writers. */
        (void)snprintf(key, sizeof key, "%u/%u", (unsigned)node,
                       (unsigned)meshsync_sim_draw(sim, KEYS));
        if (meshsync_sim_node_is_up(sim, node)) {
            assert_int_equal(meshsync_sim_put(sim, node, "reg", key, &value), MESHSYNC_OK);
        }
        assert_int_equal(meshsync_sim_run_for(sim, 1000), MESHSYNC_OK);
    }
    meshsync_sim_stats after = stats();
    must(meshsync_sim_settle(sim, SETTLE_MS, &error), &error);
    assert_int_equal(meshsync_sim_run_for(sim, REST_MS), MESHSYNC_OK);
    uint64_t bytes = after.bytes - before.bytes;
    (void)printf("%s: %.0f bytes/s per node, %llu connections, %llu changes received, %llu of them "
                 "twice\n",
                 what, (double)bytes / SECONDS / NODES,
                 (unsigned long long)(after.connections - before.connections),
                 (unsigned long long)(after.changes_in - before.changes_in),
                 (unsigned long long)(after.duplicates - before.duplicates));
    return bytes;
}

static void a_bad_network_makes_no_storm(void **state)
{
    static const struct {
        const char *what;
        void (*trouble)(uint32_t second);
    } bad[] = {{"links flap", flapping_second},
               {"a tenth of the directions is stopped", one_way_second},
               {"a fifth of the nodes ends in each minute", churning_second}};
    meshsync_sim_options options;
    meshsync_error error = {0};
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 11;
    options.nodes_count = NODES;
    must(meshsync_sim_new(&options, &sim, &error), &error);
    must(meshsync_sim_begin(sim, collections, 1, &error), &error);
    must(meshsync_sim_settle(sim, SETTLE_MS, &error), &error);
    uint64_t calm = watch("calm", quiet_second);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        uint64_t bytes = watch(bad[i].what, bad[i].trouble);
        (void)printf("  %.2f of the calm\n", (double)bytes / (double)calm);
        assert_true(bytes <= 3 * calm);
    }
    assert_int_equal(stats().alarms, 0);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_bad_network_makes_no_storm)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
