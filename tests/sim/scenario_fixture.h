/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated mesh with one collection of each type, and short helpers for scripted scenarios. */
#ifndef TESTS_SIM_SCENARIO_FIXTURE_H
#define TESTS_SIM_SCENARIO_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "sim/faulty_member.h"

enum { SETTLE_MS = 60000, DAY_MS = 86400000 };

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
    {"counter", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW},
    {"set", MESHSYNC_SET, MESHSYNC_VIEW_LWW},
    {"map", MESHSYNC_MAP, MESHSYNC_VIEW_LWW}};

static meshsync_sim *sim;

static inline void begin(uint64_t nodes_count)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 7;
    options.nodes_count = nodes_count;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    if (meshsync_sim_begin(sim, collections, sizeof collections / sizeof collections[0], &error) !=
        MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
}

static inline void end(void)
{
    meshsync_sim_free(sim);
    sim = NULL;
}

static inline void run(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

static inline void cut_all(void)
{
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        for (uint32_t k = 0; k < i; k++) {
            meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
        }
    }
}

static inline void heal(uint32_t a, uint32_t b)
{
    meshsync_sim_pair pair = {a, b};
    assert_int_equal(meshsync_sim_heal(sim, pair), MESHSYNC_OK);
}

static inline void settle(void)
{
    meshsync_error error = {0};
    if (meshsync_sim_settle(sim, SETTLE_MS, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
}

static inline void verify_all(void)
{
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        meshsync_error error = {0};
        if (meshsync_sim_verify(sim, i, &report, &error) != MESHSYNC_OK) {
            fail_msg("node %u: %s", i, error.message);
        }
    }
}

static inline void put(uint32_t node, const char *key, const char *text)
{
    meshsync_value value = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name(text)};
    assert_int_equal(meshsync_sim_put(sim, node, "reg", key, &value), MESHSYNC_OK);
    run(20);
}

static inline void add(uint32_t node, const char *key, int64_t delta)
{
    assert_int_equal(meshsync_sim_incr(sim, node, "counter", key, delta), MESHSYNC_OK);
    run(20);
}

/* A path of one or two parts. */
struct scenario_path {
    meshsync_bytes parts[2];
    meshsync_path path;
};

static inline const meshsync_path *path_of(struct scenario_path *path, const char *first,
                                           const char *second)
{
    path->parts[0] = msy_key_name(first);
    path->parts[1] = second != NULL ? msy_key_name(second) : msy_bytes(NULL, 0);
    path->path.parts = path->parts;
    path->path.parts_count = second != NULL ? 2 : 1;
    return &path->path;
}

enum scenario_act { SCENARIO_DELETE, SCENARIO_PUT, SCENARIO_TOUCH, SCENARIO_SET_ADD };

static inline void act(uint32_t node, enum scenario_act what, const char *collection,
                       const char *first, const char *second)
{
    struct scenario_path path;
    meshsync_sim_txn *txn = NULL;
    meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = (int64_t)node};
    meshsync_status status = meshsync_sim_txn_begin(sim, node, &txn);
    assert_int_equal(status, MESHSYNC_OK);
    (void)path_of(&path, first, second);
    switch (what) {
    case SCENARIO_DELETE:
        status = meshsync_sim_txn_delete(txn, collection, &path.path, NULL);
        break;
    case SCENARIO_PUT:
        status = meshsync_sim_txn_put(txn, collection, &path.path, &value, NULL);
        break;
    case SCENARIO_TOUCH: status = meshsync_sim_txn_touch(txn, collection, &path.path); break;
    case SCENARIO_SET_ADD: status = meshsync_sim_txn_set_add(txn, collection, &path.path); break;
    }
    assert_int_equal(status, MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL), MESHSYNC_OK);
    run(20);
}

static inline meshsync_status get(uint32_t node, const char *collection, const char *first,
                                  const char *second, meshsync_entry *entry)
{
    struct scenario_path path;
    return meshsync_sim_get(sim, node, collection, path_of(&path, first, second), entry);
}

static inline void expect_text(uint32_t node, const char *key, const char *text)
{
    meshsync_entry entry;
    assert_int_equal(get(node, "reg", key, NULL, &entry), MESHSYNC_OK);
    assert_int_equal(entry.value.bytes.len, strlen(text));
    assert_memory_equal(entry.value.bytes.data, text, strlen(text));
}

static inline void expect_sum(uint32_t node, const char *key, int64_t sum)
{
    meshsync_entry entry;
    assert_int_equal(get(node, "counter", key, NULL, &entry), MESHSYNC_OK);
    assert_int_equal(entry.value.integer, sum);
}

#endif
