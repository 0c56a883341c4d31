/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests failure detection among MESHSYNC_MEMBERS_NODES nodes (default 100) on virtual time. All
 * nodes must learn of a crash within 10 s and notice nodes that return or leave. Idle nodes must
 * send no updates, and dead members must be dropped permanently. Stalled nodes must be suspected
 * far less often than with plain SWIM under the same stalls. Also runs on complete simulated nodes.
 * The seed is MESHSYNC_MESH_SEED (default 1).
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "presence/state.h"
#include "sim/cluster.h"
#include "swim_baseline.h"
#include "swim_sim.h"

enum { SETTLE_MS = 60000, MINUTE_MS = 60000, KNOWN_MS_MAX = 10000 };

static struct watchers all;
static uint32_t nodes_count = 100;
static uint64_t seed = 1;

static void grow(uint32_t count)
{
    watchers_init(&all, count, seed);
    for (uint32_t i = 0; i < count; i++) {
        watchers_start(&all, i);
    }
    watchers_run(&all, SETTLE_MS);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(watchers_count(&all, i, MSY_SWIM_ALIVE), count - 1);
    }
}

/* Until all who live take node for that; UINT64_MAX: not in time. */
static uint64_t known_ms(uint32_t node, enum msy_swim_state state, uint32_t viewers,
                         uint64_t ms_max)
{
    for (uint64_t ms = 0; ms <= ms_max; ms += 50) {
        if (watchers_count(&all, node, state) == viewers) {
            return ms;
        }
        watchers_run(&all, 50);
    }
    return UINT64_MAX;
}

static void test_idle_nodes_say_nothing(void **state)
{
    (void)state;
    grow(nodes_count);
    struct watchers_figures before = all.figures;
    watchers_run(&all, 5 * MINUTE_MS);
    double seconds = 300.0 * nodes_count;
    printf("%u nodes, idle: %.0f bytes/s per node with signs of life, %.2f of them for members\n",
           nodes_count, (double)(all.figures.bytes - before.bytes) / seconds,
           (double)(all.figures.member_bytes - before.member_bytes) / seconds);
    assert_int_equal(all.figures.member_bytes, before.member_bytes);
    assert_int_equal(all.figures.suspect_views, 0);
    watchers_fini(&all);
}

static void test_a_death_is_known_in_time(void **state)
{
    (void)state;
    uint64_t worst_ms = 0, sum_ms = 0;
    enum { CRASHES = 10 };
    grow(nodes_count);
    all.loss_percent = 1;
    struct watchers_figures before = all.figures;
    for (uint32_t i = 0; i < CRASHES; i++) {
        uint32_t node = i * 7 % nodes_count;
        watchers_run(&all, 10000 + msy_prng_below(&all.prng, 2000));
        watchers_crash(&all, node, false);
        uint64_t ms = known_ms(node, MSY_SWIM_DEAD, nodes_count - 1, 2 * KNOWN_MS_MAX);
        assert_true(ms <= KNOWN_MS_MAX);
        worst_ms = ms > worst_ms ? ms : worst_ms;
        sum_ms += ms;
        watchers_start(&all, node);
        assert_true(known_ms(node, MSY_SWIM_ALIVE, nodes_count - 1, 5000) != UINT64_MAX);
    }
    printf("%u nodes, 1 %% loss: a machine that is gone is dead to all after %.1f s (mean), %.1f s "
           "(worst)\n",
           nodes_count, (double)sum_ms / CRASHES / 1000, (double)worst_ms / 1000);
    assert_int_equal(all.figures.dead_views, before.dead_views);
    /* Who leaves is not suspected. */
    watchers_leave(&all, 3);
    assert_true(known_ms(3, MSY_SWIM_LEFT, nodes_count - 1, 3000) != UINT64_MAX);
    watchers_run(&all, MINUTE_MS);
    assert_int_equal(watchers_count(&all, 3, MSY_SWIM_LEFT), nodes_count - 1);
    watchers_fini(&all);
}

