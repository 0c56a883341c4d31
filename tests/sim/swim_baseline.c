/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates plain SWIM as a baseline for the failure detector. */
#include "swim_baseline.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum {
    PROBE_US = 1000000,
    TIMEOUT_US = 500000,
    GOSSIP_US = 200000,
    GOSSIP_NODES = 3,
    INDIRECT = 3,
    SUSPICION_MULT = 4,
    RETRANSMIT_MULT = 4,
    PING_BYTES = 60,
    UPDATE_BYTES = 60
};

enum plain_packet_kind { PLAIN_PING = 1, PLAIN_ACK, PLAIN_PLEASE, PLAIN_GOSSIP };

struct plain_update {
    uint32_t about, incarnation;
    uint8_t state;
};

struct plain_packet {
    enum plain_packet_kind kind;
    uint32_t from, origin, target, probe; /* A ping for others goes back by who was asked. */
    uint32_t updates_count;
    struct plain_update updates[PLAIN_UPDATES_MAX];
};

static void arrange(struct plain *all, uint64_t at_us, enum msy_sim_event_type type, uint32_t node,
                    uint64_t token)
{
    const struct msy_sim_event event = {.at_us = at_us, .type = type, .node = node, .token = token};
    assert_int_equal(msy_sim_queue_push(&all->queue, &event), MESHSYNC_OK);
}

static void post(struct plain *all, uint32_t to, const struct plain_packet *packet)
{
    uint64_t way_us = 5000 + msy_prng_below(&all->prng, 45000);
    all->figures.bytes += PING_BYTES + (uint64_t)packet->updates_count * UPDATE_BYTES;
    if (msy_prng_below(&all->prng, 100) < all->loss_percent || !all->nodes[to].alive) {
        return;
    }
    struct plain_packet *copy = msy_new(&all->alloc, sizeof *copy);
    assert_non_null(copy);
    *copy = *packet;
    arrange(all, all->now_us + way_us, MSY_SIM_FLOW, to, (uint64_t)(uintptr_t)copy);
}

/* --- what is said ---------------------------------------------------------------------------- */

static void change(struct plain *all, uint32_t at, uint32_t about, uint32_t incarnation,
                   enum msy_swim_state state)
{
    struct plain_node *subject = &all->nodes[about];
    struct plain_view *view = &all->nodes[at].views[about];
    struct plain_node *node = &all->nodes[at];
    bool turns = view->state != state;
    node->suspects += state == MSY_SWIM_SUSPECT ? 1 : 0;
    node->suspects -= view->state == MSY_SWIM_SUSPECT ? 1 : 0;
    node->news += RETRANSMIT_MULT * all->logs - view->transmits;
    view->incarnation = incarnation;
    view->state = (uint8_t)state;
    view->transmits = (uint8_t)(RETRANSMIT_MULT * all->logs);
    view->suspect_us = all->now_us;
    if (!subject->alive || !turns) {
        return;
    }
    all->figures.dead_views += state == MSY_SWIM_DEAD ? 1 : 0;
    if (state == MSY_SWIM_SUSPECT) {
        all->figures.suspect_views += 1;
        if (incarnation + 1 > subject->suspected) {
            subject->suspected = incarnation + 1;
            all->figures.accused += 1;
        }
    }
}

static void hear(struct plain *all, uint32_t at, const struct plain_update *update)
{
    struct plain_node *node = &all->nodes[at];
    const struct plain_view *view = &node->views[update->about];
    if (update->about == at) {
        if (update->state != MSY_SWIM_ALIVE && update->incarnation >= node->incarnation) {
            node->incarnation = update->incarnation + 1;
            change(all, at, at, node->incarnation, MSY_SWIM_ALIVE);
        }
    } else if (update->incarnation > view->incarnation ||
               (update->incarnation == view->incarnation && update->state > view->state)) {
        change(all, at, update->about, update->incarnation, (enum msy_swim_state)update->state);
    }
}

