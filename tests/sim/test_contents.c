/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that contents survive random writes, partitions, crashes and restores: no read returns a
 * wrong byte, every node gets what its rules want, and a seed repeats exactly. Node 0 hands its
 * contents over, and the last node only reads and may lose its disk. */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/sim.h>

#include "base/entropy.h"

enum { NODES = 4, READER = NODES - 1, KEYS = 4, STEPS = 60, BYTES_MAX = 1200000, PATIENCE_S = 300 };

static meshsync_sim *sim;
static meshsync_error error;
static uint8_t source[BYTES_MAX], found[BYTES_MAX + 1];
static uint64_t partial_crashes;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

static meshsync_space *space_of(uint32_t index)
{
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    API_OK(meshsync_sim_node(sim, index, &node, &error));
    API_OK(meshsync_space_find(node, "sim", &space, &error));
    return space;
}

/* Each content is the end of `source`, so its size tells its bytes, and versions share chunks. */
static void write_key(uint32_t node, uint8_t key)
{
    static meshsync_reference reference;
    const size_t len = draw(6) == 0 ? BYTES_MAX - draw(100000) : 200 + draw(200000);
    meshsync_content_writer *writer = NULL;
    API_OK(meshsync_content_create(space_of(node), NULL, &writer, &error));
    API_OK(meshsync_content_write(writer, (meshsync_bytes){source + BYTES_MAX - len, len}, &error));
    API_OK(meshsync_content_finish(writer, &reference, &error));
    API_OK(meshsync_put(space_of(node), "r", (meshsync_bytes){&key, 1}, &reference.value, NULL,
                        &error));
}

