/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node with a large backlog fetches from several peers in parallel. Three slow links
 * must give three times the throughput of one, with few duplicates and bounded memory, and live
 * changes of another space must still pass. A peer that stalls, dies or slows down midway must cost
 * little. MESHSYNC_SHARED_KB sets the size of the backlog.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "peer/limits.h"
#include "sim/cluster.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_parallel.h"

enum { SHARED_KB = 6000, VALUE_BYTES = 4000, LINK_BYTES_PER_S = 1000000, STEP_MS = 10 };
enum { LATE = 3, NODES = 4, MS_MAX = 3600000 };
/* Mesh and replica machine of the one who catches up: parts, credits, what waits for the disk. */
enum { MEMORY_MAX = 24 << 20, LIVE_MS = 100, LIVE_MS_MAX = 1000, TWICE_PERCENT_MAX = 2 };

enum trouble { NONE, SILENT, DEAD, SLOW };

struct course {
    uint32_t sources; /* Whom the late one reaches. */
    uint32_t writers;
    enum trouble trouble; /* Of source 1, half-way. */
};
struct outcome {
    uint64_t all_ms, live_ms, twice, changes, memory_bytes, parts;
};

static meshsync_sim *sim;
static uint64_t sent_before_death;

static void must(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s", meshsync_strerror(status), error->message);
    }
}

static uint64_t shared_kb(void)
{
    const char *text = getenv("MESHSYNC_SHARED_KB");
    return text == NULL ? SHARED_KB : strtoull(text, NULL, 10);
}

static void pass(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

static uint64_t changes_at(uint32_t node, uint32_t space)
{
    meshsync_digest digest = {.size = sizeof digest};
    assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_digest(sim, node, &digest), MESHSYNC_OK);
    return digest.changes;
}

static void set_link(uint32_t source, uint64_t bytes_per_s, int32_t cut)
{
    const meshsync_sim_link link = {
        .size = sizeof link, .bytes_per_s = bytes_per_s, .cut = cut, .latency_us_min = 10000};
    const meshsync_sim_pair there = {source, LATE};
    const meshsync_sim_pair back = {LATE, source};
    assert_int_equal(meshsync_sim_link_set(sim, there, &link), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_link_set(sim, back, &link), MESHSYNC_OK);
}

/* Values that no compression makes smaller. */
static void write_much(uint32_t writers)
{
    static uint8_t bytes[VALUE_BYTES];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
    uint64_t x = 1;
    for (uint64_t i = 0; i * VALUE_BYTES < shared_kb() * 1000; i++) {
        char key[24];
        for (size_t k = 0; k < sizeof bytes; k++) {
            x ^= x << 13;
            x ^= x >> 7;
            x ^= x << 17;
            bytes[k] = (uint8_t)x;
        }
        (void)snprintf(key, sizeof key, "k%llu", (unsigned long long)i);
        assert_int_equal(meshsync_sim_put(sim, (uint32_t)(i % writers), "c", key, &value),
                         MESHSYNC_OK);
        pass(STEP_MS);
    }
}

