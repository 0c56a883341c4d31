/* SPDX-License-Identifier: Apache-2.0 */
/* The HyParView state machine: selects neighbours, forwards random walks and shuffles the passive
 * view. */
#include "presence/neighbour_selection.h"

#include <string.h>

#include "base/error.h"

/* Number of outbound neighbours that are protected from eviction, each in a different network. This
 * protection stops an attacker from replacing all neighbours by connecting to this node (an eclipse
 * attack). */
#define MSY_NEIGHBOURS_DIALLED_MIN 2u
/* Number of lowest-latency neighbours that are protected from eviction. */
#define MSY_NEIGHBOURS_NEAREST 2u

/*
 * A device's state is determined by the view that contains it:
 *
 *               it accepts our request, or we accept its request
 *   PASSIVE ------------------------------------------------------------> ACTIVE
 *    |   ^                                                                 |  |
 *    |   +-----------------------------------------------------------------+  |
 *    |                  either side sends LEAVE                               |
 *    v                                                                        v
 *   unknown <--------- the session ends or cannot be established -------------+
 */

#define NOWHERE UINT32_MAX

/* The state and the output effects of one step of the state machine. */
struct view_step {
    struct msy_neighbours *view;
    struct msy_neighbours_effects *effects;
};

static bool view_same(const struct msy_neighbours_device *a, const struct msy_neighbours_device *b)
{
    return memcmp(a->key, b->key, sizeof a->key) == 0;
}

static uint32_t view_find(const struct msy_neighbours_peer *peers, uint32_t count,
                          const struct msy_neighbours_device *device)
{
    for (uint32_t i = 0; i < count; i++) {
        if (view_same(&peers[i].device, device)) {
            return i;
        }
    }
    return NOWHERE;
}

bool msy_neighbours_is_active(const struct msy_neighbours *view,
                              const struct msy_neighbours_device *device)
{
    return view_find(view->active, view->active_count, device) != NOWHERE;
}

bool msy_neighbours_knows(const struct msy_neighbours *view,
                          const struct msy_neighbours_device *device)
{
    return msy_neighbours_is_active(view, device) ||
           view_find(view->passive, view->passive_count, device) != NOWHERE;
}

void msy_neighbours_note(struct msy_neighbours *view, const struct msy_neighbours_device *device,
                         const struct msy_neighbours_traits *traits)
{
    uint32_t at = view_find(view->active, view->active_count, device);
    struct msy_neighbours_peer *peer = at != NOWHERE ? &view->active[at] : NULL;
    if (peer == NULL) {
        at = view_find(view->passive, view->passive_count, device);
        peer = at != NOWHERE ? &view->passive[at] : NULL;
    }
    if (peer != NULL) {
        uint32_t rtt_us = traits->rtt_us != 0 ? traits->rtt_us : peer->traits.rtt_us;
        peer->traits = *traits;
        peer->traits.rtt_us = rtt_us; /* If unknown, keep the last measurement. */
    }
}

static uint32_t view_random(struct msy_neighbours *view, uint32_t below)
{
    return (uint32_t)msy_prng_below(&view->prng, below);
}

/* Returns a time 0.5 to 1.5 times `ms` from now. The jitter desynchronizes nodes that started
 * together. */
static uint64_t view_jitter(struct msy_neighbours *view, uint64_t ms)
{
    return view->now_ms + ms / 2 + msy_prng_below(&view->prng, ms + 1);
}

/* --- Effects --- */

static struct msy_neighbours_effect *view_effect(struct view_step *step,
                                                 enum msy_neighbours_effect_type type,
                                                 const struct msy_neighbours_device *device)
{
    struct msy_neighbours_effects *effects = step->effects;
    MSY_ASSERT(effects->count < MSY_NEIGHBOURS_EFFECTS_MAX);
    struct msy_neighbours_effect *effect = &effects->list[effects->count];
    effects->count += effects->count < MSY_NEIGHBOURS_EFFECTS_MAX ? 1 : 0;
    memset(effect, 0, sizeof *effect);
    effect->type = type;
    effect->device = *device;
    return effect;
}

