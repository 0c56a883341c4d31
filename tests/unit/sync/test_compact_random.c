/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a small mesh converges under random compaction, writes, deletes, joins, restarts and
 * link failures, at any point of a stream or a download. Deleted values must stay
 * deleted, and no other value may be lost. MESHSYNC_SEEDS sets the number of meshes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/entropy.h"
#include "peer/machine.h"
#include "tries.h"
#include "unit/mesh/rig.h"

enum { SEEDS_DEFAULT = 60, NODES_MAX = 5, KEYS = 6, STEPS = 120, END_MS = 300000 };

static struct rig rig;

struct story {
    struct msy_prng prng;
    uint64_t seed;
    uint32_t nodes;
    uint32_t joined;
    bool lives[NODES_MAX][KEYS]; /* Of each node's own keys, which nobody else writes. */
    uint64_t installs;
};

static uint32_t draw(struct story *story, uint32_t below)
{
    return (uint32_t)msy_prng_below(&story->prng, below);
}

static void write_one(struct story *story, uint32_t node)
{
    char key[32];
    char value[32];
    uint32_t which = draw(story, KEYS);
    bool own = draw(story, 4) != 0;
    bool deletes = draw(story, 4) == 0;
    (void)snprintf(key, sizeof key, "%s %u", own ? "own" : "common",
                   which + (own ? node * KEYS : 0));
    (void)snprintf(value, sizeof value, "%u", draw(story, 1000000));
    if (deletes && !rig_lives(&rig, node, key)) {
        return;
    }
    if (deletes) {
        rig_delete(&rig, node, key);
    } else {
        rig_put(&rig, node, key, value);
    }
    if (own) {
        story->lives[node][which] = !deletes;
    }
}

static void newcomer(struct story *story)
{
    uint32_t node = story->joined;
    if (node < story->nodes) {
        story->joined += 1;
        rig_join(&rig, node);
        for (uint32_t i = 0; i < node; i++) {
            rig_dial(&rig, node, i);
        }
    }
}

static void step(struct story *story)
{
    uint32_t node = draw(story, story->joined);
    uint32_t other = draw(story, story->joined);
    bool member = rig_lives(&rig, node, "begin"); /* It knows the space. */
    switch (draw(story, 12)) {
    case 0: newcomer(story); break;
    case 1:
        if (member) {
            rig_forget(&rig, node);
        }
        break;
    case 2:
        if (node != other) {
            rig_break(&rig, node, other, draw(story, 2) == 0);
        }
        break;
    case 3:
    case 4: rig_heal(&rig, node, other); break;
    case 5:
        if (draw(story, 4) == 0) {
            rig_restart(&rig, node);
        }
        break;
    default:
        for (uint32_t i = draw(story, 12); i > 0 && member; i--) {
            write_one(story, node);
        }
    }
    rig_run(&rig, draw(story, 3) == 0 ? draw(story, 3000) : draw(story, 12));
}

static bool is_over(const struct story *story)
{
    for (uint32_t i = 0; i < story->nodes; i++) {
        if (rig.nodes[i].space == 0 || !rig_same(&rig, 0, i)) {
            return false;
        }
    }
    return true;
}

static void check(struct story *story)
{
    char key[32];
    for (uint32_t i = 0; i < story->nodes; i++) {
        story->installs += rig.nodes[i].installs;
        if (rig.nodes[i].alarms != 0 || rig.nodes[i].failed) {
            fail_msg("seed %llu: node %u: %u alarms", (unsigned long long)story->seed, i,
                     rig.nodes[i].alarms);
        }
        for (uint32_t k = 0; k < story->nodes * KEYS; k++) {
            (void)snprintf(key, sizeof key, "own %u", k);
            if (rig_lives(&rig, i, key) != story->lives[k / KEYS][k % KEYS]) {
                fail_msg("seed %llu: node %u: '%s' is %s", (unsigned long long)story->seed, i, key,
                         story->lives[k / KEYS][k % KEYS] ? "lost" : "back");
            }
        }
    }
}

static void play(struct story *story)
{
    msy_prng_init(&story->prng, story->seed);
    story->nodes = 2 + draw(story, NODES_MAX - 1);
    story->joined = 1;
    rig_open(&rig, story->nodes);
    rig.latency_ms = 1 + draw(story, 20);
    rig_found(&rig);
    rig_put(&rig, 0, "begin", "for all");
    for (uint32_t i = 0; i < STEPS; i++) {
        step(story);
    }
    while (story->joined < story->nodes) {
        newcomer(story);
    }
    for (uint32_t i = 0; i < story->nodes; i++) {
        for (uint32_t k = 0; k < i; k++) {
            rig_heal(&rig, i, k);
            rig_dial(&rig, i, k); /* A restart forgets whom it was to dial. */
        }
    }
    uint64_t until_ms = rig.now_ms + END_MS;
    while (!is_over(story) && rig.now_ms < until_ms) {
        rig_run(&rig, 100);
    }
    if (!is_over(story)) {
        for (uint32_t i = 0; i < story->nodes; i++) {
            print_message("node %u: space %u, %llu changes, %u installs, %s\n", i,
                          rig.nodes[i].space, (unsigned long long)rig_changes(&rig, i),
                          rig.nodes[i].installs, rig_same(&rig, 0, i) ? "same" : "differs");
        }
        fail_msg("seed %llu: not equal after %d s", (unsigned long long)story->seed, END_MS / 1000);
    }
    rig_run(&rig, 5000); /* They compare digests. */
    check(story);
    rig_close(&rig);
}

static void all_end_equal(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", SEEDS_DEFAULT);
    uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint64_t installs = 0;
    uint64_t i = 0;
    (void)state;
    /* A sample of one or two meshes may have no install. */
    for (; tries_go_on(i, &count) || (installs <= i / 4 && i < SEEDS_DEFAULT); i++) {
        struct story story = {.seed = first + i};
        play(&story);
        installs += story.installs;
    }
    print_message("%llu meshes, with %llu installs\n", (unsigned long long)i,
                  (unsigned long long)installs);
    assert_true(installs > i / 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(all_end_equal)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