static void gossip_to(struct plain *all, uint32_t at, uint32_t to)
{
    struct plain_node *node = &all->nodes[at];
    struct plain_packet packet = {.kind = PLAIN_GOSSIP, .from = at};
    uint32_t first = (uint32_t)msy_prng_below(&all->prng, all->count);
    for (uint32_t i = 0; i < all->count && packet.updates_count < PLAIN_UPDATES_MAX; i++) {
        uint32_t about = first + i < all->count ? first + i : first + i - all->count;
        struct plain_view *view = &node->views[about];
        if (view->transmits > 0) {
            view->transmits -= 1;
            node->news -= 1;
            packet.updates[packet.updates_count++] =
                (struct plain_update){about, view->incarnation, view->state};
        }
    }
    if (to != at) {
        post(all, to, &packet);
    }
}

static void gossip(struct plain *all, uint32_t at)
{
    struct plain_node *node = &all->nodes[at];
    uint64_t refute_us = (uint64_t)(SUSPICION_MULT * PROBE_US * log10(all->count));
    for (uint32_t k = 0; k < GOSSIP_NODES && node->news > 0; k++) {
        gossip_to(all, at, (uint32_t)msy_prng_below(&all->prng, all->count));
    }
    for (uint32_t i = 0; i < all->count && node->suspects > 0; i++) {
        if (node->views[i].state == MSY_SWIM_SUSPECT &&
            all->now_us >= node->views[i].suspect_us + refute_us) {
            change(all, at, i, node->views[i].incarnation, MSY_SWIM_DEAD);
        }
    }
    arrange(all, all->now_us + GOSSIP_US, MSY_SIM_SECOND, at, 0);
}

/* --- probes ---------------------------------------------------------------------------------- */

static void shuffle(struct plain *all, struct plain_node *node)
{
    for (uint32_t i = all->count - 1; i > 0; i--) {
        uint32_t k = (uint32_t)msy_prng_below(&all->prng, i + 1);
        uint32_t kept = node->ring[i];
        node->ring[i] = node->ring[k];
        node->ring[k] = kept;
    }
    node->ring_at = 0;
}

static void probe(struct plain *all, uint32_t at)
{
    struct plain_node *node = &all->nodes[at];
    const struct plain_view *view = &node->views[node->target];
    if (node->target != at && !node->acked && view->state == MSY_SWIM_ALIVE) {
        change(all, at, node->target, view->incarnation, MSY_SWIM_SUSPECT);
    }
    node->target = at;
    for (uint32_t i = 0; i < all->count && node->target == at; i++) {
        if (node->ring_at == all->count) {
            shuffle(all, node);
        }
        uint32_t next = node->ring[node->ring_at++];
        node->target = node->views[next].state == MSY_SWIM_DEAD ? at : next;
    }
    node->probe += 1;
    node->acked = false;
    const struct plain_packet ping = {
        .kind = PLAIN_PING, .from = at, .origin = at, .target = node->target, .probe = node->probe};
    if (node->target != at) {
        post(all, node->target, &ping);
    }
    arrange(all, all->now_us + TIMEOUT_US, MSY_SIM_ACCEPT, at, node->probe);
    arrange(all, all->now_us + PROBE_US, MSY_SIM_TIMER, at, 0);
}

static void ask_others(struct plain *all, uint32_t at, uint64_t number)
{
    const struct plain_node *node = &all->nodes[at];
    for (uint32_t i = 0; i < INDIRECT && !node->acked && number == node->probe; i++) {
        const struct plain_packet please = {.kind = PLAIN_PLEASE,
                                            .from = at,
                                            .origin = at,
                                            .target = node->target,
                                            .probe = node->probe};
        post(all, (uint32_t)msy_prng_below(&all->prng, all->count), &please);
    }
}

static void take(struct plain *all, uint32_t at, const struct plain_packet *packet)
{
    struct plain_node *node = &all->nodes[at];
    struct plain_packet on = *packet;
    on.from = at;
    if (packet->kind == PLAIN_PLEASE) {
        on.kind = PLAIN_PING;
        post(all, packet->target, &on);
    } else if (packet->kind == PLAIN_PING) {
        on.kind = PLAIN_ACK;
        post(all, packet->from, &on);
    } else if (packet->kind == PLAIN_ACK && packet->origin != at) {
        post(all, packet->origin, &on);
    } else if (packet->kind == PLAIN_ACK && packet->probe == node->probe) {
        node->acked = true;
    }
    for (uint32_t i = 0; i < packet->updates_count; i++) {
        hear(all, at, &packet->updates[i]);
    }
}

