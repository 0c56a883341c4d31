/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that simulated nodes which know one or two seed addresses form one mesh with few sessions
 * per node. Changes must reach all nodes over several hops with few duplicates, even if a third of
 * the nodes crash at once. Hub-and-spoke layouts, relays and spaces with few members must keep the
 * sessions that they need. Reads MESHSYNC_NODES (default 50) and MESHSYNC_MESH_SEED. An argument
 * selects a single test.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/meshsync.h>

#include "peer/machine.h"
#include "presence/neighbour_selection.h"
#include "presence/state.h"
#include "replica/machine.h"
#include "sim/cluster.h"

enum { SEEDS = 2, SETTLE_MS = 120000, CALM_MS = 60000, WRITERS = 10, ROUNDS = 20 };

static meshsync_sim *sim;
static uint32_t nodes_count = 50;
static uint64_t seed = 1;
static bool administered; /* The next space has version 2. */
static int64_t number;
static uint32_t waiting; /* Writes that are not answered. */

static void must(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s", meshsync_strerror(status), error->message);
    }
}

static void print_log(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    (void)level;
    (void)fprintf(stderr, "%8llu %s: %s\n",
                  (unsigned long long)(sim != NULL ? meshsync_sim_now_us(sim) / 1000 : 0),
                  component, message);
}

static void run(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

static void begin(uint32_t count)
{
    const meshsync_sim_collection collection = {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed;
    options.nodes_count = count;
    options.log = getenv("MESHSYNC_TEST_LOG") != NULL ? print_log : NULL;
    must(meshsync_sim_new(&options, &sim, &error), &error);
    sim->space_version = administered ? 2 : 1;
    sim->space_terms.totals = true;
    administered = false;
    must(meshsync_sim_space_create(sim, 0, &error), &error);
    must(meshsync_sim_collection_create(sim, 0, &collection, &error), &error);
}

static void dial(uint32_t from, uint32_t to)
{
    const meshsync_sim_pair pair = {from, to};
    assert_int_equal(meshsync_sim_dial(sim, pair), MESHSYNC_OK);
}

/* They come one after the other, and know the seeds only. */
static void grow(void)
{
    meshsync_error error = {0};
    begin(nodes_count);
    for (uint32_t i = 1; i < nodes_count; i++) {
        must(meshsync_sim_space_join(sim, i, &error), &error);
        for (uint32_t k = 0; k < SEEDS && k < i; k++) {
            dial(i, k);
        }
        run(50);
    }
    run(SETTLE_MS);
    must(meshsync_sim_converged(sim, &error), &error);
}

static void committed(void *user, meshsync_status status, const meshsync_token *token)
{
    (void)user;
    (void)token;
    assert_int_equal(status, MESHSYNC_OK);
    waiting -= 1;
}

static void put(uint32_t node)
{
    char key[24];
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = number};
    (void)snprintf(key, sizeof key, "%lld", (long long)number % 100);
    const meshsync_bytes part = {(const uint8_t *)key, strlen(key)};
    const meshsync_path path = {&part, 1};
    number += 1;
    waiting += 1;
    meshsync_sim_txn *txn = NULL;
    assert_int_equal(meshsync_sim_txn_begin(sim, node, &txn), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_put(txn, "reg", &path, &value, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, committed, NULL),
                     MESHSYNC_OK);
}

static meshsync_sim_stats stats(void)
{
    meshsync_sim_stats all = {.size = sizeof all};
    assert_int_equal(meshsync_sim_get_stats(sim, &all), MESHSYNC_OK);
    return all;
}

static uint32_t sessions(uint32_t node)
{
    struct msy_mesh_stats mesh;
    if (!sim->nodes[node]->up) {
        return 0;
    }
    msy_mesh_get_stats(sim->nodes[node]->mesh, &mesh);
    return (uint32_t)mesh.sessions;
}

struct spread {
    uint32_t least, most;
    double mean;
};

static struct spread count_sessions(void)
{
    struct spread spread = {.least = UINT32_MAX};
    uint32_t up = 0;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        if (sim->nodes[i]->up) {
            uint32_t count = sessions(i);
            spread.least = count < spread.least ? count : spread.least;
            spread.most = count > spread.most ? count : spread.most;
            spread.mean += count;
            up += 1;
        }
    }
    spread.mean /= up;
    return spread;
}