static struct msy_neighbours_message *view_send(struct view_step *step,
                                                const struct msy_neighbours_device *device,
                                                enum msy_neighbours_message_type type)
{
    struct msy_neighbours_effect *effect = view_effect(step, MSY_NEIGHBOURS_SEND, device);
    effect->message.type = type;
    return &effect->message;
}

static void view_send_verb(struct view_step *step, const struct msy_neighbours_device *device,
                           enum msy_neighbours_word word)
{
    view_send(step, device, MSY_NEIGHBOURS_WORD)->word = word;
}

/* --- The active and passive views --- */

static void passive_remove(struct msy_neighbours *view, uint32_t at)
{
    view->passive[at] = view->passive[--view->passive_count];
}

/* Chooses the entry to evict from a full passive view. Prefers a device that we sent in the last
 * shuffle message, and otherwise picks at random. */
static uint32_t passive_pick_evicted(struct msy_neighbours *view)
{
    for (uint32_t i = 0; i < view->shown_count; i++) {
        uint32_t at = view_find(view->passive, view->passive_count, &view->shown[i]);
        if (at != NOWHERE && !view->passive[at].asked) {
            view->shown[i] = view->shown[--view->shown_count];
            return at;
        }
    }
    uint32_t first = view_random(view, view->passive_count);
    for (uint32_t i = 0; i < view->passive_count; i++) {
        uint32_t at = (first + i) % view->passive_count;
        if (!view->passive[at].asked) {
            return at;
        }
    }
    return first; /* All entries await a reply. The evicted one's reply will count as
                     unsolicited. */
}

/* Returns the device's entry in the passive view, adding the entry if necessary. Returns NULL if
 * the device is this node itself or a neighbour. */
static struct msy_neighbours_peer *passive_add(struct msy_neighbours *view,
                                               const struct msy_neighbours_device *device)
{
    if (view_same(device, &view->self) || msy_neighbours_is_active(view, device)) {
        return NULL;
    }
    uint32_t at = view_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        return &view->passive[at];
    }
    if (view->passive_count == MSY_NEIGHBOURS_PASSIVE_MAX) {
        passive_remove(view, passive_pick_evicted(view));
    }
    struct msy_neighbours_peer *peer = &view->passive[view->passive_count++];
    memset(peer, 0, sizeof *peer);
    peer->device = *device;
    return peer;
}

/* Puts a device in the passive view and postpones the next neighbour request to that device. */
static void passive_back_off(struct msy_neighbours *view,
                             const struct msy_neighbours_device *device)
{
    struct msy_neighbours_peer *peer = passive_add(view, device);
    if (peer != NULL) {
        peer->asked = false;
        peer->at_ms = view_jitter(view, MSY_NEIGHBOURS_REFUSED_MS);
    }
}

static void active_remove(struct view_step *step, uint32_t at)
{
    struct msy_neighbours *view = step->view;
    (void)view_effect(step, MSY_NEIGHBOURS_DOWN, &view->active[at].device);
    view->active[at] = view->active[--view->active_count];
}

static bool active_can_add(const struct msy_neighbours *view)
{
    return view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX ||
           view->now_ms >= view->evicted_at_ms + MSY_NEIGHBOURS_EVICT_MS;
}

/* --- Evicting and adding neighbours --- */

/* Selects up to MSY_NEIGHBOURS_DIALLED_MIN outbound neighbours, preferably in different networks,
 * and flags them in `marked`. Returns the number selected. */
static uint32_t active_mark_dialled(const struct msy_neighbours *view,
                                    bool marked[MSY_NEIGHBOURS_ACTIVE_MAX])
{
    uint32_t count = 0;
    memset(marked, 0, MSY_NEIGHBOURS_ACTIVE_MAX * sizeof marked[0]);
    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t at = 0; at < view->active_count && count < MSY_NEIGHBOURS_DIALLED_MIN; at++) {
            const struct msy_neighbours_traits *traits = &view->active[at].traits;
            bool good = traits->dialled && !marked[at];
            for (uint32_t k = 0; pass == 0 && k < at; k++) {
                good = good && (!marked[k] || view->active[k].traits.group != traits->group);
            }
            marked[at] = marked[at] || good;
            count += good ? 1 : 0;
        }
    }
    return count;
}

