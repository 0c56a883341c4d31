/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a mesh converges while its nodes compact independently. Clients write, overwrite and
 * delete, and nodes go offline for long periods or lose power. One node joins after most history
 * is compacted, and one has a corrupt state. In every second run, the founder upgrades the space
 * midway, after which nodes compact only the changes that it has acknowledged.
 *
 * All nodes must end with equal digests and with the live values of the model. MESHSYNC_FORGOTTEN
 * sets the number of runs, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/access.h>

#include "leaf/control.h"
#include "leaf/digest_sums.h"
#include "log/schema.h"
#include "sim/world.h"
#include "tries.h"
#include "wire/message.h"

enum {
    COURSES_DEFAULT = 20,
    SEED_BASE = 3000,
    STEPS = 160,
    STEP_MS_MAX = 400,
    AWAY_MS_MAX = 120000,
    SETTLE_MS = 600000,
    NOTICED_MS = 60000
};

static struct world world;
static uint64_t damaged;

static uint32_t draw(uint32_t bound)
{
    return world_draw(&world, bound);
}

static void restart(uint32_t node)
{
    meshsync_error error = {0};
    if (meshsync_sim_node_is_up(world.sim, node) == 0) {
        world_must(&world, meshsync_sim_restart(world.sim, node, &error), error.message);
    }
}

static void halt(uint32_t node)
{
    const meshsync_sim_crash_kind kind = draw(2) == 0 ? MESHSYNC_SIM_KILL : MESHSYNC_SIM_POWER;
    if (meshsync_sim_node_is_up(world.sim, node) != 0) {
        world_must(&world, meshsync_sim_crash(world.sim, node, kind), "a crash");
    }
}

/* Takes away a leaf of a collection and changes the collection's digest, below all checksums. */
static void damage(uint32_t node)
{
    const struct msy_sim_node *at = msy_sim_node(world.sim, node);
    struct msy_store_txn *txn = NULL;
    struct msy_lthash sum;
    uint8_t prefix[8];
    uint8_t found[MSY_KEY_BYTES_MAX];
    size_t found_len = 0;
    uint32_t collection = 0;
    uint64_t entries = 0;
    msy_put_be32(prefix, at->space);
    world_must(&world, msy_store_begin(at->store, MSY_TXN_WRITE, &txn), "begin");
    world_must(
        &world,
        msy_control_number(txn, at->space, msy_key_name(world_table[WORLD_OPS].name), &collection),
        "a collection");
    msy_put_be32(prefix + 4, collection);
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_STATE, .prefix = msy_bytes(prefix, sizeof prefix)};
    for (uint32_t left = 1 + draw(40); msy_store_each(&row); left--) {
        memcpy(found, row.key.data, row.key.len);
        found_len = row.key.len;
        row.status = left == 1 ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    world_must(&world, row.status, "the state");
    assert_true(found_len > 0);
    world_must(&world, msy_store_del(txn, MSY_TABLE_STATE, msy_bytes(found, found_len)), "damage");
    world_must(&world, msy_sums_read(txn, at->space, collection, &entries, &sum), "a digest");
    sum.sums[0] ^= 1;
    world_must(&world, msy_sums_write(txn, at->space, collection, entries, &sum), "a digest");
    world_must(&world, msy_store_commit(txn), "commit");
    world.damaged = true;
    damaged += 1;
}

static void step(uint32_t absent)
{
    const uint32_t node = draw(world.sim->nodes_count);
    const uint32_t what = draw(100);
    if (what < 70) {
        for (uint32_t i = 1 + draw(6); i > 0; i--) {
            (void)world_act(&world, node);
        }
    } else if (what < 85) {
        world_must(&world, world_forget(&world, node), "forgetting");
    } else if (what < 88 && node != absent) {
        halt(node);
        restart(node);
    } else if (what < 90) {
        world_run(&world, draw(AWAY_MS_MAX));
    } else {
        world_sample(&world);
    }
    world_run(&world, draw(STEP_MS_MAX));
}

static uint32_t newcomer(void)
{
    meshsync_error error = {0};
    uint32_t made = 0;
    world_must(&world, meshsync_sim_node_add(world.sim, &made, &error), error.message);
    for (uint32_t i = 0; i < made; i++) {
        const meshsync_sim_pair pair = {made, i};
        world_must(&world, meshsync_sim_dial(world.sim, pair), "a dial");
    }
    world_must(&world, meshsync_sim_space_join(world.sim, made, &error), error.message);
    world.members |= UINT64_C(1) << made;
    return made;
}

static void upgrade(void)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    restart(0);
    world_must(&world, meshsync_sim_node(world.sim, 0, &node, &error), error.message);
    world_must(&world, meshsync_space_at(node, 0, &space), "the space");
    world_must(&world, meshsync_space_upgrade(space, MESHSYNC_UPGRADE_IF_READY, &error),
               error.message);
}

static void play(uint64_t seed)
{
    const struct world_setup setup = {.seed = seed,
                                      .nodes_count = 3 + (uint32_t)(seed % 3),
                                      .keepalive_ms = 10000,
                                      .program = "build/tests/sim/test_compaction"};
    world_open(&world, &setup);
    const uint32_t absent = draw(world.sim->nodes_count);
    const uint32_t gone_at = draw(STEPS / 2);
    const uint32_t back_at = gone_at + draw(STEPS / 2);
    const uint32_t upgrade_at = seed % 2 == 0 ? STEPS / 2 + draw(STEPS / 2) : STEPS;
    for (uint32_t i = 0; i < STEPS; i++) {
        if (i == gone_at) {
            halt(absent);
        } else if (i == back_at) {
            restart(absent);
        }
        if (i == upgrade_at) {
            upgrade();
        }
        step(i > gone_at && i < back_at ? absent : UINT32_MAX);
    }
    (void)newcomer();
    for (uint32_t i = draw(STEPS / 4); i > 0; i--) {
        step(UINT32_MAX);
    }
    for (uint32_t i = 0; i < world.sim->nodes_count; i++) {
        restart(i);
    }
    world_settle(&world, SETTLE_MS);
    if (draw(2) == 0) {
        damage(draw(world.sim->nodes_count));
        for (uint32_t i = 0; i < 8; i++) {
            (void)world_act(&world, 0); /* Digests are compared when something is new. */
        }
        world_run(&world, NOTICED_MS);
        world_settle(&world, SETTLE_MS);
    }
    for (uint32_t i = 0; i < world.sim->nodes_count; i++) {
        if (world_owes(&world, i)) {
            world_fail(&world, "node %u was never told what lives", i);
        }
    }
    world_finish(&world);
}

static void test_all_show_what_lives(void **state)
{
    uint64_t count = number_of("MESHSYNC_FORGOTTEN", COURSES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t forgets = 0;
    uint64_t installs = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        play(base + i);
        forgets += world.counts.forgets;
        installs += world.counts.installs;
        world_close(&world);
    }
    print_message("%llu courses from seed %llu: nodes forgot %llu times, %llu installs, %llu "
                  "damaged states\n",
                  (unsigned long long)count, (unsigned long long)base, (unsigned long long)forgets,
                  (unsigned long long)installs, (unsigned long long)damaged);
    assert_true(count < COURSES_DEFAULT || (installs > 0 && damaged > 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_show_what_lives)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
