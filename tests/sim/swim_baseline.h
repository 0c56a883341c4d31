/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plain SWIM without Lifeguard, using memberlist's LAN defaults, as a baseline for
 * lib/network/presence/swim_membership.h. Each second, a node probes one member, waits 500 ms, asks
 * three others to probe it, and suspects it when the second ends. A suspect has 4 log(n) seconds to
 * refute. Updates are gossiped to three members every 200 ms, 4 log(n) times.
 */
#ifndef MSY_TESTS_SIM_SWIM_BASELINE_H
#define MSY_TESTS_SIM_SWIM_BASELINE_H

#include "cpu_stalls.h"
#include "sim/event_queue.h"
#include "swim_sim.h"

enum { PLAIN_UPDATES_MAX = 20 }; /* In one packet of 1,400 bytes. */

struct plain_view {
    uint32_t incarnation;
    uint8_t state;     /* enum msy_swim_state */
    uint8_t transmits; /* Left of the last news. */
    uint64_t suspect_us;
};

struct plain_node {
    bool alive;
    uint32_t incarnation;
    uint32_t target, probe; /* Whom it probes, and the number of that probe. */
    bool acked;
    uint32_t ring_at;
    uint32_t *ring;           /* Owned: members in the order of probes. */
    struct plain_view *views; /* Owned. */
    uint32_t news, suspects;  /* Transmits left of all views, and views that are suspect. */
    struct spells spells;
    uint64_t suspected;
};

struct plain {
    struct msy_alloc alloc;
    struct msy_sim_queue queue;
    struct msy_prng prng;
    uint64_t now_us;
    uint32_t count;
    uint32_t loss_percent;
    uint64_t seed;
    uint32_t logs;            /* Decimal digits that the number of nodes makes. */
    struct plain_node *nodes; /* Owned. */
    struct watchers_figures figures;
};

/* All know all from the start. */
void plain_init(struct plain *all, uint32_t count, uint64_t seed);
void plain_fini(struct plain *all);
void plain_starve(struct plain *all, uint32_t percent, const struct spells_model *model);
void plain_crash(struct plain *all, uint32_t node);
void plain_run(struct plain *all, uint64_t ms);
uint32_t plain_count(const struct plain *all, uint32_t node, enum msy_swim_state state);

#endif