/* Chooses a random neighbour to evict. The neighbours with the shortest round-trip times are never
 * chosen. Some outbound neighbours are exempt too, because an attacker cannot choose which devices
 * this node dials. */
static uint32_t active_pick_evicted(struct msy_neighbours *view)
{
    bool stays[MSY_NEIGHBOURS_ACTIVE_MAX];
    uint32_t left = view->active_count - active_mark_dialled(view, stays);
    for (uint32_t n = 0; n < MSY_NEIGHBOURS_NEAREST; n++) {
        uint32_t best = NOWHERE;
        for (uint32_t i = 0; i < view->active_count; i++) {
            uint32_t rtt_us = view->active[i].traits.rtt_us;
            if (!stays[i] && rtt_us != 0 &&
                (best == NOWHERE || rtt_us < view->active[best].traits.rtt_us)) {
                best = i;
            }
        }
        if (best != NOWHERE) {
            stays[best] = true;
            left--;
        }
    }
    uint32_t chosen = view_random(view, left);
    for (uint32_t i = 0; i < view->active_count; i++) {
        if (!stays[i] && chosen-- == 0) {
            return i;
        }
    }
    return 0; /* Not reached: a full view always has a neighbour that can be evicted. */
}

/* Adds a device to the active view, evicting a neighbour if the view is full. */
static void active_add(struct view_step *step, const struct msy_neighbours_device *device)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count == MSY_NEIGHBOURS_ACTIVE_MAX) {
        uint32_t at = active_pick_evicted(view);
        struct msy_neighbours_device gone = view->active[at].device;
        view->evicted_at_ms = view->now_ms;
        view_send_verb(step, &gone, MSY_NEIGHBOURS_LEAVE);
        active_remove(step, at);
        passive_back_off(view, &gone);
    }
    struct msy_neighbours_traits traits = {0};
    uint32_t at = view_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        traits = view->passive[at].traits;
        passive_remove(view, at);
    }
    struct msy_neighbours_peer *peer = &view->active[view->active_count++];
    memset(peer, 0, sizeof *peer);
    peer->device = *device;
    peer->traits = traits;
    view->join_ms = MSY_NEIGHBOURS_JOIN_MS_MIN;
    (void)view_effect(step, MSY_NEIGHBOURS_UP, device);
}

/* Returns a random neighbour other than a and b, or NULL if there is none. */
static const struct msy_neighbours_device *active_pick_other(struct msy_neighbours *view,
                                                             const struct msy_neighbours_device *a,
                                                             const struct msy_neighbours_device *b)
{
    if (view->active_count == 0) {
        return NULL;
    }
    uint32_t first = view_random(view, view->active_count);
    for (uint32_t i = 0; i < view->active_count; i++) {
        const struct msy_neighbours_device *device =
            &view->active[(first + i) % view->active_count].device;
        if (!view_same(device, a) && !view_same(device, b)) {
            return device;
        }
    }
    return NULL;
}

/* --- Neighbour requests --- */

static void view_request(struct view_step *step, struct msy_neighbours_peer *peer,
                         enum msy_neighbours_word word)
{
    peer->asked = true;
    peer->at_ms = step->view->now_ms + MSY_NEIGHBOURS_ANSWER_MS;
    view_send_verb(step, &peer->device, word);
}

/* Handles a neighbour request that got no reply. If this node has no neighbours, the device stays
 * in the passive view, because this node itself may be offline. */
static void view_unanswered(struct msy_neighbours *view, uint32_t at, bool lost)
{
    struct msy_neighbours_peer *peer = &view->passive[at];
    peer->fails++;
    if (view->active_count > 0 && (lost || peer->fails >= MSY_NEIGHBOURS_FAILS_MAX)) {
        passive_remove(view, at);
        return;
    }
    peer->asked = false;
    peer->at_ms = view_jitter(view, MSY_NEIGHBOURS_REFUSED_MS);
}