/* Ms until what was written is at all that run; all of limit_ms when it does not get there. */
static uint64_t until_all_have(uint64_t limit_ms)
{
    meshsync_error error = {0};
    uint64_t ms = 0;
    while (ms < limit_ms) {
        run(5);
        ms += 5;
        if (waiting == 0 && meshsync_sim_converged(sim, &error) == MESHSYNC_OK) {
            return ms;
        }
    }
    return limit_ms;
}

static void few_sessions_are_enough(void **state)
{
    (void)state;
    grow();
    struct spread spread = count_sessions();
    meshsync_sim_stats before = stats();
    run(CALM_MS);
    meshsync_sim_stats calm = stats();
    (void)printf(
        "%u nodes that know %u seeds: %u to %u sessions, on average %.1f; idle %.0f bytes/s "
        "per node, %llu connections in a minute\n",
        nodes_count, SEEDS, spread.least, spread.most, spread.mean,
        (double)(calm.bytes - before.bytes) * 1000 / CALM_MS / nodes_count,
        (unsigned long long)(calm.connections - before.connections));
    for (uint32_t i = 0; i < ROUNDS; i++) {
        before = i == ROUNDS / 4 ? stats() : before; /* Trees grow with the first changes. */
        for (uint32_t k = 0; k < WRITERS; k++) {
            put(k * nodes_count / WRITERS);
            run(30);
        }
        run(700);
    }
    run(2000);
    calm = stats();
    double again = 100 * (double)(calm.duplicates - before.duplicates) /
                   (double)(calm.changes_in - before.changes_in);
    put(nodes_count - 1);
    uint64_t ms = until_all_have(10000);
    (void)printf("  %u writers: %.2f %% duplicates; a change is everywhere after %llu ms\n",
                 WRITERS, again, (unsigned long long)ms);
    assert_true(spread.mean >= 5 && spread.mean <= 8.5);
    assert_true(spread.most <= 16);
    assert_true(ms < 10000);
    assert_true(again <= 2);
    meshsync_sim_free(sim);
}

/* Ms until the first so many nodes have as long a log as the founder. */
static uint64_t until_logs_follow(uint32_t count)
{
    uint64_t ms = 0;
    for (uint32_t i = 1; i < count; i++) {
        while (waiting > 0 || sim->nodes[i]->replica->lsn_last < sim->nodes[0]->replica->lsn_last) {
            run(1);
            ms += 1;
            assert_true(ms < SETTLE_MS);
        }
    }
    return ms;
}

static void a_removal_spreads_like_a_put(void **state)
{
    meshsync_error error = {0};
    meshsync_node *founder = NULL;
    meshsync_space *space = NULL;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    uint64_t put_ms = 0;
    (void)state;
    administered = true;
    grow();
    for (uint32_t i = 0; i < 5; i++) { /* Trees grow with the first changes. */
        put(0);
        put_ms = until_logs_follow(nodes_count);
        run(2000);
    }
    must(meshsync_sim_node(sim, 0, &founder, &error), &error);
    must(meshsync_space_at(founder, 0, &space), &error);
    must(meshsync_sim_node_id(sim, nodes_count - 1, device), &error);
    must(meshsync_access_revoke(space, device, MESHSYNC_REVOKE_DEVICE, &error), &error);
    const uint64_t ms = until_logs_follow(nodes_count - 1);
    (void)printf("%u nodes: a put is everywhere after %llu ms, a removal after %llu ms\n",
                 nodes_count, (unsigned long long)put_ms, (unsigned long long)ms);
    assert_true(ms > 0 && ms <= 2 * put_ms + 250); /* The tree may have led through who is out. */
    meshsync_sim_free(sim);
}

/* In how many views of those who run a node stands: as a neighbour, or as somebody to turn to. */
static uint32_t views_with(uint32_t node)
{
    struct msy_neighbours_device device;
    uint32_t count = 0;
    assert_int_equal(meshsync_sim_node_id(sim, node, device.key), MESHSYNC_OK);
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        const struct msy_mesh *mesh = sim->nodes[i]->up ? sim->nodes[i]->mesh : NULL;
        count += mesh != NULL && msy_neighbours_knows(&mesh->presence->neighbours.views, &device)
                     ? 1
                     : 0;
    }
    return count;
}

