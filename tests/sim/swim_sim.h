/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates failure detectors (lib/network/presence/swim_membership.h) on virtual time, using real
 * wire messages. Each node has sessions with up to 8 others, as with
 * lib/network/presence/neighbour_selection.h, or with all others in a small mesh. Sessions are
 * ordered and reliable, but a lost segment causes a delay. Idle sessions send heartbeats as in
 * lib/network/mesh/heartbeat.c, and silent sessions are closed and reopened.
 */
#ifndef MSY_TESTS_SIM_SWIM_SIM_H
#define MSY_TESTS_SIM_SWIM_SIM_H

#include "base/alloc.h"
#include "cpu_stalls.h"
#include "presence/neighbour_selection.h"
#include "presence/swim_membership.h"
#include "sim/event_queue.h"

enum { WATCHERS_MAX = 1000, WATCHER_SLOTS = MSY_NEIGHBOURS_ACTIVE_MAX };

struct watcher_slot {
    uint32_t node;    /* UINT32_MAX: none. */
    uint32_t life;    /* Its life that the session is with. */
    uint32_t session; /* Raised by each; what was sent in an earlier one is lost. */
    bool live;
    uint64_t heard_ms, sent_ms;
    uint64_t clear_at_us; /* What was sent before arrives before. */
};

struct watcher {
    struct msy_swim swim;
    bool alive;
    uint32_t life;
    uint64_t timer_token;
    struct watcher_slot slots[WATCHER_SLOTS];
    struct spells spells;
    uint64_t suspected; /* Its last incarnation that anybody suspected. */
};

struct watchers_figures {
    uint64_t bytes, member_bytes; /* All that was sent, and what this protocol adds. */
    uint64_t accused;             /* Incarnations of living nodes that anybody suspected, */
    uint64_t suspect_views;       /* and how many nodes took them for suspect, */
    uint64_t dead_views;          /* and for dead. */
};

struct watchers {
    struct msy_alloc alloc;
    struct msy_sim_queue queue;
    struct msy_prng prng;
    uint64_t now_us;
    uint32_t count;
    uint32_t loss_percent;
    uint64_t seed;
    struct watcher *nodes; /* Owned. */
    struct msy_swim_effects effects;
    struct watchers_figures figures;
};

void watchers_init(struct watchers *all, uint32_t count, uint64_t seed);
void watchers_fini(struct watchers *all);
void watchers_start(struct watchers *all, uint32_t node);
/* Its process ends with a word to its peers; */
void watchers_leave(struct watchers *all, uint32_t node);
/* is killed, which they see at once; or its machine is gone, and they see nothing. */
void watchers_crash(struct watchers *all, uint32_t node, bool seen);
void watchers_run(struct watchers *all, uint64_t ms);
/* Every percent-th of a hundred nodes gets no processor in spells. */
void watchers_starve(struct watchers *all, uint32_t percent, const struct spells_model *model);
/* How many living nodes take node for what it is said to be. */
uint32_t watchers_count(const struct watchers *all, uint32_t node, enum msy_swim_state state);

#endif