/* Returns the desired size of the active view. If all known devices fit in the view, the result is
 * the number of known devices. Otherwise the result grows with the number of inbound neighbours, so
 * that this node always chooses some neighbours itself. */
static uint32_t active_target(const struct msy_neighbours *view)
{
    uint32_t known = view->active_count + view->passive_count;
    uint32_t inbound = 0;
    if (known <= MSY_NEIGHBOURS_ACTIVE_MAX) {
        return known;
    }
    for (uint32_t i = 0; i < view->active_count; i++) {
        const struct msy_neighbours_traits *traits = &view->active[i].traits;
        inbound += traits->group != 0 && !traits->dialled ? 1 : 0;
    }
    uint32_t wanted = inbound + MSY_NEIGHBOURS_DIALLED_MIN;
    wanted = wanted > MSY_NEIGHBOURS_ACTIVE_MIN ? wanted : MSY_NEIGHBOURS_ACTIVE_MIN;
    return wanted < MSY_NEIGHBOURS_ACTIVE_MAX ? wanted : MSY_NEIGHBOURS_ACTIVE_MAX;
}

/*
 * True if `peer` should get a neighbour request before `other` does. Requests alternate between two
 * criteria. The first prefers the lower round-trip time. The second prefers a network in which we
 * have no outbound neighbour yet. Ties are broken at random, which keeps the mesh connected.
 */
static bool view_prefers(const struct msy_neighbours *view, const struct msy_neighbours_peer *peer,
                         const struct msy_neighbours_peer *other)
{
    bool met[2] = {false, false};
    if (view->asks_count % 2 == 0) {
        return peer->traits.rtt_us != 0 && other->traits.rtt_us != 0 &&
               peer->traits.rtt_us < other->traits.rtt_us;
    }
    for (uint32_t i = 0; i < view->active_count; i++) {
        const struct msy_neighbours_traits *traits = &view->active[i].traits;
        met[0] = met[0] || (traits->dialled && traits->group == peer->traits.group);
        met[1] = met[1] || (traits->dialled && traits->group == other->traits.group);
    }
    return !met[0] && met[1];
}

static struct msy_neighbours_peer *view_candidate(struct msy_neighbours *view)
{
    struct msy_neighbours_peer *best = NULL;
    uint32_t first = view->passive_count > 0 ? view_random(view, view->passive_count) : 0;
    for (uint32_t i = 0; i < view->passive_count; i++) {
        struct msy_neighbours_peer *peer = &view->passive[(first + i) % view->passive_count];
        if (!peer->asked && peer->at_ms <= view->now_ms &&
            (best == NULL || view_prefers(view, peer, best))) {
            best = peer;
        }
    }
    view->asks_count++;
    return best;
}

static void active_fill(struct view_step *step)
{
    struct msy_neighbours *view = step->view;
    uint32_t asked_count = 0;
    for (uint32_t i = view->passive_count; i-- > 0;) {
        if (view->passive[i].asked && view->passive[i].at_ms <= view->now_ms) {
            view_unanswered(view, i, false);
        }
    }
    for (uint32_t i = 0; i < view->passive_count; i++) {
        asked_count += view->passive[i].asked ? 1 : 0;
    }
    while (view->active_count + asked_count < active_target(view) &&
           asked_count < MSY_NEIGHBOURS_ASKS_MAX) {
        struct msy_neighbours_peer *peer = view_candidate(view);
        if (peer == NULL) {
            return;
        }
        view_request(step, peer,
                     view->active_count == 0 ? MSY_NEIGHBOURS_MUST : MSY_NEIGHBOURS_PLEASE);
        asked_count++;
    }
}

/* Starts a random walk to find a new neighbour for this node. */
static void view_walk(struct view_step *step, const struct msy_neighbours_device *by,
                      enum msy_neighbours_word word)
{
    struct msy_neighbours_message *walk = view_send(step, by, MSY_NEIGHBOURS_WALK);
    walk->origin = step->view->self;
    walk->word = word;
    walk->hops = MSY_NEIGHBOURS_HOPS_MAX;
}

