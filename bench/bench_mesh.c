/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures meshes of 10, 100 and 1,000 complete nodes in the simulator, and extrapolates to 10,000.
 * Arguments select other sizes. All figures except cpu_s are counts or virtual time, so they are
 * the same on every machine.
 *
 * The nodes are enrolled in a space with access control, and each dials one seed. There is a seed
 * for every 50 nodes. Single writes are then followed to every node. Finally the mesh is split in
 * half, with all seeds on one side. During the partition both sides write, a tenth of the nodes
 * fail for good, and as many new ones join. The program fails unless every node ends with the same
 * digest and every acknowledged write.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "kit.h"
#include "sim/cluster.h"

enum {
    SIZES_MAX = 8,
    PREDICTED_NODES = 10000,
    CALM_MS = 12000,      /* Unneeded sessions close within this time. */
    PARTITION_MS = 20000, /* Long enough for the halves to drop their sessions with each other. */
    WAIT_MS_MAX = 300000,
    WINDOW_MS = 1000, /* Covers one write and its acknowledgements. */
    WRITES = 10,
    SPLIT_WRITES = 20
};

/* How a figure depends on the number of nodes, n. */
enum model { NO_MODEL, LOGARITHMIC, LINEAR };

#define FIGURES(X)                                                                                 \
    X(sessions, LOGARITHMIC)                                                                       \
    X(hops_mean, LOGARITHMIC)                                                                      \
    X(hops_max, LOGARITHMIC)                                                                       \
    X(reach_ms, LOGARITHMIC)                                                                       \
    X(change_bytes, NO_MODEL)                                                                      \
    X(first_copies, LOGARITHMIC)                                                                   \
    X(copies, LOGARITHMIC)                                                                         \
    X(redundant_bytes, LOGARITHMIC)                                                                \
    X(idle_bytes_per_s, LOGARITHMIC)                                                               \
    X(memory_bytes, LINEAR)                                                                        \
    X(memory_bytes_max, NO_MODEL)                                                                  \
    X(heal_ms, NO_MODEL)                                                                           \
    X(cpu_s, NO_MODEL)

struct result {
    uint32_t nodes;
#define MEMBER(name, model) double name;
    FIGURES(MEMBER)
};

static meshsync_sim *sim;
static meshsync_error error;
static uint32_t seeds, written, acknowledged;

/* The route of the write that is being followed. */
static struct {
    uint32_t writer;
    uint32_t hops[MESHSYNC_SIM_NODES_MAX];
    size_t bytes;
    uint64_t durable_us;
} route;

#define OK(call) kit_ok(call, &error, #call)

static void on_received(void *user, uint32_t node, uint32_t from, meshsync_bytes changes)
{
    (void)user;
    if (node != route.writer && route.hops[node] == 0) {
        if (from != route.writer && route.hops[from] == 0) {
            kit_fail("counting hops", "a change came from a node that the write has not reached");
        }
        route.hops[node] = route.hops[from] + 1;
        route.bytes = changes.len;
    }
}

static void on_committed(void *user, uint32_t node, uint64_t lsn_first, uint64_t lsn_last)
{
    (void)user;
    (void)node;
    (void)lsn_first;
    route.durable_us = lsn_last != 0 ? sim->now_us : route.durable_us;
}

static void on_acknowledged(void *user, meshsync_status status, const meshsync_token *token)
{
    (void)user;
    (void)token;
    kit_ok(status, &error, "a write");
    acknowledged += 1;
}

static void put(uint32_t node)
{
    char key[KIT_KEY_BYTES + 1];
    uint8_t bytes[KIT_VALUE_BYTES];
    meshsync_sim_txn *txn = NULL;
    kit_key(0, written, key);
    kit_value(written++, bytes);
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
    OK(meshsync_sim_txn_begin(sim, node, &txn));
    OK(meshsync_sim_txn_put(txn, "rows", &(meshsync_path){&part, 1}, &value, NULL));
    OK(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, on_acknowledged, NULL));
}

static void expect_everywhere(uint32_t write)
{
    char key[KIT_KEY_BYTES + 1];
    uint8_t bytes[KIT_VALUE_BYTES];
    kit_key(0, write, key);
    kit_value(write, bytes);
    const meshsync_bytes part = meshsync_bytes_of(key);
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        meshsync_entry entry;
        if (!sim->nodes[i]->retired &&
            (meshsync_sim_get(sim, i, "rows", &(meshsync_path){&part, 1}, &entry) != MESHSYNC_OK ||
             !msy_bytes_equal(entry.value.bytes, msy_bytes(bytes, sizeof bytes)))) {
            kit_fail(key, "a node lacks this write");
        }
    }
}

