/* SPDX-License-Identifier: Apache-2.0 */
/* Overwrites one key in separate commits, and compacts after each round. Compares the disk use and
 * a newcomer's download after the last round with those after the first. */
#include "mesh.h"
#include "own.h"

struct costs {
    struct kit_figures disk_kib, received_kib;
};

static void overwrite(struct mesh_node *node, uint64_t commits)
{
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    for (uint64_t i = 0; i < commits; i++) {
        own_commit(node->space, 0, 0, 1, NULL);
    }
    kit_ok(meshsync_space_compact(node->space, NULL, &report, &error), &error, "compact");
    if (report.changes + 1 < commits) {
        kit_fail("compacting", "left obsolete commits");
    }
}

static void measure(struct mesh_node *first, struct costs *costs)
{
    struct mesh_node node;
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    mesh_offline(first); /* Closing flushes the journal, so that all pages are counted. */
    kit_add(&costs->disk_kib, (double)mesh_stats(first).store_used_bytes / 1024);
    mesh_online(first);
    kit_ok(meshsync_space_invite(first->space, 0, ticket, &error), &error, "invite");
    mesh_open(&node);
    kit_ok(meshsync_space_join(node.node, ticket, NULL, &node.space, &error), &error, "join");
    mesh_wait(&node, first);
    kit_add(&costs->received_kib, (double)mesh_stats(&node).bytes_in / 1024);
    mesh_close(&node);
}

int main(int argc, char **argv)
{
    static struct costs early;
    static struct costs late;
    struct kit_options options = {.batch = 1, .single = 1000, .rounds = 10};
    struct mesh_node first;
    kit_options(argc, argv, &options);
    mesh_open_all(&first, 1);
    for (uint64_t round = 0; round < options.rounds; round++) {
        overwrite(&first, options.single);
        if (round == 0) {
            measure(&first, &early);
        }
    }
    measure(&first, &late);
    mesh_close(&first);
    struct kit_report report = {.bench = "overwrites",
                                .what = "disk use",
                                .unit = "KiB",
                                .against = "after the first round",
                                .n = options.single * options.rounds,
                                .bare = &early.disk_kib,
                                .meshsync = &late.disk_kib};
    kit_print(&report);
    report.what = "a newcomer's download";
    report.bare = &early.received_kib;
    report.meshsync = &late.received_kib;
    kit_print(&report);
    return 0;
}