/*
 * If all known devices have refused to become neighbours, starts one high-priority (MUST) random
 * walk per missing neighbour. The node at the end of the random walk evicts a neighbour if
 * necessary. This helps a new node that knows only nodes with full views. The new node would
 * otherwise keep asking those nodes, and keep a session with each.
 */
static void view_force_walks(struct view_step *step)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count == 0 || view->force_at_ms > view->now_ms) {
        return;
    }
    for (uint32_t i = 0; i < view->passive_count; i++) {
        if (view->passive[i].asked || view->passive[i].at_ms <= view->now_ms) {
            return;
        }
    }
    uint32_t first = view_random(view, view->active_count);
    for (uint32_t i = view->active_count; i < MSY_NEIGHBOURS_ACTIVE_MIN; i++) {
        view_walk(step, &view->active[(first + i) % view->active_count].device,
                  MSY_NEIGHBOURS_MUST);
        view->force_at_ms = view_jitter(view, MSY_NEIGHBOURS_REFUSED_MS);
    }
}

static void view_join(struct view_step *step)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count > 0 || view->contacts_count == 0 || view->join_at_ms > view->now_ms) {
        return;
    }
    (void)view_send(step, &view->contacts[view_random(view, view->contacts_count)],
                    MSY_NEIGHBOURS_JOIN);
    view->join_at_ms = view_jitter(view, view->join_ms);
    view->join_ms = view->join_ms * 2 < MSY_NEIGHBOURS_JOIN_MS_MAX ? view->join_ms * 2
                                                                   : MSY_NEIGHBOURS_JOIN_MS_MAX;
}

/* --- Shuffles --- */

/* Adds up to `count` random devices from `peers` to `message`, omitting `except`. */
static void view_sample(struct msy_neighbours *view, const struct msy_neighbours_peer *peers,
                        uint32_t peers_count, uint32_t count,
                        const struct msy_neighbours_device *except,
                        struct msy_neighbours_message *message)
{
    uint32_t first = peers_count > 0 ? view_random(view, peers_count) : 0;
    for (uint32_t i = 0; i < peers_count && count > 0; i++) {
        const struct msy_neighbours_peer *peer = &peers[(first + i) % peers_count];
        if (message->devices_count < MSY_NEIGHBOURS_SHOWN_MAX &&
            !view_same(&peer->device, except)) {
            message->devices[message->devices_count++] = peer->device;
            count--;
        }
    }
}

static void view_merge(struct msy_neighbours *view, const struct msy_neighbours_message *message)
{
    for (uint32_t i = 0; i < message->devices_count && i < MSY_NEIGHBOURS_SHOWN_MAX; i++) {
        (void)passive_add(view, &message->devices[i]);
    }
}

static void view_shuffle(struct view_step *step)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *to = active_pick_other(view, &view->self, &view->self);
    if (view->shuffle_at_ms > view->now_ms) {
        return;
    }
    view->shuffle_at_ms = view_jitter(view, view->shuffle_ms);
    view->shuffle_ms = view->shuffle_ms * 2 < MSY_NEIGHBOURS_SHUFFLE_MS_MAX
                           ? view->shuffle_ms * 2
                           : MSY_NEIGHBOURS_SHUFFLE_MS_MAX;
    if (to == NULL) {
        return;
    }
    if (++view->shuffles_count % MSY_NEIGHBOURS_SHUFFLES_CONTACT == 2 && view->contacts_count > 0) {
        /* After a partition, two halves of the mesh may have forgotten each other, although all
         * nodes have enough neighbours. Only a random walk that starts at a configured peer can
         * reconnect the halves. */
        view_walk(step, &view->contacts[view_random(view, view->contacts_count)],
                  MSY_NEIGHBOURS_PLEASE);
        return;
    }
    struct msy_neighbours_message *message = view_send(step, to, MSY_NEIGHBOURS_SHUFFLE);
    message->origin = view->self;
    message->hops = MSY_NEIGHBOURS_HOPS_MAX;
    view_sample(view, view->active, view->active_count, MSY_NEIGHBOURS_SHOWN_ACTIVE_MAX, to,
                message);
    view_sample(view, view->passive, view->passive_count, MSY_NEIGHBOURS_SHOWN_MAX, to, message);
    view->shown_count = message->devices_count;
    memcpy(view->shown, message->devices, sizeof view->shown);
}

