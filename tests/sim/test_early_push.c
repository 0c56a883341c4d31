/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a change is forwarded as soon as it is verified. Along a chain of nodes with slow
 * disks, latency must depend on the links and not on the syncs, and each link must carry the change
 * once. A node must not count as a holder until the change is durable there. A relay that crashes
 * or has a disk failure after forwarding may lose only its own copy, and must fetch it again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sim/faulty_member.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_forwarded_tips.h"
#include "sync/compare_vector_advertise.h"

enum { SYNC_US_MAX = 2000000, CHAIN = 8, EARLY_MS_MAX = 200, LATE_MS = 10000, LINK_TRIES = 6 };

static const meshsync_sim_collection collection = {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};

static meshsync_sim *sim;

static void run(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

/* Each node reaches the one before it and the one after it. */
static void begin_chain(uint32_t nodes)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 5;
    options.nodes_count = nodes;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, &collection, 1, &error), MESHSYNC_OK);
    for (uint32_t i = 0; i < nodes; i++) {
        for (uint32_t k = 0; k + 1 < i; k++) {
            const meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
        }
    }
    run(20000); /* Sessions that were cut have ended. */
}

static void put(const char *key)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = 1};
    assert_int_equal(meshsync_sim_put(sim, 0, "reg", key, &value), MESHSYNC_OK);
}

static bool has(uint32_t node, const char *key)
{
    meshsync_entry entry;
    const meshsync_bytes part = {(const uint8_t *)key, strlen(key)};
    const meshsync_path path = {&part, 1};
    return meshsync_sim_get(sim, node, "reg", &path, &entry) == MESHSYNC_OK;
}

static uint64_t until_has(uint32_t node, const char *key, uint64_t ms_max)
{
    uint64_t ms = 0;
    while (ms < ms_max && !has(node, key)) {
        run(1);
        ms += 1;
    }
    return ms;
}

static void slow(uint32_t node, uint64_t sync_us_max)
{
    assert_int_equal(meshsync_sim_store_slow(sim, node, sync_us_max), MESHSYNC_OK);
}

