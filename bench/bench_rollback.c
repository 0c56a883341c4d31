/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the virtual time in which a put, and a roll-back, reach 200 simulated nodes. It prints
 * both in milliseconds, one line per round, for bench/ml/bench_rollout.py. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/meshsync.h>
#include <meshsync/rollout.h>
#include <meshsync/sim.h>

enum { NODES_MAX = 200, NODES_SMALL = 20, ROUNDS = 3, WAIT_MS_MAX = 120000 };

static meshsync_error error;
static meshsync_sim *sim;
static meshsync_space *spaces[NODES_MAX];
static uint32_t nodes_count;
static uint64_t changes_before;

static void must(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        (void)fprintf(stderr, "%s: %s\n", meshsync_status_name(status), error.message);
        exit(1);
    }
}

static uint64_t changes_of(uint32_t node)
{
    meshsync_digest digest = {.size = sizeof digest};
    must(meshsync_space_digest(spaces[node], &digest, &error));
    return digest.changes;
}

static bool has_key(uint32_t node, const char *key)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    meshsync_entry entry;
    return meshsync_sim_get(sim, node, "models", &(meshsync_path){&part, 1}, &entry) == MESHSYNC_OK;
}

/* Asks a node only after it has received a change, because asking reads all devices. */
static bool has_rolled_back(uint32_t node, const char *tag)
{
    meshsync_rollout_info info = {.size = sizeof info};
    if (changes_of(node) == changes_before) {
        return false;
    }
    must(meshsync_rollout_status(spaces[node], "prod", NULL, NULL, &info, &error));
    return strcmp(info.tag, tag) == 0 && strcmp(info.current, "stable") == 0;
}

static int wait_for_all(bool (*holds)(uint32_t node, const char *name), const char *name)
{
    int ms = 0;
    for (uint32_t node = 0; node < nodes_count; node++) {
        while (!holds(node, name)) {
            must(++ms < WAIT_MS_MAX ? meshsync_sim_run_for(sim, 1) : MESHSYNC_E_TIMEOUT);
        }
    }
    return ms;
}

static void measure(meshsync_space *device, const char *tag)
{
    const meshsync_rollout_plan plan = {.size = sizeof plan, .tag = tag, .percent = 100};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_rollout_info info = {.size = sizeof info};
    must(meshsync_tag_create(spaces[0], tag, NULL, NULL, NULL, &error));
    must(meshsync_rollout_set(spaces[0], "prod", &plan, &error));
    must(meshsync_sim_settle(sim, WAIT_MS_MAX, &error));
    must(meshsync_rollout_begin(device, "prod", &info, &error));
    must(meshsync_sim_run_for(sim, 1000));
    must(meshsync_put(device, "models", meshsync_bytes_of(tag), &value, NULL, &error));
    const int put_ms = wait_for_all(has_key, tag);
    must(meshsync_sim_run_for(sim, 1000));
    changes_before = changes_of(0);
    must(meshsync_rollout_report(device, "prod", MESHSYNC_TRIAL_FAILED, "test", &info, &error));
    must(info.recorded != 0 ? MESHSYNC_OK : MESHSYNC_E_STATE);
    printf("%d %d\n", put_ms, wait_for_all(has_rolled_back, tag));
}

int main(int argc, char **argv)
{
    const meshsync_sim_collection models = {
        .name = "models", .type = MESHSYNC_REGISTER, .view = MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    nodes_count = getenv("MESHSYNC_BENCH_SMALL") != NULL ? NODES_SMALL : NODES_MAX;
    options.nodes_count = nodes_count;
    must(meshsync_sim_new(&options, &sim, &error));
    must(meshsync_sim_space_create(sim, 0, &error));
    must(meshsync_sim_collection_create(sim, 0, &models, &error));
    for (uint32_t i = 1; i < nodes_count; i++) {
        must(meshsync_sim_space_join(sim, i, &error));
        must(meshsync_sim_dial(sim, (meshsync_sim_pair){i, (i - 1) / 4}));
    }
    must(meshsync_sim_settle(sim, WAIT_MS_MAX, &error));
    for (uint32_t i = 0; i < nodes_count; i++) {
        meshsync_node *node = NULL;
        must(meshsync_sim_node(sim, i, &node, &error));
        must(meshsync_space_find(node, "sim", &spaces[i], &error));
    }
    must(meshsync_tag_create(spaces[0], "stable", NULL, NULL, NULL, &error));
    must(meshsync_tag_alias(spaces[0], "prod", "stable", NULL, &error));
    must(meshsync_sim_run_for(sim, 20000)); /* The nodes choose their neighbours. */
    for (int round = 0; round < ROUNDS; round++) {
        const char tag[] = {'v', (char)('1' + round), '\0'};
        measure(spaces[meshsync_sim_draw(sim, nodes_count)], tag);
    }
    meshsync_sim_free(sim);
    return 0;
}