static void view_on_shuffle(struct view_step *step, const struct msy_neighbours_device *from,
                            const struct msy_neighbours_message *message)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *next = active_pick_other(view, from, &message->origin);
    if (!msy_neighbours_is_active(view, from)) {
        view_send_verb(step, from, MSY_NEIGHBOURS_LEAVE); /* The sender wrongly considers us a
                                                             neighbour. */
    }
    if (view_same(&message->origin, &view->self)) {
        return;
    }
    if (message->hops > 1 && next != NULL) {
        struct msy_neighbours_message *on = view_send(step, next, MSY_NEIGHBOURS_SHUFFLE);
        *on = *message;
        on->devices_count = message->devices_count < MSY_NEIGHBOURS_SHOWN_MAX
                                ? message->devices_count
                                : MSY_NEIGHBOURS_SHOWN_MAX;
        on->hops = message->hops < MSY_NEIGHBOURS_HOPS_MAX ? message->hops - 1
                                                           : MSY_NEIGHBOURS_HOPS_MAX - 1;
        return;
    }
    struct msy_neighbours_message *answer = view_send(step, &message->origin, MSY_NEIGHBOURS_SHOW);
    view_sample(view, view->passive, view->passive_count, MSY_NEIGHBOURS_SHOWN_MAX,
                &message->origin, answer);
    view_sample(view, view->active, view->active_count, MSY_NEIGHBOURS_SHOWN_MAX, &message->origin,
                answer);
    view->shown_count = answer->devices_count;
    memcpy(view->shown, answer->devices, sizeof view->shown);
    view_merge(view, message);
    (void)passive_add(view, &message->origin);
}

/* --- Joins and random walks --- */

/* True if the rate limit allows another JOIN or WALK message from a non-neighbour. The limit exists
 * because each such message causes work at several nodes. */
static bool view_join_allowed(struct msy_neighbours *view)
{
    if (view->now_ms >= view->joins_until_ms) {
        view->joins_until_ms = view->now_ms + 1000;
        view->joins_count = 0;
    }
    if (view->joins_count >= MSY_NEIGHBOURS_JOINS_PER_S_MAX) {
        view->refused_count++;
        return false;
    }
    view->joins_count++;
    return true;
}

static void view_on_join(struct view_step *step, const struct msy_neighbours_device *from)
{
    struct msy_neighbours *view = step->view;
    if (!view_join_allowed(view)) {
        view_send_verb(step, from, MSY_NEIGHBOURS_NO);
        return;
    }
    uint32_t first = view_random(view, MSY_NEIGHBOURS_ACTIVE_MAX);
    for (uint32_t i = 0, sent = 0; i < view->active_count && sent < MSY_NEIGHBOURS_WALKS_MAX; i++) {
        const struct msy_neighbours_device *to =
            &view->active[(first + i) % view->active_count].device;
        if (!view_same(to, from)) {
            struct msy_neighbours_message *walk = view_send(step, to, MSY_NEIGHBOURS_WALK);
            walk->origin = *from;
            walk->word = MSY_NEIGHBOURS_MUST;
            walk->hops = MSY_NEIGHBOURS_HOPS_MAX;
            sent++;
        }
    }
    bool taken = msy_neighbours_is_active(view, from);
    if (taken || active_can_add(view)) {
        view_send_verb(step, from, MSY_NEIGHBOURS_YES);
        if (!taken) {
            active_add(step, from);
        }
        return;
    }
    view_send_verb(step, from, MSY_NEIGHBOURS_NO);
    (void)passive_add(view, from);
}

