/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates SWIM state machines and their sessions on virtual time. */
#include "swim_sim.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/buf.h"
#include "presence/swim_table.h"

enum {
    RECORD_BYTES = 18, /* Length and seal. */
    LOST_US = 200000,  /* Until a lost segment is sent again. */
    BEAT_US = 250000,
    REOPEN_US = 1000000,
    UNIX_MS = 1700000000
};

enum packet_kind { PACKET_MESSAGES = 1, PACKET_BYE, PACKET_BROKEN };

struct packet {
    enum packet_kind kind;
    uint32_t from, session;
    size_t len;
    uint8_t bytes[];
};

static void device_of(uint32_t node, uint8_t device[MSY_DEVICE_BYTES])
{
    memset(device, 0, MSY_DEVICE_BYTES);
    msy_put_be32(device + 4, node);
    device[0] = (uint8_t)(node * 151); /* Spread over the bins of tallies. */
}

static uint32_t node_of(const uint8_t device[MSY_DEVICE_BYTES])
{
    return msy_get_be32(device + 4);
}

static uint64_t latency_us(uint32_t a, uint32_t b)
{
    uint64_t mixed = a < b ? (uint64_t)a << 32 | b : (uint64_t)b << 32 | a;
    mixed *= UINT64_C(0x9e3779b97f4a7c15);
    mixed ^= mixed >> 29;
    mixed *= UINT64_C(0xbf58476d1ce4e5b9);
    return 5000 + (mixed >> 33) % 45000;
}

static struct watcher_slot *slot_of(struct watcher *node, uint32_t peer)
{
    for (uint32_t i = 0; i < WATCHER_SLOTS; i++) {
        if (node->slots[i].node == peer) {
            return &node->slots[i];
        }
    }
    return NULL;
}

static void arrange(struct watchers *all, uint64_t at_us, enum msy_sim_event_type type,
                    uint32_t node, uint64_t token)
{
    const struct msy_sim_event event = {.at_us = at_us,
                                        .type = type,
                                        .node = node,
                                        .incarnation = all->nodes[node].life,
                                        .token = token};
    assert_int_equal(msy_sim_queue_push(&all->queue, &event), MESHSYNC_OK);
}

/* --- sessions -------------------------------------------------------------------------------- */

static void post(struct watchers *all, uint32_t from, struct watcher_slot *slot,
                 enum packet_kind kind, const struct msy_buf *messages)
{
    size_t len = messages != NULL ? messages->len : 0;
    uint64_t at_us = all->now_us + latency_us(from, slot->node) + msy_prng_below(&all->prng, 2000);
    struct packet *packet = msy_new(&all->alloc, sizeof *packet + len);
    assert_non_null(packet);
    packet->kind = kind;
    packet->from = from;
    packet->session = slot->session;
    packet->len = len;
    if (len > 0) {
        memcpy(packet->bytes, messages->data, len);
    }
    at_us += msy_prng_below(&all->prng, 100) < all->loss_percent ? LOST_US : 0;
    at_us = at_us > slot->clear_at_us ? at_us : slot->clear_at_us;
    slot->clear_at_us = at_us;
    slot->sent_ms = all->now_us / 1000;
    all->figures.bytes += len + RECORD_BYTES;
    arrange(all, at_us, MSY_SIM_FLOW, slot->node, (uint64_t)(uintptr_t)packet);
}

static void put_number(struct msy_buf *out, enum msy_message_type type)
{
    const uint64_t number = 1000;
    assert_int_equal(msy_message_put_numbers(out, type, &number, 1), MESHSYNC_OK);
}

static void perform_send(struct watchers *all, uint32_t at, const struct msy_swim_send *send)
{
    struct watcher_slot *slot = slot_of(&all->nodes[at], node_of(send->device));
    struct msy_buf out;
    meshsync_status status = MESHSYNC_OK;
    if (slot == NULL || !slot->live) {
        fail_msg("a message to who is not in session");
        return;
    }
    msy_buf_init(&out, &all->alloc, 1 << 20);
    switch (send->type) {
    case MSY_SWIM_SEND_UPDATES:
        status = msy_message_put_members(
            &out, send->grace_s, &all->effects.updates[send->updates_first], send->updates_count);
        break;
    case MSY_SWIM_SEND_SIGHT: status = msy_message_put_sight(&out, &send->sight); break;
    case MSY_SWIM_SEND_TALLY: status = msy_message_put_tally(&out, &send->tally); break;
    }
    assert_int_equal(status, MESHSYNC_OK);
    all->figures.member_bytes += out.len + RECORD_BYTES;
    post(all, at, slot, PACKET_MESSAGES, &out);
    msy_buf_fini(&out);
}