/* Sum over nodes that are up, or are not. */
static uint32_t views_of(bool up)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        count += meshsync_sim_node_is_up(sim, i) == up ? views_with(i) : 0;
    }
    return count;
}

/* What members say empties the views of the dead, and nobody brings them back by showing them. */
static void the_dead_leave_the_views(void)
{
    enum { KNOWN_MS = 10000, WATCHED_S = 60 };
    uint32_t before = views_of(false);
    run(KNOWN_MS);
    uint32_t most = 0;
    for (uint32_t i = 0; i < WATCHED_S; i++) {
        uint32_t count = views_of(false);
        most = count > most ? count : most;
        run(1000);
    }
    (void)printf("  places of the dead in views: %u at first, at most %u from 10 s on\n", before,
                 most);
    assert_true(before > 0);
    assert_int_equal(most, 0);
}

static void a_third_crashes_at_once(void **state)
{
    meshsync_error error = {0};
    (void)state;
    grow();
    for (uint32_t left = nodes_count * 3 / 10; left > 0;) {
        uint32_t node = (uint32_t)meshsync_sim_draw(sim, nodes_count);
        if (meshsync_sim_node_is_up(sim, node)) {
            assert_int_equal(meshsync_sim_crash(sim, node, MESHSYNC_SIM_POWER), MESHSYNC_OK);
            left -= 1;
        }
    }
    uint32_t writer = 0;
    while (!meshsync_sim_node_is_up(sim, writer)) {
        writer += 1;
    }
    put(writer);
    uint64_t ms = until_all_have(10000);
    (void)printf("%u nodes, 30 %% lose power at once: a change of that moment is everywhere after "
                 "%llu ms\n",
                 nodes_count, (unsigned long long)ms);
    assert_true(ms <= 10000);
    the_dead_leave_the_views();
    struct spread spread = count_sessions();
    (void)printf("  then %u to %u sessions, on average %.1f\n", spread.least, spread.most,
                 spread.mean);
    assert_true(spread.least >= 3 && spread.mean <= 9);
    uint32_t back = 0;
    while (meshsync_sim_node_is_up(sim, back)) {
        back += 1;
    }
    must(meshsync_sim_restart(sim, back, &error), &error);
    dial(back, writer); /* Both seeds may be gone. */
    run(1000);
    (void)printf("  one returns: after a second it stands in %u views\n", views_with(back));
    assert_true(views_with(back) > MSY_NEIGHBOURS_ACTIVE_MAX);
    must(meshsync_sim_settle(sim, SETTLE_MS, &error), &error);
    meshsync_sim_free(sim);
}

static void join_all(void)
{
    meshsync_error error = {0};
    for (uint32_t i = 1; i < sim->nodes_count; i++) {
        must(meshsync_sim_space_join(sim, i, &error), &error);
    }
}

static void cut(uint32_t a, uint32_t b)
{
    const meshsync_sim_pair pair = {a, b};
    assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
}

/* Even and odd nodes do not reach each other until each half takes the other for dead. */
/* Of the nodes with even numbers, and of those with odd ones. */
static void cut_halves(void)
{
    for (uint32_t i = 0; i < nodes_count; i++) {
        for (uint32_t k = 1 - i % 2; k < nodes_count; k += 2) {
            cut(i, k);
        }
    }
}

static void heal_halves(void)
{
    for (uint32_t i = 0; i < nodes_count; i++) {
        for (uint32_t k = 1 - i % 2; k < nodes_count; k += 2) {
            const meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_heal(sim, pair), MESHSYNC_OK);
        }
    }
}

static void halves_that_took_each_other_for_dead_meet_again(void **state)
{
    enum { APART_MS = 180000, TOGETHER_MS_MAX = 15000 };
    (void)state;
    grow();
    cut_halves();
    run(APART_MS);
    put(0);
    put(1);
    run(1000);
    heal_halves();
    uint64_t ms = until_all_have(TOGETHER_MS_MAX);
    run(SETTLE_MS);
    struct spread spread = count_sessions();
    put(0);
    uint64_t later_ms = until_all_have(10000);
    (void)printf("two halves of %u nodes, apart for three minutes: their changes meet %llu ms "
                 "after the cut ended; two minutes later a change is everywhere after %llu ms, "
                 "with %u to %u sessions\n",
                 nodes_count, (unsigned long long)ms, (unsigned long long)later_ms, spread.least,
                 spread.most);
    assert_true(ms < TOGETHER_MS_MAX);
    assert_true(later_ms < 1000);
    meshsync_sim_free(sim);
}