/*
 * True if this node, as the last hop of a random walk, may add a neighbour. A normal-priority
 * (PLEASE) random walk rarely evicts a neighbour, because evictions disrupt the routes along which
 * changes are pushed. Occasional evictions are still needed to merge two halves of a mesh whose
 * views are full.
 */
static bool view_may_add(struct msy_neighbours *view, enum msy_neighbours_word word)
{
    if (view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX) {
        return true;
    }
    return active_can_add(view) &&
           (word == MSY_NEIGHBOURS_MUST || view_random(view, MSY_NEIGHBOURS_DISPLACE_ONE_OF) == 0);
}

static void view_on_walk(struct view_step *step, const struct msy_neighbours_device *from,
                         const struct msy_neighbours_message *message)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *origin = &message->origin;
    const struct msy_neighbours_device *next = active_pick_other(view, from, origin);
    if (view_same(origin, &view->self) ||
        (!msy_neighbours_is_active(view, from) && !view_join_allowed(view))) {
        return;
    }
    bool ends = message->hops <= 1 || next == NULL;
    if (ends && !msy_neighbours_is_active(view, origin) && view_may_add(view, message->word)) {
        struct msy_neighbours_peer *peer = passive_add(view, origin);
        if (peer != NULL && !peer->asked) {
            view_request(step, peer, MSY_NEIGHBOURS_PLEASE);
        }
        return;
    }
    if (message->hops == MSY_NEIGHBOURS_HOPS_PASSIVE || ends) {
        (void)passive_add(view, origin);
    }
    if (!ends) {
        struct msy_neighbours_message *on = view_send(step, next, MSY_NEIGHBOURS_WALK);
        on->origin = *origin;
        on->word = message->word;
        on->hops = message->hops < MSY_NEIGHBOURS_HOPS_MAX ? message->hops - 1
                                                           : MSY_NEIGHBOURS_HOPS_MAX - 1;
    }
}

/* --- Neighbour requests and replies (WORD messages) --- */

static void view_on_request(struct view_step *step, const struct msy_neighbours_device *from,
                            bool must)
{
    struct msy_neighbours *view = step->view;
    bool taken = msy_neighbours_is_active(view, from);
    bool has_slot = must ? active_can_add(view) : view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX;
    if (!taken && !has_slot) {
        view_send_verb(step, from, MSY_NEIGHBOURS_NO);
        (void)passive_add(view, from);
        return;
    }
    view_send_verb(step, from, MSY_NEIGHBOURS_YES); /* Send YES before any other message. */
    if (!taken) {
        active_add(step, from);
    }
}

static void view_on_yes(struct view_step *step, const struct msy_neighbours_device *from)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = view_find(view->passive, view->passive_count, from);
    bool asked = at != NOWHERE && view->passive[at].asked;
    if (msy_neighbours_is_active(view, from)) {
        return;
    }
    if (view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX || (asked && active_can_add(view))) {
        active_add(step, from);
        return;
    }
    view_send_verb(step, from, MSY_NEIGHBOURS_LEAVE);
    passive_back_off(view, from);
}

static void view_on_word(struct view_step *step, const struct msy_neighbours_device *from,
                         enum msy_neighbours_word word)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = view_find(view->active, view->active_count, from);
    switch (word) {
    case MSY_NEIGHBOURS_PLEASE:
    case MSY_NEIGHBOURS_MUST: view_on_request(step, from, word == MSY_NEIGHBOURS_MUST); return;
    case MSY_NEIGHBOURS_YES: view_on_yes(step, from); return;
    case MSY_NEIGHBOURS_LEAVE:
        if (at != NOWHERE) {
            active_remove(step, at);
        }
        passive_back_off(view, from);
        return;
    case MSY_NEIGHBOURS_NO:
        passive_back_off(view, from); /* No effect if the sender is now a neighbour. */
        view_force_walks(step);
        return;
    case MSY_NEIGHBOURS_NONE: return;
    }
}

/* --- Events --- */