static void grow(uint32_t nodes)
{
    const meshsync_sim_collection rows = {"rows", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = nodes;
    options.seed = 2; /* An odd seed would split fetches into unusually small parts. */
    OK(meshsync_sim_new(&options, &sim, &error));
    sim->space_version = 2;
    sim->space_terms.totals = true;
    OK(meshsync_sim_space_create(sim, 0, &error));
    OK(meshsync_sim_collection_create(sim, 0, &rows, &error));
    OK(msy_sim_join_by_seeds(sim, &error));
    OK(meshsync_sim_settle(sim, WAIT_MS_MAX, &error));
    OK(meshsync_sim_run_for(sim, 2 * CALM_MS));
}

static uint64_t changes_sent(void)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        struct msy_mesh_stats stats;
        msy_mesh_get_stats(sim->nodes[i]->mesh, &stats);
        sum += stats.changes_out;
    }
    return sum;
}

/* Follows `count` writes of one node, and adds the means per write and receiver to the result. */
static void measure_writes(struct result *result, uint32_t count)
{
    const double deliveries = (double)count * (result->nodes - 1);
    const uint64_t sent = changes_sent(), bytes = sim->stats.bytes;
    const uint64_t stored = sim->stats.changes_in;
    msy_sim_hook(sim, &(struct msy_sim_hooks){.received = on_received, .committed = on_committed});
    for (uint32_t k = 0; k < count; k++) {
        const uint64_t start_us = sim->now_us;
        memset(&route, 0, sizeof route);
        route.writer = result->nodes / 2;
        put(route.writer);
        OK(meshsync_sim_run_for(sim, WINDOW_MS));
        expect_everywhere(written - 1);
        for (uint32_t i = 0; i < result->nodes; i++) {
            result->hops_mean += route.hops[i] / deliveries;
            result->hops_max = fmax(result->hops_max, route.hops[i]);
        }
        result->reach_ms += (double)(route.durable_us - start_us) / 1000 / count;
        result->change_bytes += (double)route.bytes / count;
    }
    msy_sim_hook(sim, &(struct msy_sim_hooks){0});
    result->copies = (double)(changes_sent() - sent) / (double)(sim->stats.changes_in - stored);
    /* All traffic but one copy: duplicates, announcements, framing and heartbeats. */
    result->redundant_bytes =
        (double)(sim->stats.bytes - bytes) / deliveries - result->change_bytes;
}

/* Memory is that of the state machines. It excludes the store, which represents a disk. */
static void measure_idle(struct result *result)
{
    const uint64_t bytes = sim->stats.bytes;
    OK(meshsync_sim_run_for(sim, 4000));
    result->idle_bytes_per_s = (double)(sim->stats.bytes - bytes) / 4 / result->nodes;
    for (uint32_t i = 0; i < result->nodes; i++) {
        const struct msy_sim_node *node = sim->nodes[i];
        const double used = (double)(node->memory.bytes_used + node->perms_memory.bytes_used);
        struct msy_mesh_stats stats;
        msy_mesh_get_stats(node->mesh, &stats);
        result->sessions += (double)stats.sessions / result->nodes;
        result->memory_bytes += used / result->nodes;
        result->memory_bytes_max = fmax(result->memory_bytes_max, used);
    }
}

static uint32_t side(uint32_t node)
{
    return node < seeds ? 0 : node % 2;
}

static void cut_from_other_side(uint32_t node)
{
    for (uint32_t other = 0; other < node; other++) {
        if (side(other) != side(node)) {
            OK(meshsync_sim_cut(sim, (meshsync_sim_pair){node, other}));
        }
    }
}

/* Picks one of the first `nodes` nodes that is running and is not a seed. */
static uint32_t pick(uint32_t nodes, uint32_t on_side)
{
    uint32_t node = 0;
    while (node < seeds || side(node) != on_side || sim->nodes[node]->retired) {
        node = (uint32_t)meshsync_sim_draw(sim, nodes);
    }
    return node;
}

