/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares sync with and without priorities on simulated nodes. A node with a large bulk backlog
 * reconnects over a slow link and waits for one critical change, in the same space or in another.
 * MESHSYNC_BULK_KB sets the size of the backlog.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include <meshsync/sim.h>

enum { VALUE_BYTES_MAX = 200000 };
enum { BULK_KB = 4000, VALUE_BYTES = 20000, LINK_BYTES_PER_S = 1000000, STEP_MS = 10 };
enum { HUB = 0, WRITER = 1, LATE = 2, NODES = 3, MS_MAX = 600000 };

static const meshsync_sim_collection bulk = {"bulk", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
static const meshsync_sim_collection urgent = {"urgent", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};

static meshsync_sim *sim;

static void must(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s", meshsync_strerror(status), error->message);
    }
}

static uint64_t bulk_kb(void)
{
    const char *text = getenv("MESHSYNC_BULK_KB");
    return text == NULL ? BULK_KB : strtoull(text, NULL, 10);
}

static bool has(uint32_t node, const char *collection, const char *key)
{
    meshsync_entry entry;
    const meshsync_bytes part = {(const uint8_t *)key, 1};
    const meshsync_path path = {.parts = &part, .parts_count = 1};
    meshsync_status status = meshsync_sim_get(sim, node, collection, &path, &entry);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK;
}

static uint64_t wait_for(uint32_t node, const char *collection, const char *key)
{
    uint64_t began_us = meshsync_sim_now_us(sim);
    while (!has(node, collection, key)) {
        assert_int_equal(meshsync_sim_run_for(sim, STEP_MS), MESHSYNC_OK);
        assert_true(meshsync_sim_now_us(sim) - began_us < (uint64_t)MS_MAX * 1000);
    }
    return (meshsync_sim_now_us(sim) - began_us) / 1000;
}

/* Values that no compression makes smaller. */
static void write_bulk(uint64_t all_kb, size_t value_bytes)
{
    static uint8_t bytes[VALUE_BYTES_MAX];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, value_bytes}};
    uint64_t x = 1;
    for (uint64_t kb = 0; kb < all_kb; kb += value_bytes / 1000) {
        char key[24];
        for (size_t i = 0; i < value_bytes; i++) {
            x ^= x << 13;
            x ^= x >> 7;
            x ^= x << 17;
            bytes[i] = (uint8_t)x;
        }
        (void)snprintf(key, sizeof key, "k%llu", (unsigned long long)kb);
        assert_int_equal(meshsync_sim_put(sim, HUB, "bulk", key, &value), MESHSYNC_OK);
        assert_int_equal(meshsync_sim_run_for(sim, STEP_MS), MESHSYNC_OK);
    }
}

static void set_link(uint32_t a, uint32_t b, uint64_t bytes_per_s, int32_t cut)
{
    const meshsync_sim_link link = {
        .size = sizeof link, .bytes_per_s = bytes_per_s, .cut = cut, .latency_us_min = 10000};
    const meshsync_sim_pair there = {a, b};
    const meshsync_sim_pair back = {b, a};
    assert_int_equal(meshsync_sim_link_set(sim, there, &link), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_link_set(sim, back, &link), MESHSYNC_OK);
}

static void collections(uint32_t space, bool ranked)
{
    meshsync_error error = {0};
    assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
    must(meshsync_sim_space_create(sim, HUB, &error), &error);
    must(meshsync_sim_collection_prioritize(
             sim, HUB, &bulk, ranked ? MESHSYNC_PRIORITY_BULK : MESHSYNC_PRIORITY_NORMAL, &error),
         &error);
    must(meshsync_sim_collection_prioritize(
             sim, HUB, &urgent, ranked ? MESHSYNC_PRIORITY_CRITICAL : MESHSYNC_PRIORITY_NORMAL,
             &error),
         &error);
    must(meshsync_sim_space_join(sim, WRITER, &error), &error);
    must(meshsync_sim_space_join(sim, LATE, &error), &error);
}