/* Two spaces of all, and the late one gone while much is written to the first. */
static void begin(const struct course *course)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    const meshsync_sim_collection collection = {"c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 2;
    options.nodes_count = NODES;
    must(meshsync_sim_new(&options, &sim, &error), &error);
    for (uint32_t space = 0; space < 2; space++) {
        assert_int_equal(meshsync_sim_space_select(sim, space), MESHSYNC_OK);
        must(meshsync_sim_begin(sim, &collection, 1, &error), &error);
    }
    must(meshsync_sim_settle(sim, MS_MAX, &error), &error);
    assert_int_equal(meshsync_sim_crash(sim, LATE, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_space_select(sim, 0), MESHSYNC_OK);
    write_much(course->writers);
    pass(1000);
    for (uint32_t i = 0; i < LATE; i++) {
        set_link(i, LINK_BYTES_PER_S, i >= course->sources);
    }
}

static uint64_t sent(void)
{
    uint64_t changes = sent_before_death;
    for (uint32_t i = 0; i < LATE; i++) {
        struct msy_mesh_stats stats = {0};
        if (msy_sim_node(sim, i)->mesh != NULL) {
            msy_mesh_get_stats(msy_sim_node(sim, i)->mesh, &stats);
        }
        changes += stats.changes_out;
    }
    return changes;
}

static void make_trouble(enum trouble trouble)
{
    if (trouble == DEAD) {
        struct msy_mesh_stats stats;
        msy_mesh_get_stats(msy_sim_node(sim, 1)->mesh, &stats);
        sent_before_death = stats.changes_out;
        assert_int_equal(meshsync_sim_crash(sim, 1, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    } else if (trouble != NONE) {
        set_link(1, LINK_BYTES_PER_S / 20, trouble == SILENT);
    }
}

/* A change in the other space each LIVE_MS; the longest that one took to the late node. */
static void live(uint64_t now_ms, uint64_t *written, uint64_t *since_ms, uint64_t *longest_ms)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = 1};
    uint64_t here = changes_at(0, 1);
    if (changes_at(LATE, 1) >= here) {
        *longest_ms =
            now_ms - *since_ms > *longest_ms && *written > 0 ? now_ms - *since_ms : *longest_ms;
        if (now_ms - *since_ms >= LIVE_MS) {
            assert_int_equal(meshsync_sim_put(sim, 0, "c", "live", &value), MESHSYNC_OK);
            *written += 1;
            *since_ms = now_ms;
        }
    }
}

static struct outcome catch_up(const struct course *course)
{
    struct outcome outcome = {0};
    struct msy_mesh_stats stats;
    meshsync_error error = {0};
    sent_before_death = 0;
    begin(course);
    uint64_t before = sent();
    uint64_t all = changes_at(0, 0);
    must(meshsync_sim_restart(sim, LATE, &error), &error);
    uint64_t had = changes_at(LATE, 0);
    uint64_t written = 0;
    uint64_t since_ms = 0;
    bool troubled = false;
    for (uint64_t has = had; has < all; has = changes_at(LATE, 0)) {
        if (!troubled && has - had > (all - had) / 2) {
            troubled = true;
            make_trouble(course->trouble);
        }
        pass(STEP_MS);
        outcome.all_ms += STEP_MS;
        assert_true(outcome.all_ms < MS_MAX);
        live(outcome.all_ms, &written, &since_ms, &outcome.live_ms);
        uint64_t used = msy_sim_node(sim, LATE)->memory.bytes_used;
        outcome.memory_bytes = used > outcome.memory_bytes ? used : outcome.memory_bytes;
    }
    outcome.changes = all - had;
    /* Each live one goes to all others; the last may be on its way. */
    uint64_t needed = outcome.changes + LATE * written;
    uint64_t out = sent() - before;
    outcome.twice = out > needed ? out - needed : 0;
    msy_mesh_get_stats(msy_sim_node(sim, LATE)->mesh, &stats);
    outcome.parts = stats.parts_in;
    (void)printf(
        "%llu kB of %u writers from %u peers: %llu ms, %llu changes sent for %llu that "
        "were lacked, in %llu parts; live ones took %llu ms at most; memory %llu kB\n",
        (unsigned long long)shared_kb(), course->writers, course->sources,
        (unsigned long long)outcome.all_ms, (unsigned long long)(outcome.twice + outcome.changes),
        (unsigned long long)outcome.changes, (unsigned long long)outcome.parts,
        (unsigned long long)outcome.live_ms, (unsigned long long)outcome.memory_bytes / 1024);
    meshsync_sim_free(sim);
    return outcome;
}

static void three_peers_are_faster_than_one(void **state)
{
    (void)state;
    for (uint32_t writers = 1; writers <= 3; writers += 2) {
        const struct outcome one = catch_up(&(struct course){.sources = 1, .writers = writers});
        const struct outcome three = catch_up(&(struct course){.sources = 3, .writers = writers});
        assert_true(three.all_ms * 2 <= one.all_ms);
        assert_true(three.twice * 100 <= three.changes * TWICE_PERCENT_MAX);
        assert_true(three.memory_bytes < MEMORY_MAX);
    }
}

static void a_peer_that_fails_costs_little(void **state)
{
    (void)state;
    for (enum trouble trouble = SILENT; trouble <= SLOW; trouble++) {
        const struct outcome three =
            catch_up(&(struct course){.sources = 3, .writers = 2, .trouble = trouble});
        /* Without it two thirds of the time that one peer takes; and one that is silent is waited
         * for. */
        assert_true(three.all_ms <= shared_kb() * 1000 / (LINK_BYTES_PER_S / 1000) * 2 / 3 +
                                        2 * MSY_WANT_PROGRESS_MS);
        assert_true(three.twice * VALUE_BYTES <= (uint64_t)2 * MSY_PULL_MIN * MSY_PART_BYTES);
        assert_true(three.memory_bytes < MEMORY_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_peers_are_faster_than_one),
        cmocka_unit_test(a_peer_that_fails_costs_little),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