/* Returns false if bytes are still missing. */
static bool read_key(uint32_t node, uint8_t key, uint64_t flags)
{
    const meshsync_content_options options = {.size = sizeof options, .flags = flags};
    meshsync_content_description about = {.size = sizeof about};
    const meshsync_bytes part = {&key, 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_content *content = NULL;
    meshsync_entry entry;
    size_t got = 0;
    API_OK(meshsync_snapshot_open(space_of(node), &snapshot, &error));
    meshsync_status status =
        meshsync_get(snapshot, "r", &(meshsync_path){&part, 1}, &entry, &error);
    if (status == MESHSYNC_OK) {
        API_OK(meshsync_content_describe(&entry.value, &about, &error));
        API_OK(meshsync_content_open(space_of(node), &entry.value, &options, &content, &error));
        status = meshsync_content_read(content, 0, found, sizeof found, &got, &error);
        assert_true(got <= about.bytes &&
                    memcmp(found, source + BYTES_MAX - about.bytes, got) == 0);
        meshsync_content_close(content);
    }
    meshsync_snapshot_close(snapshot);
    API_OK(status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status);
    return status == MESHSYNC_OK && got == about.bytes;
}

static const meshsync_content_status *status_of(uint32_t node)
{
    static meshsync_content_status status = {.size = sizeof status};
    API_OK(meshsync_content_get_status(space_of(node), &status, &error));
    return &status;
}

static void partition(uint32_t sides)
{
    for (uint32_t i = 0; i < NODES * NODES; i++) {
        const meshsync_sim_pair pair = {i / NODES, i % NODES};
        if (pair.from != pair.to) {
            API_OK((((sides >> pair.from) ^ (sides >> pair.to)) & 1) != 0
                       ? meshsync_sim_cut(sim, pair)
                       : meshsync_sim_heal(sim, pair));
        }
    }
}

static void act(uint32_t node)
{
    meshsync_node *handle = NULL;
    switch (draw(12)) {
    case 0:
    case 1:
        partial_crashes += status_of(node)->missing_count > 0;
        API_OK(
            meshsync_sim_crash(sim, node, draw(2) == 0 ? MESHSYNC_SIM_KILL : MESHSYNC_SIM_POWER));
        break;
    case 2:
    case 3: partition(draw(1 << NODES)); break;
    case 4: partition(0); break;
    case 5:
        API_OK(draw(2) == 0 ? meshsync_sim_backup(sim, READER)
                            : meshsync_sim_restore(sim, READER, &error));
        break;
    case 6:
        API_OK(meshsync_sim_node(sim, node, &handle, &error));
        API_OK(meshsync_node_close(handle));
        break;
    case 7: (void)read_key(node, (uint8_t)draw(KEYS), 0); break;
    default:
        if (node != READER) {
            write_key(node, (uint8_t)draw(KEYS));
        }
    }
}

static void begin(uint64_t seed)
{
    const meshsync_sim_collection collection = {"r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    const meshsync_content_rule rule = {.size = sizeof rule, .want = MESHSYNC_WANT_ASK, .until = 2};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed;
    options.nodes_count = NODES;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    API_OK(meshsync_sim_begin(sim, &collection, 1, &error));
    API_OK(meshsync_sim_backup(sim, READER));
    API_OK(meshsync_content_set_rules(space_of(0), &rule, 1, &error));
    for (uint8_t key = 0; key < KEYS; key++) {
        write_key(0, key);
    }
}

static bool is_complete(uint32_t node)
{
    bool complete = status_of(node)->missing_count == 0 && status_of(node)->handover_count == 0;
    for (uint8_t key = 0; key < KEYS && complete; key++) {
        complete = read_key(node, key, node == 0 ? 0 : MESHSYNC_CONTENT_LOCAL);
    }
    return complete;
}

static void run(uint64_t seed, uint8_t trace[MESHSYNC_DIGEST_BYTES])
{
    begin(seed);
    for (uint32_t i = 0; i < STEPS; i++) {
        const uint32_t node = draw(NODES);
        if (meshsync_sim_node_is_up(sim, node) != 0) {
            act(node);
        } else {
            API_OK(meshsync_sim_restart(sim, node, &error));
        }
        API_OK(meshsync_sim_run_for(sim, draw(4) == 0 ? draw(4000) : draw(80)));
    }
    API_OK(meshsync_sim_settle(sim, PATIENCE_S * 1000, &error));
    for (uint32_t node = 0; node < NODES; node++) {
        meshsync_content_report report = {.size = sizeof report};
        for (uint32_t waited_s = 0; !is_complete(node); waited_s++) {
            if (waited_s == PATIENCE_S) {
                fail_msg("seed %llu: node %u lacks %u and hands over %u: %s",
                         (unsigned long long)seed, node, (unsigned)status_of(node)->missing_count,
                         (unsigned)status_of(node)->handover_count, status_of(node)->reason);
            }
            API_OK(meshsync_sim_run_for(sim, 1000));
        }
        API_OK(meshsync_content_verify(space_of(node), NULL, &report, &error));
        assert_int_equal(report.damaged, 0);
    }
    meshsync_sim_trace(sim, trace);
    meshsync_sim_free(sim);
}

static uint64_t number_of(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static void random_schedules(void **state)
{
    const uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint8_t traces[2][MESHSYNC_DIGEST_BYTES];
    (void)state;
    run(UINT64_C(1798583822027), traces[0]); /* Restores an index without its part files. */
    for (uint64_t i = 8 + number_of("MESHSYNC_SCHEDULES", 0) / 2000; i-- > 0;) {
        run(first + i, traces[0]);
    }
    run(first, traces[1]);
    assert_memory_equal(traces[0], traces[1], sizeof traces[0]);
    assert_true(partial_crashes > 0);
}

static void disks_follow_their_nodes(void **state)
{
    const meshsync_content_options unsynced = {.size = sizeof unsynced,
                                               .flags = MESHSYNC_CONTENT_NO_SYNC};
    static meshsync_reference reference;
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_content_writer *writer = NULL;
    uint32_t clone = 0;
    (void)state;
    begin(1);
    API_OK(meshsync_content_create(space_of(0), &unsynced, &writer, &error));
    API_OK(meshsync_content_write(writer, (meshsync_bytes){source, 1000}, &error));
    API_OK(meshsync_content_finish(writer, &reference, &error));
    API_OK(meshsync_sim_crash(sim, 0, MESHSYNC_SIM_KILL));
    API_OK(meshsync_sim_restart(sim, 0, &error));
    assert_int_equal(status_of(0)->count, KEYS);
    API_OK(meshsync_sim_clone(sim, 0, &clone, &error));
    assert_true(read_key(clone, 0, MESHSYNC_CONTENT_LOCAL));
    API_OK(meshsync_sim_backup(sim, 0));
    API_OK(meshsync_sim_restore(sim, 0, &error));
    assert_int_equal(status_of(0)->count, 0);
    API_OK(meshsync_content_rule_at(space_of(0), 0, &rule, &error));
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_schedules),
                                       cmocka_unit_test(disks_follow_their_nodes)};
    struct msy_prng prng;
    msy_prng_init(&prng, 1);
    msy_prng_fill(&prng, source, sizeof source);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