/* How long the one who comes back waits for the critical change. */
static uint64_t come_back(bool ranked, uint32_t space, uint64_t *all_ms)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = 1};
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    must(meshsync_sim_new(&options, &sim, &error), &error);
    collections(0, ranked);
    if (space != 0) {
        collections(space, ranked);
    }
    for (uint32_t i = 1; i < NODES; i++) {
        const meshsync_sim_pair pair = {i, HUB};
        assert_int_equal(meshsync_sim_dial(sim, pair), MESHSYNC_OK);
    }
    must(meshsync_sim_settle(sim, MS_MAX, &error), &error);
    assert_int_equal(meshsync_sim_crash(sim, LATE, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    set_link(HUB, WRITER, 0, 1);
    assert_int_equal(meshsync_sim_space_select(sim, 0), MESHSYNC_OK);
    write_bulk(bulk_kb(), VALUE_BYTES);
    assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_put(sim, WRITER, "urgent", "u", &value), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 1000), MESHSYNC_OK);
    set_link(HUB, WRITER, LINK_BYTES_PER_S, 0);
    (void)wait_for(HUB, "urgent", "u");
    assert_int_equal(meshsync_sim_retire(sim, WRITER), MESHSYNC_OK);
    uint64_t began_us = meshsync_sim_now_us(sim);
    set_link(HUB, LATE, LINK_BYTES_PER_S, 0);
    must(meshsync_sim_restart(sim, LATE, &error), &error);
    uint64_t waited_ms = wait_for(LATE, "urgent", "u");
    while (meshsync_sim_converged(sim, &error) != MESHSYNC_OK) {
        assert_int_equal(meshsync_sim_run_for(sim, STEP_MS), MESHSYNC_OK);
        assert_true(meshsync_sim_now_us(sim) - began_us < (uint64_t)MS_MAX * 1000);
    }
    *all_ms = (meshsync_sim_now_us(sim) - began_us) / 1000;
    meshsync_sim_free(sim);
    return waited_ms;
}

static void compare(const char *what, uint32_t space, uint64_t times)
{
    uint64_t all_ms[2];
    uint64_t plain_ms = come_back(false, space, &all_ms[0]);
    uint64_t ranked_ms = come_back(true, space, &all_ms[1]);
    (void)printf("%llu kB of bulk, the critical change in %s: there after %llu ms, without "
                 "priorities after %llu ms; all after %llu and %llu ms\n",
                 (unsigned long long)bulk_kb(), what, (unsigned long long)ranked_ms,
                 (unsigned long long)plain_ms, (unsigned long long)all_ms[1],
                 (unsigned long long)all_ms[0]);
    assert_true(ranked_ms * times <= plain_ms);
    assert_true(all_ms[1] < all_ms[0] + all_ms[0] / 10);
}

static void critical_changes_overtake_bulk(void **state)
{
    (void)state;
    compare("the same space", 0, 3);
}

static void and_that_of_other_spaces(void **state)
{
    (void)state;
    compare("another space", 1, 1);
}

static uint64_t changes_at(uint32_t space)
{
    meshsync_digest digest = {.size = sizeof digest};
    assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_digest(sim, LATE, &digest), MESHSYNC_OK);
    return digest.changes;
}

/* Two spaces have a link to share: one with large changes, one with small ones. */
static void spaces_share_by_bytes(void **state)
{
    enum { EACH_KB = 3000, SMALL_BYTES = 5000, FOR_MS = 3000, APART_BYTES = 600000 };
    static const size_t sizes[2] = {VALUE_BYTES_MAX, SMALL_BYTES};
    meshsync_sim_options options;
    meshsync_error error = {0};
    uint64_t got[2];
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    must(meshsync_sim_new(&options, &sim, &error), &error);
    for (uint32_t space = 0; space < 2; space++) {
        collections(space, false);
    }
    const meshsync_sim_pair pair = {LATE, HUB};
    assert_int_equal(meshsync_sim_dial(sim, pair), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_retire(sim, WRITER), MESHSYNC_OK);
    must(meshsync_sim_settle(sim, MS_MAX, &error), &error);
    assert_int_equal(meshsync_sim_crash(sim, LATE, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    for (uint32_t space = 0; space < 2; space++) {
        assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
        write_bulk(EACH_KB, sizes[space]);
    }
    set_link(HUB, LATE, LINK_BYTES_PER_S, 0);
    must(meshsync_sim_restart(sim, LATE, &error), &error);
    /* The space whose request happens to arrive first fills the send buffer alone. */
    assert_int_equal(meshsync_sim_run_for(sim, 1000), MESHSYNC_OK);
    for (uint32_t space = 0; space < 2; space++) {
        got[space] = changes_at(space);
    }
    assert_int_equal(meshsync_sim_run_for(sim, FOR_MS), MESHSYNC_OK);
    for (uint32_t space = 0; space < 2; space++) {
        got[space] = (changes_at(space) - got[space]) * sizes[space];
    }
    (void)printf("two spaces share 1 MB/s for 3 s: %llu bytes of large changes, %llu of small\n",
                 (unsigned long long)got[0], (unsigned long long)got[1]);
    assert_true(got[0] + got[1] > LINK_BYTES_PER_S * 2);
    assert_true(got[0] < got[1] + APART_BYTES && got[1] < got[0] + APART_BYTES);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(critical_changes_overtake_bulk),
        cmocka_unit_test(and_that_of_other_spaces),
        cmocka_unit_test(spaces_share_by_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