static void settle(void)
{
    meshsync_error error = {0};
    if (meshsync_sim_settle(sim, 60000, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
}

static uint32_t holders_of(uint32_t node, const struct msy_tip *tip)
{
    uint32_t count = 0;
    assert_int_equal(
        msy_mesh_holders(sim->nodes[node]->mesh, sim->nodes[node]->space, tip, NULL, &count),
        MESHSYNC_OK);
    return count;
}

struct chain_run {
    uint64_t ms;         /* Until the last of the chain had a change, on average. */
    uint64_t duplicates; /* Payloads that came twice. */
};

/* Changes go from one end to the other, and only the ends' disks are fast. */
static struct chain_run run_chain(void)
{
    enum { CHANGES = 5 };
    struct chain_run result = {0};
    meshsync_sim_stats before = {.size = sizeof before};
    meshsync_sim_stats after = {.size = sizeof after};
    begin_chain(CHAIN);
    put("warm");
    run(5000);
    assert_int_equal(meshsync_sim_get_stats(sim, &before), MESHSYNC_OK);
    for (uint32_t i = 1; i + 1 < CHAIN; i++) {
        slow(i, SYNC_US_MAX);
    }
    for (uint32_t i = 0; i < CHANGES; i++) {
        char key[8];
        (void)snprintf(key, sizeof key, "k%u", i);
        put(key);
        result.ms += until_has(CHAIN - 1, key, 60000) / CHANGES;
        run(LATE_MS);
    }
    assert_int_equal(meshsync_sim_get_stats(sim, &after), MESHSYNC_OK);
    result.duplicates = after.duplicates - before.duplicates;
    settle();
    meshsync_sim_free(sim);
    return result;
}

static void a_chain_takes_the_time_of_its_links(void **state)
{
    (void)state;
    struct chain_run early = run_chain();
    (void)printf("a chain of %d nodes, syncs of up to %d ms: %llu ms and %llu duplicates\n", CHAIN,
                 SYNC_US_MAX / 1000, (unsigned long long)early.ms,
                 (unsigned long long)early.duplicates);
    assert_true(early.ms < EARLY_MS_MAX);
    assert_int_equal(early.duplicates, 0);
}

/* The change is at the last of three, and not yet on the disk between. The writer is then cut off:
 * the relay can have it from nobody but the one to whom it passed it on. */
static void pass_on(struct msy_tip *tip)
{
    static struct forged change;
    const meshsync_sim_pair pair = {0, 1};
    begin_chain(3);
    put("warm");
    run(5000);
    slow(1, SYNC_US_MAX * UINT64_C(1000));
    put("k");
    assert_true(until_has(2, "k", EARLY_MS_MAX) < EARLY_MS_MAX);
    run(LATE_MS);
    assert_false(has(1, "k"));
    forge_last_local(sim, 0, &change);
    *tip = change.tip;
    assert_int_equal(holders_of(0, tip), 0);
    assert_int_equal(holders_of(2, tip), 0); /* It was passed on, and not said to be held. */
    assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
}

static void a_relay_crashes_after_it_passed_on(void **state)
{
    struct msy_tip tip;
    meshsync_error error = {0};
    (void)state;
    pass_on(&tip);
    assert_int_equal(meshsync_sim_crash(sim, 1, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    run(1000);
    assert_int_equal(meshsync_sim_restart(sim, 1, &error), MESHSYNC_OK);
    assert_false(has(1, "k"));
    slow(1, 0);
    assert_true(until_has(1, "k", 30000) < 30000);
    run(1000);
    assert_int_equal(holders_of(2, &tip), 1);
    settle();
    for (uint32_t i = 0; i < LINK_TRIES && holders_of(0, &tip) < 2; i++) {
        run(LATE_MS); /* The ends of the chain look for a second neighbour now and then. */
    }
    assert_int_equal(holders_of(0, &tip), 2);
    meshsync_sim_free(sim);
}

static void a_disk_fails_after_it_was_passed_on(void **state)
{
    (void)state;
    begin_chain(3);
    put("warm");
    run(5000);
    slow(1, SYNC_US_MAX); /* A process that ends takes back what is still on its way. */
    assert_int_equal(meshsync_sim_store_set(sim, 1, MESHSYNC_SIM_STORE_IO), MESHSYNC_OK);
    put("k");
    assert_true(until_has(2, "k", EARLY_MS_MAX) < EARLY_MS_MAX);
    assert_false(has(1, "k"));
    settle();
    assert_true(has(1, "k"));
    meshsync_sim_free(sim);
}

/* Who wrote it may wait for holders, and is told at once that the relay is one. The other has the
 * change, and is told with what comes in the next moments. */
static void the_word_of_it_may_wait(void **state)
{
    enum { SOON_MS = 60 };
    static struct forged change;
    (void)state;
    begin_chain(3);
    put("warm");
    run(5000);
    put("k");
    assert_true(until_has(2, "k", EARLY_MS_MAX) < EARLY_MS_MAX);
    forge_last_local(sim, 0, &change);
    run(SOON_MS);
    assert_int_equal(holders_of(0, &change.tip), 1);
    assert_int_equal(holders_of(2, &change.tip), 0);
    run(MSY_NOTE_EARLY_MS);
    assert_int_equal(holders_of(2, &change.tip), 1);
    meshsync_sim_free(sim);
}

static struct msy_tip tip_of(uint8_t number, uint64_t seq)
{
    struct msy_tip tip = {.seq = seq};
    memset(tip.actor.id, number, sizeof tip.actor.id);
    return tip;
}

/* What is in a peer's hands is remembered for so many actors; what it says to hold makes room. */
static void what_is_remembered_is_bounded(void **state)
{
    struct msy_alloc alloc;
    struct msy_compare_channel compare = {0};
    struct msy_channel channel = {.compare = &compare};
    struct msy_tip tip = tip_of(0, 7);
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_vector_init(&channel.durable, &alloc);
    msy_vector_init(&channel.sent, &alloc);
    msy_vector_init(&channel.compare->early, &alloc);
    for (uint32_t i = 0; i < MSY_EARLY_TIPS_MAX + 10; i++) {
        tip.actor.id[0] = (uint8_t)(i >> 8);
        tip.actor.id[1] = (uint8_t)i;
        msy_early_add(&channel, &tip);
    }
    assert_int_equal(channel.compare->early.count, MSY_EARLY_TIPS_MAX);
    assert_false(msy_early_can_track(&channel, &tip.actor));
    assert_int_equal(msy_early_peer_seq(&channel, &tip.actor), 0);
    tip = channel.compare->early.tips[3];
    assert_true(msy_early_can_track(&channel, &tip.actor)); /* It has its place. */
    assert_int_equal(msy_early_peer_seq(&channel, &tip.actor), 7);
    assert_int_equal(msy_vector_raise(&channel.durable, &tip), MESHSYNC_OK);
    const struct msy_tip other = tip_of(0xff, 1);
    assert_true(msy_early_can_track(&channel, &other.actor));
    assert_int_equal(channel.compare->early.count, MSY_EARLY_TIPS_MAX - 1);
    msy_vector_fini(&channel.durable);
    msy_vector_fini(&channel.sent);
    msy_vector_fini(&channel.compare->early);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chain_takes_the_time_of_its_links),
        cmocka_unit_test(a_relay_crashes_after_it_passed_on),
        cmocka_unit_test(a_disk_fails_after_it_was_passed_on),
        cmocka_unit_test(the_word_of_it_may_wait),
        cmocka_unit_test(what_is_remembered_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
