/* SPDX-License-Identifier: Apache-2.0 */
/* Puts to keys that ten devices write in turn, beside puts to keys that one device has for itself,
 * in a space of version 2. A put also names what others had killed.
 * Both are measured at a node without a network, once the others' puts are there. */
#include "mesh.h"
#include "own.h"

enum { TURNS_NODES = 10, TURNS_ROUNDS_MAX = 5, TURNS_BATCH = 20 };
/* Whose keys, as rounds of kit_key(), and how they are put: one by one, or together. */
enum {
    TURNS_OWN = 0,
    TURNS_SHARED = 1,
    TURNS_OWN_BATCH = 2,
    TURNS_SHARED_BATCH = 3,
    TURNS_KINDS = 4
};

static struct mesh_node turns_nodes[TURNS_NODES];

/* Seconds that puts to keys of a kind take, so many in a transaction. */
static double turns_puts(uint64_t keys, uint64_t first, uint64_t batch)
{
    const double start_s = kit_now_s();
    for (uint64_t i = 0; i < TURNS_BATCH; i += batch) {
        own_commit(turns_nodes[0].space, keys, first + i, batch, NULL);
    }
    return kit_now_s() - start_s;
}

/* All keys of each kind, a few of one and a few of the other: both meet the same machine. */
static void turns_measure(uint64_t puts, struct kit_figures figures[TURNS_KINDS])
{
    double seconds[TURNS_KINDS] = {0};
    (void)turns_puts(TURNS_KINDS, 0, 1); /* The first commit of an opening does more. */
    for (uint64_t first = 0; first < puts; first += TURNS_BATCH) {
        for (uint32_t kind = 0; kind < TURNS_KINDS; kind++) {
            seconds[kind] += turns_puts(kind, first, kind < TURNS_OWN_BATCH ? 1 : TURNS_BATCH);
        }
    }
    for (uint32_t kind = 0; kind < TURNS_KINDS; kind++) {
        kit_add(&figures[kind], (double)puts / seconds[kind]);
    }
}

/* Each of the others replaces what the one before it had put, one by one. */
static void turns_others(uint64_t puts)
{
    for (uint32_t i = 1; i < TURNS_NODES; i++) {
        mesh_wait(&turns_nodes[i], &turns_nodes[i - 1]);
        mesh_flow(&turns_nodes[i], TURNS_SHARED, 0, puts, 1);
        mesh_flow(&turns_nodes[i], TURNS_SHARED_BATCH, 0, puts, 1);
    }
    mesh_wait(&turns_nodes[0], &turns_nodes[TURNS_NODES - 1]);
}

static void turns_report(const char *what, const char *against, uint64_t puts,
                         struct kit_figures *own, struct kit_figures *shared)
{
    const struct kit_report report = {.bench = "turns",
                                      .what = what,
                                      .unit = "puts/s",
                                      .against = against,
                                      .n = puts,
                                      .larger_is_better = true,
                                      .bare = own,
                                      .meshsync = shared};
    kit_print(&report);
}

int main(int argc, char **argv)
{
    static struct kit_figures figures[TURNS_KINDS];
    static struct kit_figures before[TURNS_KINDS];
    static struct kit_options options = {.puts = 1, .batch = 1, .single = 200, .rounds = 5};
    kit_options(argc, argv, &options);
    const uint64_t puts = (options.single + TURNS_BATCH - 1) / TURNS_BATCH * TURNS_BATCH;
    const uint64_t rounds = options.rounds < TURNS_ROUNDS_MAX ? options.rounds : TURNS_ROUNDS_MAX;
    mesh_open_all(turns_nodes, TURNS_NODES);
    for (uint64_t i = 0; i <= rounds; i++) {
        turns_others(puts);
        mesh_offline(&turns_nodes[0]);
        turns_measure(puts, i == 0 ? before : figures); /* At first it has no keys of its own. */
        mesh_online(&turns_nodes[0]);
    }
    mesh_close_all(turns_nodes, TURNS_NODES);
    turns_report("keys of ten devices", "puts to keys of one's own", puts, &figures[TURNS_OWN],
                 &figures[TURNS_SHARED]);
    turns_report("keys of ten devices, 20 together", "the same with keys of one's own", puts,
                 &figures[TURNS_OWN_BATCH], &figures[TURNS_SHARED_BATCH]);
    return 0;
}