static void count_turn(struct watchers *all, const struct msy_swim_transition *turn,
                       uint32_t viewer)
{
    struct watcher *node = &all->nodes[node_of(turn->device)];
    const struct msy_swim_member *member = msy_swim_get(&all->nodes[viewer].swim, turn->device);
    if (!node->alive || member == NULL) {
        return;
    }
    if (turn->state == MSY_SWIM_SUSPECT) {
        all->figures.suspect_views += 1;
        if (member->update.incarnation > node->suspected) {
            node->suspected = member->update.incarnation;
            all->figures.accused += 1;
        }
    }
    all->figures.dead_views += turn->state == MSY_SWIM_DEAD ? 1 : 0;
}

static void step(struct watchers *all, uint32_t at, struct msy_swim_event *event)
{
    struct watcher *node = &all->nodes[at];
    uint64_t timer_ms = UINT64_MAX;
    event->now_ms = all->now_us / 1000;
    event->unix_ms = UNIX_MS + event->now_ms;
    assert_int_equal(msy_swim_step(&node->swim, event, &all->effects, &timer_ms), MESHSYNC_OK);
    for (uint32_t i = 0; i < all->effects.transitions_count; i++) {
        count_turn(all, &all->effects.transitions[i], at);
    }
    for (uint32_t i = 0; i < all->effects.sends_count; i++) {
        perform_send(all, at, &all->effects.sends[i]);
    }
    if (timer_ms != UINT64_MAX) {
        uint64_t at_us = timer_ms * 1000 > all->now_us ? timer_ms * 1000 : all->now_us;
        node->timer_token += 1;
        arrange(all, at_us + 100, MSY_SIM_TIMER, at, node->timer_token);
    }
}

static void step_device(struct watchers *all, uint32_t at, enum msy_swim_event_type type,
                        uint32_t peer)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_event event = {.type = type, .device = device};
    device_of(peer, device);
    step(all, at, &event);
}

/* The peers that are up are in session again; the rest is tried later. */
static void open_session(struct watchers *all, uint32_t a, uint32_t b)
{
    struct watcher_slot *ours = slot_of(&all->nodes[a], b);
    struct watcher_slot *theirs = slot_of(&all->nodes[b], a);
    bool stalls = all->nodes[a].spells.stalls || all->nodes[b].spells.stalls;
    if (!all->nodes[a].alive || ours->live) {
        return;
    }
    /* Who did not notice that we began anew takes the new session for the old one. */
    bool busy = theirs->live && theirs->life == all->nodes[a].life;
    if (!all->nodes[b].alive || stalls || busy) {
        arrange(all, all->now_us + REOPEN_US, MSY_SIM_CONNECT, a, b);
        return;
    }
    uint32_t session = (ours->session > theirs->session ? ours->session : theirs->session) + 1;
    struct watcher_slot *both[2] = {ours, theirs};
    for (uint32_t i = 0; i < 2; i++) {
        both[i]->session = session;
        both[i]->life = all->nodes[both[i]->node].life;
        both[i]->live = true;
        both[i]->heard_ms = all->now_us / 1000;
        both[i]->sent_ms = both[i]->heard_ms;
        both[i]->clear_at_us = all->now_us;
    }
    step_device(all, a, MSY_SWIM_MET, b);
    step_device(all, b, MSY_SWIM_MET, a);
}

static void close_session(struct watchers *all, uint32_t at, struct watcher_slot *slot, bool lost)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_event event = {.type = MSY_SWIM_TICK};
    slot->live = false;
    device_of(slot->node, device);
    msy_swim_gone(&all->nodes[at].swim, device, lost);
    step(all, at, &event);
    arrange(all, all->now_us + REOPEN_US, MSY_SIM_CONNECT, at, slot->node);
}

/* Signs of life, and the end of who gives none. */
static void beat(struct watchers *all, uint32_t at)
{
    struct watcher *node = &all->nodes[at];
    uint64_t now_ms = all->now_us / 1000;
    for (uint32_t i = 0; i < WATCHER_SLOTS; i++) {
        struct watcher_slot *slot = &node->slots[i];
        if (slot->node == UINT32_MAX || !slot->live) {
            continue;
        }
        if (now_ms - slot->heard_ms >= MSY_PEER_SILENT_MS_MAX) {
            post(all, at, slot, PACKET_BYE, NULL);
            close_session(all, at, slot, true);
        } else if (now_ms - slot->sent_ms >= MSY_KEEPALIVE_MS) {
            struct msy_buf out;
            msy_buf_init(&out, &all->alloc, 4096);
            put_number(&out, MSY_MESSAGE_PING);
            post(all, at, slot, PACKET_MESSAGES, &out);
            msy_buf_fini(&out);
        }
    }
    arrange(all, all->now_us + BEAT_US, MSY_SIM_SECOND, at, 0);
}

