/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers that the tests of syncing with signed snapshots share. Include after cmocka.h. */
#ifndef MESHSYNC_TESTS_UNIT_SYNC_SNAPSHOT_FIXTURE_H
#define MESHSYNC_TESTS_UNIT_SYNC_SNAPSHOT_FIXTURE_H

#include <stdio.h>

#include "unit/mesh/rig.h"

static struct rig rig;

enum { SETTLE_MS = 60000, KEYS = 20 };

static inline void open_nodes(uint32_t count)
{
    rig_open(&rig, count);
    rig_found(&rig);
}

static inline void join(uint32_t node, uint32_t to)
{
    rig_join(&rig, node);
    rig_dial(&rig, node, to);
}

static inline void settle(void)
{
    assert_true(rig_settle(&rig, SETTLE_MS));
}

/* Writes each of KEYS keys `rounds` times, so that compaction can discard most of the changes. */
static inline void overwrite(uint32_t node, const char *name, uint32_t rounds)
{
    char key[32];
    for (uint32_t i = 0; i < rounds * KEYS; i++) {
        (void)snprintf(key, sizeof key, "%s %u", name, i % KEYS);
        rig_put(&rig, node, key, i / KEYS % 2 == 0 ? "one" : "two");
    }
}

/* Checks that two nodes converge, and that comparing digests raises no alarm. */
static inline void check_equal(uint32_t a, uint32_t b)
{
    for (uint32_t ms = 0; ms < SETTLE_MS && !rig_same(&rig, a, b); ms += 100) {
        rig_run(&rig, 100);
    }
    rig_run(&rig, 10000);
    assert_true(rig_same(&rig, a, b));
    assert_int_equal(rig.nodes[a].alarms, 0);
    assert_int_equal(rig.nodes[b].alarms, 0);
}

/* Returns the bytes sent in both directions on all links between two nodes. */
static inline uint64_t bytes_between(uint32_t a, uint32_t b)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < rig.links_count; i++) {
        const struct rig_link *link = &rig.links[i];
        const bool between = (link->node[0] == a && link->node[1] == b) ||
                             (link->node[0] == b && link->node[1] == a);
        bytes += between ? link->bytes : 0;
    }
    return bytes;
}

/* Counts the snapshots that a node holds. */
static inline uint32_t held_count(uint32_t node)
{
    struct msy_pins pins = {.slot = 0};
    struct msy_slot slot;
    uint32_t count = 0;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &pins.txn), MESHSYNC_OK);
    pins.space = rig_copy(&rig, node, pins.txn);
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        count += msy_slot_seals(&slot) ? 1 : 0;
    }
    msy_store_abort(pins.txn);
    return count;
}

#endif