static void test_small_meshes(void **state)
{
    (void)state;
    for (uint32_t count = 2; count <= 9; count++) {
        grow(count);
        watchers_crash(&all, 0, false);
        assert_true(known_ms(0, MSY_SWIM_DEAD, count - 1, KNOWN_MS_MAX) != UINT64_MAX);
        watchers_start(&all, 0);
        assert_true(known_ms(0, MSY_SWIM_ALIVE, count - 1, 5000) != UINT64_MAX);
        assert_int_equal(watchers_count(&all, 1, MSY_SWIM_ALIVE), count - 1);
        watchers_crash(&all, 1, true);
        assert_true(known_ms(1, MSY_SWIM_DEAD, count - 1, KNOWN_MS_MAX) != UINT64_MAX);
        watchers_fini(&all);
    }
}

static void test_a_third_crashes_at_once(void **state)
{
    (void)state;
    uint32_t crashed = nodes_count * 3 / 10;
    uint64_t ms = 0;
    grow(nodes_count);
    for (uint32_t i = 0; i < crashed; i++) {
        watchers_crash(&all, i * 3, false);
    }
    for (uint32_t i = 0; i < crashed; i++) {
        uint64_t more_ms = known_ms(i * 3, MSY_SWIM_DEAD, nodes_count - crashed, 20000);
        assert_true(more_ms != UINT64_MAX);
        ms += more_ms;
    }
    printf("%u nodes, 30 %% gone at once: all of them dead to all others after %.1f s\n",
           nodes_count, (double)ms / 1000);
    watchers_fini(&all);
}

struct trial {
    const char *words;
    uint64_t minutes;
    struct spells_model model;
};

static struct plain plain;

static void plain_death(void)
{
    uint64_t sum_ms = 0;
    enum { CRASHES = 5 };
    plain_init(&plain, nodes_count, seed);
    for (uint32_t i = 0; i < CRASHES; i++) {
        plain_run(&plain, 10000);
        plain_crash(&plain, i);
        while (plain_count(&plain, i, MSY_SWIM_DEAD) < nodes_count - 1 - i) {
            plain_run(&plain, 50);
            sum_ms += 50;
        }
    }
    printf("%u nodes, plain SWIM: dead to all after %.1f s (mean)\n", nodes_count,
           (double)sum_ms / CRASHES / 1000);
    plain_fini(&plain);
}

static void compare(const struct trial *trial, uint64_t ms)
{
    grow(nodes_count);
    struct watchers_figures before = all.figures;
    watchers_starve(&all, 5, &trial->model);
    watchers_run(&all, ms);
    plain_init(&plain, nodes_count, seed);
    plain_starve(&plain, 5, &trial->model);
    plain_run(&plain, ms);
    const struct watchers_figures *ours = &all.figures, *theirs = &plain.figures;
    uint64_t accused = ours->accused - before.accused;
    uint64_t suspect = ours->suspect_views - before.suspect_views;
    uint64_t dead = ours->dead_views - before.dead_views;
    printf("%u nodes, 5 %% stall %s, %" PRIu64 " min: false suspicions %" PRIu64
           ", plain SWIM %" PRIu64 "; believed by nodes %" PRIu64 ", %" PRIu64
           "; false deaths believed %" PRIu64 ", %" PRIu64 "\n",
           nodes_count, trial->words, ms / MINUTE_MS, accused, theirs->accused, suspect,
           theirs->suspect_views, dead, theirs->dead_views);
    assert_true(theirs->accused > 0);
    assert_true(accused * 20 <= theirs->accused);
    assert_true(suspect * 20 <= theirs->suspect_views);
    (void)dead;
    plain_fini(&plain);
    watchers_fini(&all);
}

static void test_starved_nodes_are_not_accused(void **state)
{
    (void)state;
    static const struct trial trials[] = {
        {"for 1 to 5 s", 4, {1000, 5000, 500, 5000}},
        {"for 2 to 8 s", 5, {2000, 8000, 500, 5000}},
        {"for 5 to 15 s", 10, {5000, 15000, 500, 5000}},
    };
    plain_death();
    for (uint32_t i = 0; i < sizeof trials / sizeof trials[0]; i++) {
        compare(&trials[i], trials[i].minutes * MINUTE_MS);
    }
}

/* --- whole nodes ----------------------------------------------------------------------------- */

static meshsync_sim *sim;