/* --- events ---------------------------------------------------------------------------------- */

static void take_message(struct watchers *all, uint32_t at, struct watcher_slot *slot, uint8_t type,
                         meshsync_bytes content)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_updates words;
    struct msy_sight sight;
    struct msy_tally tally;
    struct msy_swim_event event = {
        .device = device, .updates = &words, .sight = &sight, .tally = &tally};
    device_of(slot->node, device);
    if (type == MSY_MESSAGE_PING) {
        struct msy_buf out;
        msy_buf_init(&out, &all->alloc, 4096);
        put_number(&out, MSY_MESSAGE_PONG);
        post(all, at, slot, PACKET_MESSAGES, &out);
        msy_buf_fini(&out);
    } else if (type == MSY_MESSAGE_MEMBERS) {
        event.type = MSY_SWIM_UPDATES;
        assert_true(msy_message_get_members(content, &words));
        step(all, at, &event);
    } else if (type == MSY_MESSAGE_SIGHT) {
        event.type = MSY_SWIM_SIGHT;
        assert_true(msy_message_get_sight(content, &sight));
        step(all, at, &event);
    } else if (type == MSY_MESSAGE_TALLY) {
        event.type = MSY_SWIM_TALLY;
        assert_true(msy_message_get_tally(content, &tally));
        step(all, at, &event);
    }
}

static void take_packet(struct watchers *all, uint32_t at, const struct packet *packet)
{
    struct watcher_slot *slot = slot_of(&all->nodes[at], packet->from);
    if (!all->nodes[at].alive || slot == NULL || !slot->live || slot->session != packet->session) {
        return;
    }
    if (packet->kind != PACKET_MESSAGES) {
        close_session(all, at, slot, packet->kind != PACKET_BYE);
        return;
    }
    slot->heard_ms = all->now_us / 1000;
    for (size_t i = 0; i < packet->len && slot->live;) {
        uint8_t type = 0;
        uint32_t len = 0;
        msy_message_head(packet->bytes + i, &type, &len);
        take_message(all, at, slot, type,
                     (meshsync_bytes){packet->bytes + i + MSY_MESSAGE_HEAD_BYTES, len});
        i += MSY_MESSAGE_HEAD_BYTES + len;
    }
}

static void tick(struct watchers *all, uint32_t at)
{
    struct watcher *node = &all->nodes[at];
    struct msy_swim_event event = {.type = MSY_SWIM_TICK};
    for (uint32_t i = 0; i < WATCHER_SLOTS; i++) {
        uint8_t device[MSY_DEVICE_BYTES];
        struct msy_swim_event heard = {
            .type = MSY_SWIM_HEARD, .device = device, .heard_ms = node->slots[i].heard_ms};
        if (node->slots[i].node != UINT32_MAX && node->slots[i].live) {
            device_of(node->slots[i].node, device);
            step(all, at, &heard);
        }
    }
    step(all, at, &event);
}

static void handle(struct watchers *all, const struct msy_sim_event *event)
{
    struct watcher *node = &all->nodes[event->node];
    struct packet *packet = (struct packet *)(uintptr_t)event->token;
    bool flows = event->type == MSY_SIM_FLOW;
    bool due = flows || (node->alive && event->incarnation == node->life);
    uint64_t seen_us =
        due && node->alive ? spells_seen_us(&node->spells, all->now_us) : all->now_us;
    if (seen_us > all->now_us) { /* A loop runs its timers before it reads. */
        struct msy_sim_event later = *event;
        later.at_us = seen_us + (flows ? 1 : 0);
        assert_int_equal(msy_sim_queue_push(&all->queue, &later), MESHSYNC_OK);
        return;
    }
    if (flows) {
        take_packet(all, event->node, packet);
        msy_free(&all->alloc, packet, sizeof *packet + packet->len);
    } else if (due && event->type == MSY_SIM_TIMER && event->token == node->timer_token) {
        tick(all, event->node);
    } else if (due && event->type == MSY_SIM_SECOND) {
        beat(all, event->node);
    } else if (due && event->type == MSY_SIM_CONNECT) {
        open_session(all, event->node, (uint32_t)event->token);
    }
}

void watchers_run(struct watchers *all, uint64_t ms)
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

static bool join(struct watchers *all, uint32_t a, uint32_t b)
{
    struct watcher_slot *ours = slot_of(&all->nodes[a], UINT32_MAX);
    struct watcher_slot *theirs = slot_of(&all->nodes[b], UINT32_MAX);
    if (a == b || ours == NULL || theirs == NULL || slot_of(&all->nodes[a], b) != NULL) {
        return false;
    }
    ours->node = b;
    theirs->node = a;
    return true;
}