static void view_on_message(struct view_step *step, const struct msy_neighbours_device *from,
                            const struct msy_neighbours_message *message)
{
    if (view_same(from, &step->view->self)) {
        return; /* A clone of this node cannot be a neighbour. */
    }
    switch (message->type) {
    case MSY_NEIGHBOURS_JOIN: view_on_join(step, from); return;
    case MSY_NEIGHBOURS_WALK: view_on_walk(step, from, message); return;
    case MSY_NEIGHBOURS_WORD: view_on_word(step, from, message->word); return;
    case MSY_NEIGHBOURS_SHUFFLE: view_on_shuffle(step, from, message); return;
    case MSY_NEIGHBOURS_SHOW: view_merge(step->view, message); return;
    }
}

static void view_lost(struct view_step *step, const struct msy_neighbours_device *device)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = view_find(view->active, view->active_count, device);
    if (at != NOWHERE) {
        active_remove(step, at);
        return;
    }
    at = view_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        view_unanswered(view, at, true);
    }
}

static void view_contact(struct msy_neighbours *view, const struct msy_neighbours_device *device)
{
    if (view_same(device, &view->self)) {
        return;
    }
    for (uint32_t i = 0; i < view->contacts_count; i++) {
        if (view_same(&view->contacts[i], device)) {
            return;
        }
    }
    uint32_t at = view->contacts_count < MSY_NEIGHBOURS_CONTACTS_MAX
                      ? view->contacts_count++
                      : view_random(view, MSY_NEIGHBOURS_CONTACTS_MAX);
    view->contacts[at] = *device;
}

static void view_stop(struct view_step *step)
{
    step->view->stopped = true;
    while (step->view->active_count > 0) {
        view_send_verb(step, &step->view->active[0].device, MSY_NEIGHBOURS_LEAVE);
        active_remove(step, 0);
    }
}

void msy_neighbours_init(struct msy_neighbours *view, const struct msy_neighbours_device *self,
                         uint64_t seed, uint64_t now_ms)
{
    memset(view, 0, sizeof *view);
    view->self = *self;
    msy_prng_init(&view->prng, seed);
    view->now_ms = now_ms;
    view->join_ms = MSY_NEIGHBOURS_JOIN_MS_MIN;
    view->shuffle_ms = MSY_NEIGHBOURS_SHUFFLE_MS_MIN;
    view->shuffle_at_ms = view_jitter(view, view->shuffle_ms);
}

static uint64_t view_timer(const struct msy_neighbours *view)
{
    uint64_t at_ms = view->shuffle_at_ms;
    bool wants_more = view->active_count < active_target(view);
    for (uint32_t i = 0; i < view->passive_count; i++) {
        const struct msy_neighbours_peer *peer = &view->passive[i];
        if (peer->at_ms > view->now_ms && (peer->asked || wants_more) && peer->at_ms < at_ms) {
            at_ms = peer->at_ms;
        }
    }
    if (view->active_count == 0 && view->contacts_count > 0 && view->join_at_ms < at_ms) {
        at_ms = view->join_at_ms;
    }
    return at_ms;
}

void msy_neighbours_step(struct msy_neighbours *view, const struct msy_neighbours_event *event,
                         struct msy_neighbours_effects *effects, uint64_t *timer_at_ms)
{
    struct view_step step = {view, effects};
    effects->count = 0;
    view->now_ms = event->now_ms > view->now_ms ? event->now_ms : view->now_ms;
    if (view->stopped) {
        *timer_at_ms = UINT64_MAX;
        return;
    }
    switch (event->type) {
    case MSY_NEIGHBOURS_TICK: break;
    case MSY_NEIGHBOURS_CONTACT: view_contact(view, &event->device); break;
    case MSY_NEIGHBOURS_KNOWN: (void)passive_add(view, &event->device); break;
    case MSY_NEIGHBOURS_LOST: view_lost(&step, &event->device); break;
    case MSY_NEIGHBOURS_HEARD: view_on_message(&step, &event->device, event->message); break;
    case MSY_NEIGHBOURS_STOP:
        view_stop(&step);
        *timer_at_ms = UINT64_MAX;
        return;
    }
    active_fill(&step);
    view_join(&step);
    view_shuffle(&step);
    *timer_at_ms = view_timer(view);
}