static void measure_partition(struct result *result)
{
    for (uint32_t i = 0; i < result->nodes; i++) {
        cut_from_other_side(i);
    }
    for (uint32_t i = 0; i < result->nodes / 10; i++) {
        OK(meshsync_sim_retire(sim, pick(result->nodes, i % 2)));
    }
    for (uint32_t i = 0; i < result->nodes / 10; i++) {
        uint32_t added = 0;
        OK(meshsync_sim_node_add(sim, &added, &error));
        cut_from_other_side(added);
        OK(meshsync_sim_space_join(sim, added, &error));
        OK(meshsync_sim_dial(sim, (meshsync_sim_pair){added, pick(result->nodes, side(added))}));
    }
    for (uint32_t i = 0; i < SPLIT_WRITES; i++) {
        put(pick(result->nodes, i % 2));
        OK(meshsync_sim_run_for(sim, 100));
    }
    OK(meshsync_sim_run_for(sim, PARTITION_MS));
    if (acknowledged != written || meshsync_sim_converged(sim, NULL) != MESHSYNC_E_STATE) {
        kit_fail("the partition", "the halves did not write independently");
    }
    const uint64_t start_us = sim->now_us;
    OK(meshsync_sim_settle(sim, WAIT_MS_MAX, &error));
    result->heal_ms = (double)(sim->now_us - start_us) / 1000;
    /* The halves must stay connected when the sessions that healed the partition close. */
    OK(meshsync_sim_run_for(sim, CALM_MS));
    put(pick(result->nodes, 1));
    OK(meshsync_sim_run_for(sim, WINDOW_MS));
    OK(meshsync_sim_converged(sim, &error));
    for (uint32_t i = 0; i < written; i++) {
        expect_everywhere(i);
    }
    if (sim->stats.alarms + sim->stats.rejected != 0) {
        kit_fail("the mesh", "a node raised an alarm or rejected a change");
    }
}

static struct result measure(uint32_t nodes)
{
    struct result result = {.nodes = nodes}, first = result;
    const clock_t start = clock();
    written = acknowledged = 0;
    seeds = msy_sim_seeds_count(nodes);
    grow(nodes);
    measure_idle(&result);
    measure_writes(&first, 1); /* A writer's first change floods the mesh, and prunes the links. */
    result.first_copies = first.copies;
    measure_writes(&result, WRITES);
    measure_partition(&result);
    meshsync_sim_free(sim);
    result.cpu_s = (double)(clock() - start) / CLOCKS_PER_SEC;
    printf("{\"bench\": \"mesh\", \"nodes\": %u, \"predicted\": false", nodes);
#define PRINT(name, model) printf(", \"" #name "\": %.2f", result.name);
    FIGURES(PRINT)
    printf("}\n");
    (void)fflush(stdout);
    return result;
}

static double scale(enum model model, uint32_t nodes)
{
    return model == LINEAR ? nodes : log(nodes);
}

/* Fits a line to the figure at `offset` in the results, and evaluates it at PREDICTED_NODES. */
static double extrapolate(const struct result *results, int count, size_t offset, enum model model)
{
    double sum_x = 0, sum_y = 0, sum_xx = 0, sum_xy = 0;
    for (int i = 0; i < count; i++) {
        const double x = scale(model, results[i].nodes);
        double y = 0;
        memcpy(&y, (const char *)&results[i] + offset, sizeof y);
        sum_x += x;
        sum_y += y;
        sum_xx += x * x;
        sum_xy += x * y;
    }
    const double slope = (count * sum_xy - sum_x * sum_y) / (count * sum_xx - sum_x * sum_x);
    return sum_y / count + slope * (scale(model, PREDICTED_NODES) - sum_x / count);
}

static void predict(const struct result *results, int count)
{
    printf("{\"bench\": \"mesh\", \"nodes\": %d, \"predicted\": true, \"model\": \"a + b n for "
           "memory and a + b log n for the rest, fitted to all sizes by least squares\"",
           PREDICTED_NODES);
#define PREDICT(name, model)                                                                       \
    if ((model) != NO_MODEL) {                                                                     \
        printf(", \"" #name "\": %.2f",                                                            \
               extrapolate(results, count, offsetof(struct result, name), model));                 \
    }
    FIGURES(PREDICT)
    printf("}\n");
}

int main(int argc, char **argv)
{
    const bool small = getenv("MESHSYNC_BENCH_SMALL") != NULL;
    unsigned long sizes[SIZES_MAX] = {10, small ? 20 : 100, 1000};
    const int count = argc > 1 ? argc - 1 : small ? 2 : 3;
    struct result results[SIZES_MAX];
    for (int i = 0; i < argc - 1; i++) {
        char *end = NULL;
        const unsigned long nodes = strtoul(argv[i + 1], &end, 10);
        if (i == SIZES_MAX || *end != '\0' || nodes < (i == 0 ? 10 : sizes[i - 1] + 1) ||
            nodes > 1800) {
            kit_fail("usage", "bench_mesh [NODES...], up to 8 ascending sizes from 10 to 1800");
        }
        sizes[i] = nodes;
    }
    for (int i = 0; i < count; i++) {
        results[i] = measure((uint32_t)sizes[i]);
    }
    if (count > 1) {
        predict(results, count);
    }
    return 0;
}