void watchers_init(struct watchers *all, uint32_t count, uint64_t seed)
{
    memset(all, 0, sizeof *all);
    msy_alloc_init(&all->alloc, NULL, NULL, 0);
    msy_sim_queue_init(&all->queue, &all->alloc);
    msy_prng_init(&all->prng, seed);
    all->now_us = 1000000;
    all->seed = seed;
    all->count = count;
    all->nodes = msy_new_array(&all->alloc, count, sizeof *all->nodes);
    assert_non_null(all->nodes);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < WATCHER_SLOTS; k++) {
            all->nodes[i].slots[k].node = UINT32_MAX;
        }
    }
    for (uint32_t i = 0; i < count; i++) { /* A ring, so that it is one mesh. */
        (void)join(all, i, (i + 1) % count);
    }
    for (uint32_t i = 0; i < count && count <= WATCHER_SLOTS + 1; i++) {
        for (uint32_t k = 0; k < i; k++) {
            (void)join(all, i, k);
        }
    }
    for (uint32_t i = 0; i < 4 * count && count > WATCHER_SLOTS + 1; i++) {
        (void)join(all, i % count, (uint32_t)msy_prng_below(&all->prng, count));
    }
}

void watchers_fini(struct watchers *all)
{
    struct msy_sim_event event;
    while (msy_sim_queue_peek(&all->queue, &event)) {
        msy_sim_queue_pop(&all->queue);
        if (event.type == MSY_SIM_FLOW) {
            struct packet *packet = (struct packet *)(uintptr_t)event.token;
            msy_free(&all->alloc, packet, sizeof *packet + packet->len);
        }
    }
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->nodes[i].alive) {
            msy_swim_fini(&all->nodes[i].swim);
        }
    }
    msy_free(&all->alloc, all->nodes, all->count * sizeof *all->nodes);
    msy_sim_queue_fini(&all->queue);
    assert_int_equal(all->alloc.bytes_used, 0);
}

void watchers_start(struct watchers *all, uint32_t at)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct watcher *node = &all->nodes[at];
    const struct msy_swim_options options = {.alloc = &all->alloc,
                                             .self = device,
                                             .seed = msy_prng_next(&all->prng),
                                             .beat_ms = MSY_KEEPALIVE_MS};
    device_of(at, device);
    assert_int_equal(
        msy_swim_init(&node->swim, &options, all->now_us / 1000, UNIX_MS + all->now_us / 1000),
        MESHSYNC_OK);
    node->alive = true;
    node->life += 1;
    arrange(all, all->now_us + msy_prng_below(&all->prng, BEAT_US), MSY_SIM_SECOND, at, 0);
    for (uint32_t i = 0; i < WATCHER_SLOTS; i++) {
        if (node->slots[i].node != UINT32_MAX) {
            node->slots[i].live = false;
            open_session(all, at, node->slots[i].node);
        }
    }
}

static void halt(struct watchers *all, uint32_t at, enum packet_kind kind)
{
    struct watcher *node = &all->nodes[at];
    for (uint32_t i = 0; i < WATCHER_SLOTS; i++) {
        struct watcher_slot *slot = &node->slots[i];
        if (slot->node != UINT32_MAX && slot->live && kind != PACKET_MESSAGES) {
            post(all, at, slot, kind, NULL);
        }
        slot->live = false;
    }
    node->alive = false;
    node->life += 1;
    msy_swim_fini(&node->swim);
}

void watchers_leave(struct watchers *all, uint32_t at)
{
    struct msy_swim_event event = {.type = MSY_SWIM_LEAVE};
    step(all, at, &event);
    halt(all, at, PACKET_BYE);
}

void watchers_crash(struct watchers *all, uint32_t at, bool seen)
{
    halt(all, at, seen ? PACKET_BROKEN : PACKET_MESSAGES);
}

void watchers_starve(struct watchers *all, uint32_t percent, const struct spells_model *model)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (i * percent / 100 != (i + 1) * percent / 100) {
            spells_init(&all->nodes[i].spells, model, all->seed, i, all->now_us);
        }
    }
}

uint32_t watchers_count(const struct watchers *all, uint32_t node, enum msy_swim_state state)
{
    uint8_t device[MSY_DEVICE_BYTES];
    uint32_t count = 0;
    device_of(node, device);
    for (uint32_t i = 0; i < all->count; i++) {
        const struct msy_swim_member *member =
            all->nodes[i].alive && i != node ? msy_swim_get(&all->nodes[i].swim, device) : NULL;
        count += member != NULL && member->reported == state ? 1 : 0;
    }
    return count;
}