static void must(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s", meshsync_strerror(status), error->message);
    }
}

static void make_nodes(uint32_t count)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed;
    options.nodes_count = count;
    must(meshsync_sim_new(&options, &sim, &error), &error);
}

/* What viewer takes node for; 0: it does not know it. */
static int32_t seen_as(uint32_t viewer, uint32_t node, meshsync_member_info *info)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    assert_int_equal(meshsync_sim_node_id(sim, node, id), MESHSYNC_OK);
    for (uint32_t i = 0;; i++) {
        *info = (meshsync_member_info){.size = sizeof *info};
        if (msy_mesh_member_at(sim->nodes[viewer]->mesh, i, info) != MESHSYNC_OK) {
            return 0;
        }
        if (memcmp(info->id, id, sizeof id) == 0) {
            return info->state;
        }
    }
}

/* Until all others who run take node for that. */
static uint64_t nodes_known_ms(uint32_t node, int32_t state, uint64_t ms_max)
{
    meshsync_member_info info;
    for (uint64_t ms = 0; ms <= ms_max; ms += 100) {
        bool all_know = true;
        for (uint32_t i = 0; i < sim->nodes_count; i++) {
            all_know =
                all_know && (i == node || !sim->nodes[i]->up || seen_as(i, node, &info) == state);
        }
        if (all_know) {
            return ms;
        }
        assert_int_equal(meshsync_sim_run_for(sim, 100), MESHSYNC_OK);
    }
    return UINT64_MAX;
}

/* The least time until anybody dials node, who is dead; UINT64_MAX: nobody will. */
static uint64_t dialled_after_ms(uint32_t node)
{
    uint64_t least_ms = UINT64_MAX;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    assert_int_equal(meshsync_sim_node_id(sim, node, id), MESHSYNC_OK);
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        const struct msy_mesh *mesh = sim->nodes[i]->mesh;
        for (uint32_t k = 0; mesh != NULL && k < mesh->presence->addresses_count; k++) {
            const struct msy_mesh_address *address = mesh->presence->addresses[k];
            if (address->has_device && address->link == 0 &&
                memcmp(address->device, id, sizeof id) == 0) {
                uint64_t after_ms = address->retry_at_ms - mesh->now_ms;
                least_ms = after_ms < least_ms ? after_ms : least_ms;
            }
        }
    }
    return least_ms;
}

