/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates five nodes in virtual time. Two nodes with no link between them write the same key
 * concurrently, and both values reach every node. The same seed reproduces the run exactly.
 * Build with: cc simulated.c $(pkg-config --cflags --libs meshsync-sim)
 */
#include <meshsync/sim.h>
#include <meshsync/write.h>
#include <stdio.h>

int main(void)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_entry entry = {.kind = 0};
    const meshsync_bytes key = meshsync_bytes_of("key");

    /* [simulated] */
    meshsync_sim_options options;
    meshsync_sim *sim = NULL;
    const meshsync_sim_collection notes = {
        .name = "notes", .type = MESHSYNC_REGISTER, .view = MESHSYNC_VIEW_LWW};
    const meshsync_value one = meshsync_value_string("one");
    const meshsync_value two = meshsync_value_string("two");
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 42;
    options.nodes_count = 5;
    int failed = meshsync_sim_new(&options, &sim, &error) ||
                 meshsync_sim_begin(sim, &notes, 1, &error) || /* All nodes share one space. */
                 meshsync_sim_cut(sim, (meshsync_sim_pair){0, 3}) ||
                 meshsync_sim_put(sim, 0, "notes", "key", &one) ||
                 meshsync_sim_put(sim, 3, "notes", "key", &two) || meshsync_sim_run_for(sim, 500) ||
                 meshsync_sim_settle(sim, 60000, &error) || /* Heals, checks convergence. */
                 meshsync_sim_get(sim, 1, "notes", &(meshsync_path){&key, 1}, &entry);
    /* [simulated end] */

    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    failed = failed || meshsync_sim_node(sim, 3, &node, &error) ||
             meshsync_space_find(node, "sim", &space, &error) ||
             meshsync_put(space, "notes", meshsync_bytes_of("three"), &two, NULL, &error) ||
             meshsync_sim_run_for(sim, 500); /* Replicates the write to the other nodes. */
    if (failed) {
        fprintf(stderr, "simulated: %s\n", error.message);
    } else {
        printf("%u values after %llu ms\n", entry.siblings_count,
               (unsigned long long)meshsync_sim_now_us(sim) / 1000);
    }
    meshsync_sim_free(sim);
    return failed;
}
