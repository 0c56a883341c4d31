/* SPDX-License-Identifier: Apache-2.0 */
/* What a newcomer pays for a space that was written over and compacted, beside one whose keys were
 * written once, and beside the whole log. */
#include "mesh.h"
#include "own.h"

enum { NEWCOMER_WRITES = 3, NEWCOMER_LOOK_MS = 5 };
enum { NEWCOMER_ONCE, NEWCOMER_WHOLE, NEWCOMER_COMPACTED, NEWCOMER_SOURCES };

struct newcomer {
    struct kit_figures ms, received_mb, memory_mib;
};

static void write_all(meshsync_space *space, const struct kit_options *options)
{
    for (uint64_t first = 0; first < options->puts; first += options->batch) {
        const uint64_t left = options->puts - first;
        own_commit(space, 0, first, left < options->batch ? left : options->batch, NULL);
    }
}

/* Returns the most memory that the node was seen to have allocated. */
static uint64_t await(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_status status = MESHSYNC_E_TIMEOUT;
    const double end_s = kit_now_s() + MESH_WAIT_MS / 1000.0;
    uint64_t most = 0;
    while (status == MESHSYNC_E_TIMEOUT && kit_now_s() < end_s) {
        status = meshsync_space_wait_synced(node->space, NEWCOMER_LOOK_MS, &error);
        const uint64_t bytes = mesh_stats(node).memory_bytes;
        most = bytes > most ? bytes : most;
    }
    kit_ok(status, &error, "synced");
    return most;
}

static void arrive(struct mesh_node *first, struct newcomer *figures)
{
    struct mesh_node node;
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_digest digests[2] = {{.size = sizeof digests[0]}, {.size = sizeof digests[1]}};
    kit_ok(meshsync_space_invite(first->space, 0, ticket, &error), &error, "invite");
    mesh_open(&node);
    const double start_s = kit_now_s();
    kit_ok(meshsync_space_join(node.node, ticket, NULL, &node.space, &error), &error, "join");
    kit_add(&figures->memory_mib, (double)await(&node) / (1 << 20));
    mesh_wait(&node, first);
    kit_add(&figures->ms, (kit_now_s() - start_s) * 1000);
    kit_add(&figures->received_mb, (double)mesh_stats(&node).bytes_in / 1e6);
    kit_ok(meshsync_space_digest(first->space, &digests[0], &error), &error, "digest");
    kit_ok(meshsync_space_digest(node.space, &digests[1], &error), &error, "digest");
    if (digests[0].entries != digests[1].entries) {
        kit_fail("a newcomer", "has other entries");
    }
    mesh_close(&node);
}

/* A newcomer that is gone would keep what is written after it from being forgotten: so the keys
 * that are written once have a node of their own. */
static void measure(const struct kit_options *options, struct newcomer figures[NEWCOMER_SOURCES])
{
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct mesh_node first;
    mesh_open_all(&first, 1);
    write_all(first.space, options);
    arrive(&first, &figures[NEWCOMER_ONCE]);
    mesh_close(&first);
    mesh_open_all(&first, 1);
    for (int i = 0; i < NEWCOMER_WRITES; i++) {
        write_all(first.space, options);
    }
    arrive(&first, &figures[NEWCOMER_WHOLE]);
    kit_ok(meshsync_space_compact(first.space, NULL, &report, &error), &error, "compact");
    if (report.changes == 0) {
        kit_fail("compacting", "forgot nothing");
    }
    arrive(&first, &figures[NEWCOMER_COMPACTED]);
    mesh_close(&first);
}

static void print_against(const char *against, uint64_t keys, struct newcomer *other,
                          struct newcomer *compacted)
{
    struct kit_report report = {.bench = "newcomer",
                                .what = "it takes a compacted space",
                                .unit = "ms",
                                .against = against,
                                .n = keys,
                                .bare = &other->ms,
                                .meshsync = &compacted->ms};
    kit_print(&report);
    report.what = "what it receives";
    report.unit = "MB";
    report.bare = &other->received_mb;
    report.meshsync = &compacted->received_mb;
    kit_print(&report);
    report.what = "its memory";
    report.unit = "MiB";
    report.bare = &other->memory_mib;
    report.meshsync = &compacted->memory_mib;
    kit_print(&report);
}

int main(int argc, char **argv)
{
    static struct newcomer figures[NEWCOMER_SOURCES];
    struct kit_options options = {.puts = 10000, .batch = 1000, .rounds = 5};
    kit_options(argc, argv, &options);
    for (uint64_t round = 0; round < options.rounds; round++) {
        measure(&options, figures);
    }
    print_against("written once", options.puts, &figures[NEWCOMER_ONCE],
                  &figures[NEWCOMER_COMPACTED]);
    print_against("the whole log", options.puts, &figures[NEWCOMER_WHOLE],
                  &figures[NEWCOMER_COMPACTED]);
    return 0;
}