static void test_whole_nodes_know_who_is_alive(void **state)
{
    (void)state;
    static const meshsync_sim_collection collections[] = {
        {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW}};
    enum { NODES = 12, GONE = 3, KILLED = 5, LEAVES = 7 };
    meshsync_error error = {0};
    meshsync_member_info info;
    make_nodes(NODES);
    must(meshsync_sim_begin(sim, collections, 1, &error), &error);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(nodes_known_ms(i, MESHSYNC_MEMBER_ALIVE, 5000) != UINT64_MAX);
        assert_int_equal(seen_as(i, i, &info), MESHSYNC_MEMBER_ALIVE);
        assert_int_equal(info.self, 1);
    }
    assert_int_equal(meshsync_sim_crash(sim, GONE, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    uint64_t gone_ms = nodes_known_ms(GONE, MESHSYNC_MEMBER_DEAD, KNOWN_MS_MAX);
    assert_int_equal(seen_as(0, GONE, &info), MESHSYNC_MEMBER_DEAD);
    assert_int_equal(info.in_session, 0);
    printf("%d whole nodes: one without power is dead to all after %" PRIu64 " ms: \"%s\"\n", NODES,
           gone_ms, info.reason);
    assert_true(gone_ms != UINT64_MAX && info.reason[0] != '\0');
    assert_in_range(dialled_after_ms(GONE), 4000, MSY_DIAL_BACKOFF_MS_MAX); /* Not eagerly. */
    must(meshsync_sim_restart(sim, GONE, &error), &error);
    uint64_t back_ms = nodes_known_ms(GONE, MESHSYNC_MEMBER_ALIVE, KNOWN_MS_MAX);
    assert_int_equal(meshsync_sim_crash(sim, KILLED, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    uint64_t killed_ms = nodes_known_ms(KILLED, MESHSYNC_MEMBER_DEAD, KNOWN_MS_MAX);
    struct msy_mesh_event stop = {.type = MSY_MESH_STOP};
    msy_sim_node_mesh(sim->nodes[LEAVES], &stop);
    uint64_t left_ms = nodes_known_ms(LEAVES, MESHSYNC_MEMBER_LEFT, KNOWN_MS_MAX);
    printf("  it returned: known after %" PRIu64 " ms; one was killed: %" PRIu64
           " ms; one said goodbye: %" PRIu64 " ms\n",
           back_ms, killed_ms, left_ms);
    assert_true(back_ms != UINT64_MAX && killed_ms != UINT64_MAX && left_ms != UINT64_MAX);
    meshsync_sim_free(sim);
}

/* 0 and 1 share a space, 1 and 2 another: 0 and 2 must not hear of each other. */
static void test_members_of_other_spaces_stay_unknown(void **state)
{
    (void)state;
    meshsync_error error = {0};
    meshsync_member_info info;
    make_nodes(3);
    for (uint32_t space = 0; space < 2; space++) {
        const meshsync_sim_pair pair = {space + 1, space};
        assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
        must(meshsync_sim_space_create(sim, space, &error), &error);
        assert_int_equal(meshsync_sim_dial(sim, pair), MESHSYNC_OK);
        must(meshsync_sim_space_join(sim, space + 1, &error), &error);
        assert_int_equal(meshsync_sim_run_for(sim, 10000), MESHSYNC_OK);
    }
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(seen_as(1, i, &info), MESHSYNC_MEMBER_ALIVE);
        assert_int_equal(seen_as(i, 1, &info), MESHSYNC_MEMBER_ALIVE);
    }
    assert_int_equal(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    for (uint32_t i = 0; i < 200; i++) {
        assert_int_equal(seen_as(0, 2, &info), 0);
        assert_int_equal(meshsync_sim_run_for(sim, 100), MESHSYNC_OK);
    }
    assert_int_equal(seen_as(1, 2, &info), MESHSYNC_MEMBER_DEAD);
    meshsync_sim_free(sim);
}

/* A node that does not gossip, as with a read key, is watched by its direct peers. */
static void test_a_node_without_gossip_is_watched(void **state)
{
    (void)state;
    static const meshsync_sim_collection collections[] = {
        {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW}};
    const meshsync_sim_protocol silent = {.size = sizeof silent,
                                          .lacks = ~(uint64_t)MSY_FEATURES_REQUIRED};
    meshsync_error error = {0};
    make_nodes(4);
    assert_int_equal(meshsync_sim_protocol_set(sim, 2, &silent), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    must(meshsync_sim_restart(sim, 2, &error), &error);
    must(meshsync_sim_begin(sim, collections, 1, &error), &error);
    assert_true(nodes_known_ms(2, MESHSYNC_MEMBER_ALIVE, 5000) != UINT64_MAX);
    assert_int_equal(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    assert_true(nodes_known_ms(2, MESHSYNC_MEMBER_DEAD, KNOWN_MS_MAX) != UINT64_MAX);
    must(meshsync_sim_restart(sim, 2, &error), &error);
    assert_true(nodes_known_ms(2, MESHSYNC_MEMBER_ALIVE, 20000) != UINT64_MAX);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_small_meshes),
        cmocka_unit_test(test_idle_nodes_say_nothing),
        cmocka_unit_test(test_a_death_is_known_in_time),
        cmocka_unit_test(test_a_third_crashes_at_once),
        cmocka_unit_test(test_starved_nodes_are_not_accused),
        cmocka_unit_test(test_whole_nodes_know_who_is_alive),
        cmocka_unit_test(test_members_of_other_spaces_stay_unknown),
        cmocka_unit_test(test_a_node_without_gossip_is_watched),
    };
    const char *text = getenv("MESHSYNC_MEMBERS_NODES");
    nodes_count = text != NULL ? (uint32_t)strtoul(text, NULL, 10) : nodes_count;
    text = getenv("MESHSYNC_MESH_SEED");
    seed = text != NULL ? strtoull(text, NULL, 10) : seed;
    printf("seed %" PRIu64 "\n", seed);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