/* What nodes were told to dial is no more: they have only each other's addresses, and must have
 * kept them. */
static void halves_whose_seeds_are_gone_meet_again(void **state)
{
    enum { NODES = 24, APART_MS = 1800000, TOGETHER_MS_MAX = 15000 };
    uint32_t all = nodes_count;
    (void)state;
    nodes_count = NODES;
    grow();
    cut_halves();
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(meshsync_sim_crash(sim, i, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    }
    run(APART_MS);
    put(2);
    put(3);
    run(1000);
    heal_halves();
    uint64_t ms = until_all_have(TOGETHER_MS_MAX);
    (void)printf("two halves of %u nodes, apart for half an hour, their seeds gone: their changes "
                 "meet %llu ms after the cut ended\n",
                 nodes_count, (unsigned long long)ms);
    assert_true(ms < TOGETHER_MS_MAX);
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Each spoke reaches the hub only, and hears of all others. */
static void a_hub_keeps_its_spokes(void **state)
{
    enum { SPOKES = 30 };
    (void)state;
    begin(1 + SPOKES);
    for (uint32_t i = 1; i <= SPOKES; i++) {
        for (uint32_t k = i + 1; k <= SPOKES; k++) {
            cut(i, k);
        }
        dial(i, 0);
    }
    join_all();
    run(SETTLE_MS);
    meshsync_sim_stats before = stats();
    assert_int_equal(sessions(0), SPOKES);
    run(2 * SETTLE_MS);
    meshsync_sim_stats calm = stats();
    assert_int_equal(sessions(0), SPOKES);
    put(SPOKES);
    uint64_t ms = until_all_have(10000);
    (void)printf(
        "a hub with %d spokes: %u sessions, idle %.0f bytes/s per node, %llu connections in "
        "four minutes; a spoke's change is everywhere after %llu ms\n",
        SPOKES, sessions(0),
        (double)(calm.bytes - before.bytes) * 1000 / (2 * SETTLE_MS) / (1 + SPOKES),
        (unsigned long long)(calm.connections - before.connections), (unsigned long long)ms);
    assert_true(ms < 1000);
    meshsync_sim_free(sim);
}

/* Two sides of twelve nodes that never meet, and one node that both reach. */
static void a_relay_joins_two_sides(void **state)
{
    enum { SIDE = 12, RELAY = 0 };
    (void)state;
    begin(1 + 2 * SIDE);
    for (uint32_t i = 1; i <= SIDE; i++) {
        for (uint32_t k = SIDE + 1; k <= 2 * SIDE; k++) {
            cut(i, k);
        }
    }
    for (uint32_t i = 1; i <= 2 * SIDE; i++) {
        dial(i, RELAY);
    }
    join_all();
    run(SETTLE_MS);
    uint64_t most_ms = 0;
    for (uint32_t i = 0; i < 20; i++) {
        put(i % 2 == 0 ? 1 + i / 2 : SIDE + 1 + i / 2);
        uint64_t ms = until_all_have(10000);
        most_ms = ms > most_ms ? ms : most_ms;
        run(10000);
    }
    struct spread spread = count_sessions();
    (void)printf("a relay between two sides of %d: %u sessions, %.1f on average; changes are "
                 "everywhere after at most %llu ms\n",
                 SIDE, sessions(RELAY), spread.mean, (unsigned long long)most_ms);
    assert_true(most_ms < 2000);
    meshsync_sim_free(sim);
}

/* Two sites have one seed each, and only the seeds reach each other. They meet when both already
 * have enough neighbours, so neither chooses the other. */
static void seeds_keep_their_sites_connected(void **state)
{
    enum { SITE = 12, CLOSED_MS = 30000, SPREAD_MS_MAX = 2000 };
    meshsync_error error = {0};
    (void)state;
    begin(2 * SITE);
    for (uint32_t i = 0; i < SITE; i++) {
        for (uint32_t k = i == 0 ? 1 : 0; k < SITE; k++) {
            cut(i, SITE + k);
        }
    }
    join_all();
    for (uint32_t i = 1; i < SITE; i++) {
        dial(i, 0);
        dial(SITE + i, SITE);
    }
    run(CLOSED_MS);
    dial(SITE, 0);
    for (uint32_t round = 0; round < 3; round++) {
        run(CLOSED_MS);
        put(1);
        put(SITE + 1);
        run(SPREAD_MS_MAX);
        must(meshsync_sim_converged(sim, &error), &error);
        assert_int_equal(msy_sim_net_break(sim, 0, SITE, true), 1); /* It must be dialled again. */
    }
    meshsync_sim_free(sim);
}

/* Two sites are joined only by ordinary nodes, which dial when all have enough neighbours. With two
 * such bridges, neither may be closed on account of the other. */
static void bridged_sites(uint32_t bridges)
{
    enum { SITE = 12, CLOSED_MS = 30000, SPREAD_MS_MAX = 2000 };
    meshsync_error error = {0};
    begin(2 * SITE);
    for (uint32_t i = 0; i < SITE; i++) {
        for (uint32_t k = 0; k < SITE; k++) {
            if (i != k || i < SITE - bridges) {
                cut(i, SITE + k);
            }
        }
    }
    join_all();
    for (uint32_t i = 1; i < SITE; i++) {
        dial(i, 0);
        dial(SITE + i, SITE);
    }
    run(CLOSED_MS);
    for (uint32_t i = SITE - bridges; i < SITE; i++) {
        dial(SITE + i, i);
    }
    for (uint32_t round = 0; round < 6; round++) {
        run(CLOSED_MS);
        put(1);
        put(SITE + 1);
        run(SPREAD_MS_MAX);
        must(meshsync_sim_converged(sim, &error), &error);
        for (uint32_t i = SITE - bridges; i < SITE; i++) {
            (void)msy_sim_net_break(sim, i, SITE + i, true);
        }
    }
    meshsync_sim_free(sim);
}

static void bridges_that_are_no_seeds_stay(void **state)
{
    (void)state;
    bridged_sites(1);
    bridged_sites(2);
}

/* Fails unless writes of an even and an odd node reach all nodes, round after round. */
static void halves_stay_joined(void)
{
    enum { CLOSED_MS = 30000, SPREAD_MS_MAX = 2000 };
    meshsync_error error = {0};
    for (uint32_t round = 0; round < 3; round++) {
        run(CLOSED_MS);
        put(2);
        put(3);
        run(SPREAD_MS_MAX);
        must(meshsync_sim_converged(sim, &error), &error);
    }
}

static void heal(uint32_t a, uint32_t b)
{
    assert_int_equal(meshsync_sim_heal(sim, (meshsync_sim_pair){a, b}), MESHSYNC_OK);
}

enum { HALVES_NODES = 24, FOUND_MS = 400000 };

/* A partition leaves one link, between nodes that know each other only by gossip. Then that link
 * fails too, and another works instead, between nodes that seem alive to each other. */
static void a_learned_bridge_is_found_and_kept(void **state)
{
    const uint32_t all = nodes_count;
    (void)state;
    nodes_count = HALVES_NODES;
    grow();
    cut_halves();
    run(SETTLE_MS);
    heal(10, 11);
    run(FOUND_MS);
    halves_stay_joined();
    cut(10, 11);
    heal(20, 21);
    run(FOUND_MS);
    halves_stay_joined();
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Two complete sites have never met. A LAN beacon shows one node to another. */
static void a_discovered_bridge_is_dialled_and_kept(void **state)
{
    const uint32_t all = nodes_count;
    struct msy_mesh_event found = {.type = MSY_MESH_FOUND, .text = "10.0.0.12:4000"};
    meshsync_error error = {0};
    (void)state;
    nodes_count = HALVES_NODES;
    begin(nodes_count);
    cut_halves();
    heal(10, 11);
    join_all();
    for (uint32_t i = 2; i < nodes_count; i++) {
        dial(i, i % 2);
    }
    run(SETTLE_MS);
    msy_sim_node_mesh(sim->nodes[10], &found);
    run(SETTLE_MS);
    halves_stay_joined();
    /* The simulator saves no addresses, so only node 11 can restore the bridge. */
    msy_sim_node_mesh(sim->nodes[10], &(struct msy_mesh_event){.type = MSY_MESH_STOP});
    run(1000);
    assert_int_equal(meshsync_sim_crash(sim, 10, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    run(SETTLE_MS);
    must(meshsync_sim_restart(sim, 10, &error), &error);
    run(SETTLE_MS);
    halves_stay_joined();
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Writes in both sites, and fails unless the writes reach all nodes in time. */
static void sites_meet_within(uint64_t limit_ms)
{
    enum { STEP_MS = 10000 };
    meshsync_error error = {0};
    uint64_t ms = 0;
    put(2);
    put(3);
    do {
        run(STEP_MS);
        ms += STEP_MS;
    } while (ms < limit_ms && meshsync_sim_converged(sim, &error) != MESHSYNC_OK);
    must(meshsync_sim_converged(sim, &error), &error);
    (void)printf("two sites of %u nodes meet within %llu s\n", nodes_count / 2,
                 (unsigned long long)ms / 1000);
}

enum { HEALED_MS = 1200000 };

/* The seeds join the sites, but do not hold the second space. Only nodes 8 and 9 can carry it. */
static void a_bridge_for_one_space_is_found_and_kept(void **state)
{
    const meshsync_sim_collection collection = {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    const uint32_t all = nodes_count;
    meshsync_error error = {0};
    (void)state;
    nodes_count = HALVES_NODES;
    begin(nodes_count);
    join_all();
    assert_int_equal(meshsync_sim_space_select(sim, 1), MESHSYNC_OK);
    must(meshsync_sim_space_create(sim, 2, &error), &error);
    must(meshsync_sim_collection_create(sim, 2, &collection, &error), &error);
    for (uint32_t i = 1; i < nodes_count; i++) {
        dial(i, i == 1 ? 0 : i % 2);
        if (i > 2) {
            must(meshsync_sim_space_join(sim, i, &error), &error);
            dial(i, 2);
        }
    }
    run(CALM_MS);
    cut_halves();
    heal(0, 1);
    run(SETTLE_MS);
    heal(8, 9);
    dial(9, 8);
    run(CALM_MS);
    sites_meet_within(HEALED_MS);
    halves_stay_joined();
    assert_int_equal(msy_sim_net_break(sim, 8, 9, true), 1);
    run(CALM_MS);
    sites_meet_within(HEALED_MS);
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* The only bridge fails, and the nodes behind it still seem alive. Another link works only after
 * every address has been tried. */
static void a_link_that_works_later_is_found(void **state)
{
    const uint32_t all = nodes_count;
    (void)state;
    nodes_count = HALVES_NODES;
    grow();
    cut_halves();
    heal(10, 11);
    run(FOUND_MS);
    cut(10, 11);
    run(FOUND_MS);
    heal(20, 21);
    sites_meet_within(HEALED_MS);
    halves_stay_joined();
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Two sites of three lose the link between their seeds. Every learned address of the other site is
 * given up before the link from node 2 to the other seed starts to work. */
static void small_sites_get_a_late_link(meshsync_metered metered)
{
    nodes_count = 6;
    begin(nodes_count);
    cut_halves();
    heal(0, 1);
    join_all();
    for (uint32_t i = 1; i < nodes_count; i++) {
        dial(i, i == 1 ? 0 : i % 2);
    }
    run(CALM_MS);
    for (uint32_t i = 1; i <= 2; i++) {
        assert_int_equal(meshsync_sim_meter(sim, i, metered, 0), MESHSYNC_OK);
    }
    cut(0, 1);
    run(FOUND_MS);
    heal(2, 1);
}

static void a_link_that_works_later_is_found_in_a_small_mesh(void **state)
{
    const uint32_t all = nodes_count;
    (void)state;
    small_sites_get_a_late_link(MESHSYNC_METERED_NOT);
    sites_meet_within(FOUND_MS);
    meshsync_sim_free(sim);
    nodes_count = all;
}

static void metered_nodes_do_not_look_for_links(void **state)
{
    const uint32_t all = nodes_count;
    (void)state;
    small_sites_get_a_late_link(MESHSYNC_METERED_NOTES);
    run(FOUND_MS);
    assert_int_equal(msy_sim_net_break(sim, 1, 2, true), 0);
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Runs with a node that never looks for a bridge or recognizes one. */
static void run_with_blind(uint32_t node, uint64_t ms)
{
    enum { STEP_MS = 250 };
    struct msy_mesh *mesh = sim->nodes[node]->mesh;
    for (uint64_t at_ms = 0; at_ms < ms; at_ms += STEP_MS) {
        for (uint32_t i = 0; i < mesh->presence->swim.peers_count; i++) {
            mesh->presence->swim.peers[i]->echoed = UINT64_MAX;
        }
        for (uint32_t i = 0; i < mesh->links_count; i++) {
            if (mesh->links[i]->state == MSY_LINK_LIVE) {
                mesh->links[i]->presence->need.supplies = false;
            }
        }
        mesh->presence->heal_at_ms = mesh->now_ms + CALM_MS;
        run(STEP_MS);
    }
}

static void a_bridge_that_its_dialler_misses_is_kept(void **state)
{
    enum { OLD = 11, NEW = 10, CLOSED_MS = 30000, SPREAD_MS_MAX = 2000 };
    const uint32_t all = nodes_count;
    meshsync_error error = {0};
    (void)state;
    nodes_count = HALVES_NODES;
    begin(nodes_count);
    cut_halves();
    heal(NEW, OLD);
    join_all();
    for (uint32_t i = 2; i < nodes_count; i++) {
        dial(i, i % 2);
    }
    run(CALM_MS);
    dial(OLD, NEW);
    for (uint32_t round = 0; round < 6; round++) {
        run_with_blind(OLD, CLOSED_MS);
        put(2);
        put(3);
        run_with_blind(OLD, SPREAD_MS_MAX);
        must(meshsync_sim_converged(sim, &error), &error);
    }
    meshsync_sim_free(sim);
    nodes_count = all;
}

/* Five of many hold a second space: they find each other, though neighbours are chosen of all. */
static void a_space_that_few_hold_is_served(void **state)
{
    enum { FEW = 5, STRIDE = 9 };
    meshsync_error error = {0};
    const meshsync_sim_collection collection = {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    (void)state;
    grow();
    assert_int_equal(meshsync_sim_space_select(sim, 1), MESHSYNC_OK);
    must(meshsync_sim_space_create(sim, 0, &error), &error);
    must(meshsync_sim_collection_create(sim, 0, &collection, &error), &error);
    for (uint32_t i = 1; i < FEW; i++) {
        must(meshsync_sim_space_join(sim, i * STRIDE, &error), &error);
        dial(i * STRIDE, 0); /* As a ticket has it. */
    }
    run(SETTLE_MS);
    uint64_t most_ms = 0;
    for (uint32_t i = 0; i < FEW; i++) {
        put(i * STRIDE);
        uint64_t ms = until_all_have(10000);
        most_ms = ms > most_ms ? ms : most_ms;
        run(20000);
    }
    struct spread spread = count_sessions();
    (void)printf("%d of %u nodes hold a second space: %.1f sessions on average; its changes are "
                 "everywhere after at most %llu ms\n",
                 FEW, nodes_count, spread.mean, (unsigned long long)most_ms);
    assert_true(most_ms < 2000);
    meshsync_sim_free(sim);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_sessions_are_enough),
        cmocka_unit_test(a_removal_spreads_like_a_put),
        cmocka_unit_test(a_third_crashes_at_once),
        cmocka_unit_test(halves_that_took_each_other_for_dead_meet_again),
        cmocka_unit_test(halves_whose_seeds_are_gone_meet_again),
        cmocka_unit_test(a_hub_keeps_its_spokes),
        cmocka_unit_test(a_relay_joins_two_sides),
        cmocka_unit_test(seeds_keep_their_sites_connected),
        cmocka_unit_test(bridges_that_are_no_seeds_stay),
        cmocka_unit_test(a_learned_bridge_is_found_and_kept),
        cmocka_unit_test(a_discovered_bridge_is_dialled_and_kept),
        cmocka_unit_test(a_bridge_for_one_space_is_found_and_kept),
        cmocka_unit_test(a_link_that_works_later_is_found),
        cmocka_unit_test(a_link_that_works_later_is_found_in_a_small_mesh),
        cmocka_unit_test(metered_nodes_do_not_look_for_links),
        cmocka_unit_test(a_bridge_that_its_dialler_misses_is_kept),
        cmocka_unit_test(a_space_that_few_hold_is_served),
    };
    const char *text = getenv("MESHSYNC_NODES");
    nodes_count = text != NULL ? (uint32_t)strtoul(text, NULL, 10) : nodes_count;
    text = getenv("MESHSYNC_MESH_SEED");
    seed = text != NULL ? strtoull(text, NULL, 10) : seed;
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