static void handle(struct plain *all, const struct msy_sim_event *event)
{
    struct plain_node *node = &all->nodes[event->node];
    struct plain_packet *packet = (struct plain_packet *)(uintptr_t)event->token;
    bool flows = event->type == MSY_SIM_FLOW;
    uint64_t seen_us = node->alive ? spells_seen_us(&node->spells, all->now_us) : all->now_us;
    if (seen_us > all->now_us) { /* Answers that waited are read before timers run. */
        struct msy_sim_event later = *event;
        later.at_us = seen_us + (flows ? 0 : 1);
        assert_int_equal(msy_sim_queue_push(&all->queue, &later), MESHSYNC_OK);
        return;
    }
    if (flows) {
        if (node->alive) {
            take(all, event->node, packet);
        }
        msy_free(&all->alloc, packet, sizeof *packet);
    } else if (node->alive && event->type == MSY_SIM_TIMER) {
        probe(all, event->node);
    } else if (node->alive && event->type == MSY_SIM_ACCEPT) {
        ask_others(all, event->node, event->token);
    } else if (node->alive) {
        gossip(all, event->node);
    }
}

void plain_run(struct plain *all, uint64_t ms)
{
    struct msy_sim_event event;
    uint64_t until_us = all->now_us + ms * 1000;
    while (msy_sim_queue_peek(&all->queue, &event) && event.at_us <= until_us) {
        msy_sim_queue_pop(&all->queue);
        all->now_us = event.at_us;
        handle(all, &event);
    }
    all->now_us = until_us;
}

/* --- nodes ----------------------------------------------------------------------------------- */

void plain_init(struct plain *all, uint32_t count, uint64_t seed)
{
    memset(all, 0, sizeof *all);
    msy_alloc_init(&all->alloc, NULL, NULL, 0);
    msy_sim_queue_init(&all->queue, &all->alloc);
    msy_prng_init(&all->prng, seed);
    all->now_us = 1000000;
    all->seed = seed;
    all->count = count;
    all->logs = (uint32_t)ceil(log10(count + 1));
    all->nodes = msy_new_array(&all->alloc, count, sizeof *all->nodes);
    assert_non_null(all->nodes);
    for (uint32_t i = 0; i < count; i++) {
        struct plain_node *node = &all->nodes[i];
        node->alive = true;
        node->target = i;
        node->views = msy_new_array(&all->alloc, count, sizeof *node->views);
        node->ring = msy_new_array(&all->alloc, count, sizeof *node->ring);
        assert_true(node->views != NULL && node->ring != NULL);
        for (uint32_t k = 0; k < count; k++) {
            node->views[k].state = MSY_SWIM_ALIVE;
            node->ring[k] = k;
        }
        shuffle(all, node);
        arrange(all, all->now_us + msy_prng_below(&all->prng, PROBE_US), MSY_SIM_TIMER, i, 0);
        arrange(all, all->now_us + msy_prng_below(&all->prng, GOSSIP_US), MSY_SIM_SECOND, i, 0);
    }
}

void plain_fini(struct plain *all)
{
    struct msy_sim_event event;
    while (msy_sim_queue_peek(&all->queue, &event)) {
        msy_sim_queue_pop(&all->queue);
        if (event.type == MSY_SIM_FLOW) {
            msy_free(&all->alloc, (void *)(uintptr_t)event.token, sizeof(struct plain_packet));
        }
    }
    for (uint32_t i = 0; i < all->count; i++) {
        msy_free(&all->alloc, all->nodes[i].views, all->count * sizeof(struct plain_view));
        msy_free(&all->alloc, all->nodes[i].ring, all->count * sizeof(uint32_t));
    }
    msy_free(&all->alloc, all->nodes, all->count * sizeof *all->nodes);
    msy_sim_queue_fini(&all->queue);
}

void plain_starve(struct plain *all, uint32_t percent, const struct spells_model *model)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (i * percent / 100 != (i + 1) * percent / 100) {
            spells_init(&all->nodes[i].spells, model, all->seed, i, all->now_us);
        }
    }
}

void plain_crash(struct plain *all, uint32_t at)
{
    all->nodes[at].alive = false;
}

uint32_t plain_count(const struct plain *all, uint32_t node, enum msy_swim_state state)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        count += all->nodes[i].alive && i != node && all->nodes[i].views[node].state == state;
    }
    return count;
}
