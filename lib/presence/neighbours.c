/* SPDX-License-Identifier: Apache-2.0 */
/* Neighbours: which devices are neighbours, which is asked next, which devices a shuffle shows. */
#include "presence/neighbours.h"

#include <string.h>

#include "base/error.h"

/*
 *              asked, and it said yes; or it asked, and there is room
 *   PASSIVE ------------------------------------------------------------> ACTIVE
 *    |   ^                                                                 |  |
 *    |   +-----------------------------------------------------------------+  |
 *    |                  LEAVE, of either side                                 |
 *    v                                                                        v
 *   unknown <------------- the session ended, or cannot be had ---------------+
 *
 * The state of a device is the list that it stands in.
 */

#define NOWHERE UINT32_MAX

/* One step's inputs and outputs. */
struct near_step {
    struct msy_neighbours *view;
    struct msy_neighbours_effects *effects;
};

static bool near_same(const struct msy_neighbours_device *a, const struct msy_neighbours_device *b)
{
    return memcmp(a->key, b->key, sizeof a->key) == 0;
}

static uint32_t near_find(const struct msy_neighbours_peer *peers, uint32_t count,
                          const struct msy_neighbours_device *device)
{
    for (uint32_t i = 0; i < count; i++) {
        if (near_same(&peers[i].device, device)) {
            return i;
        }
    }
    return NOWHERE;
}

bool msy_neighbours_is_active(const struct msy_neighbours *view,
                              const struct msy_neighbours_device *device)
{
    return near_find(view->active, view->active_count, device) != NOWHERE;
}

bool msy_neighbours_knows(const struct msy_neighbours *view,
                          const struct msy_neighbours_device *device)
{
    return msy_neighbours_is_active(view, device) ||
           near_find(view->passive, view->passive_count, device) != NOWHERE;
}

void msy_neighbours_note(struct msy_neighbours *view, const struct msy_neighbours_device *device,
                         const struct msy_neighbours_traits *traits)
{
    uint32_t at = near_find(view->active, view->active_count, device);
    struct msy_neighbours_peer *peer = at != NOWHERE ? &view->active[at] : NULL;
    if (peer == NULL) {
        at = near_find(view->passive, view->passive_count, device);
        peer = at != NOWHERE ? &view->passive[at] : NULL;
    }
    if (peer != NULL) {
        uint32_t rtt_us = traits->rtt_us != 0 ? traits->rtt_us : peer->traits.rtt_us;
        peer->traits = *traits;
        peer->traits.rtt_us = rtt_us; /* Of its last session, when there is none. */
    }
}

static uint32_t near_draw(struct msy_neighbours *view, uint32_t below)
{
    return (uint32_t)msy_prng_below(&view->prng, below);
}

/* Time from half of ms to one and a half: nodes that began together do not stay in step. */
static uint64_t near_later(struct msy_neighbours *view, uint64_t ms)
{
    return view->now_ms + ms / 2 + msy_prng_below(&view->prng, ms + 1);
}

/* --- effects --------------------------------------------------------------------------------- */

static struct msy_neighbours_effect *near_effect(struct near_step *step,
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

static struct msy_neighbours_message *near_send(struct near_step *step,
                                                const struct msy_neighbours_device *device,
                                                enum msy_neighbours_message_type type)
{
    struct msy_neighbours_effect *effect = near_effect(step, MSY_NEIGHBOURS_SEND, device);
    effect->message.type = type;
    return &effect->message;
}

static void near_say(struct near_step *step, const struct msy_neighbours_device *device,
                     enum msy_neighbours_word word)
{
    near_send(step, device, MSY_NEIGHBOURS_WORD)->word = word;
}

/* --- the two lists ---------------------------------------------------------------------------- */

static void near_forget(struct msy_neighbours *view, uint32_t at)
{
    view->passive[at] = view->passive[--view->passive_count];
}

/* Which device goes when there is no room: one that the last shuffle gave away, else any. */
static uint32_t near_victim(struct msy_neighbours *view)
{
    for (uint32_t i = 0; i < view->shown_count; i++) {
        uint32_t at = near_find(view->passive, view->passive_count, &view->shown[i]);
        if (at != NOWHERE && !view->passive[at].asked) {
            view->shown[i] = view->shown[--view->shown_count];
            return at;
        }
    }
    uint32_t first = near_draw(view, view->passive_count);
    for (uint32_t i = 0; i < view->passive_count; i++) {
        uint32_t at = (first + i) % view->passive_count;
        if (!view->passive[at].asked) {
            return at;
        }
    }
    return first; /* All are asked, for walks ended here: an answer is then as from anybody. */
}

/* NULL: it is ourselves, or a neighbour. */
static struct msy_neighbours_peer *near_remember(struct msy_neighbours *view,
                                                 const struct msy_neighbours_device *device)
{
    if (near_same(device, &view->self) || msy_neighbours_is_active(view, device)) {
        return NULL;
    }
    uint32_t at = near_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        return &view->passive[at];
    }
    if (view->passive_count == MSY_NEIGHBOURS_PASSIVE_MAX) {
        near_forget(view, near_victim(view));
    }
    struct msy_neighbours_peer *peer = &view->passive[view->passive_count++];
    memset(peer, 0, sizeof *peer);
    peer->device = *device;
    return peer;
}

/* Not to be asked for a while. */
static void near_rest(struct msy_neighbours *view, const struct msy_neighbours_device *device)
{
    struct msy_neighbours_peer *peer = near_remember(view, device);
    if (peer != NULL) {
        peer->asked = false;
        peer->at_ms = near_later(view, MSY_NEIGHBOURS_REFUSED_MS);
    }
}

static void near_drop(struct near_step *step, uint32_t at)
{
    struct msy_neighbours *view = step->view;
    (void)near_effect(step, MSY_NEIGHBOURS_DOWN, &view->active[at].device);
    view->active[at] = view->active[--view->active_count];
}

static bool near_has_room(const struct msy_neighbours *view)
{
    return view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX ||
           view->now_ms >= view->evicted_at_ms + MSY_NEIGHBOURS_EVICT_MS;
}

/* --- which neighbours stay, and which are sought ---------------------------------------------- */

/* Marks some neighbours that we dialled, in different groups where there are some; their number. */
static uint32_t near_mark_dialled(const struct msy_neighbours *view,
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

/* Which neighbour makes room for a newcomer: any but the nearest, and some that we dialled
 * ourselves, which no attacker could push upon us. */
static uint32_t near_leaver(struct msy_neighbours *view)
{
    bool stays[MSY_NEIGHBOURS_ACTIVE_MAX];
    uint32_t left = view->active_count - near_mark_dialled(view, stays);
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
    uint32_t chosen = near_draw(view, left);
    for (uint32_t i = 0; i < view->active_count; i++) {
        if (!stays[i] && chosen-- == 0) {
            return i;
        }
    }
    return 0; /* It cannot be: more are neighbours than may stay. */
}

/* Makes it a neighbour; for there is room, or is made. */
static void near_take(struct near_step *step, const struct msy_neighbours_device *device)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count == MSY_NEIGHBOURS_ACTIVE_MAX) {
        uint32_t at = near_leaver(view);
        struct msy_neighbours_device gone = view->active[at].device;
        view->evicted_at_ms = view->now_ms;
        near_say(step, &gone, MSY_NEIGHBOURS_LEAVE);
        near_drop(step, at);
        near_rest(view, &gone);
    }
    struct msy_neighbours_traits traits = {0};
    uint32_t at = near_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        traits = view->passive[at].traits;
        near_forget(view, at);
    }
    struct msy_neighbours_peer *peer = &view->active[view->active_count++];
    memset(peer, 0, sizeof *peer);
    peer->device = *device;
    peer->traits = traits;
    view->join_ms = MSY_NEIGHBOURS_JOIN_MS_MIN;
    (void)near_effect(step, MSY_NEIGHBOURS_UP, device);
}

/* A neighbour drawn from those that are neither of the two; NULL: there is none. */
static const struct msy_neighbours_device *near_other(struct msy_neighbours *view,
                                                      const struct msy_neighbours_device *a,
                                                      const struct msy_neighbours_device *b)
{
    if (view->active_count == 0) {
        return NULL;
    }
    uint32_t first = near_draw(view, view->active_count);
    for (uint32_t i = 0; i < view->active_count; i++) {
        const struct msy_neighbours_device *device =
            &view->active[(first + i) % view->active_count].device;
        if (!near_same(device, a) && !near_same(device, b)) {
            return device;
        }
    }
    return NULL;
}

/* --- questions -------------------------------------------------------------------------------- */

static void near_ask(struct near_step *step, struct msy_neighbours_peer *peer,
                     enum msy_neighbours_word word)
{
    peer->asked = true;
    peer->at_ms = step->view->now_ms + MSY_NEIGHBOURS_ANSWER_MS;
    near_say(step, &peer->device, word);
}

/* A question without an answer. A node that reaches no device does not conclude that all are
 * gone. */
static void near_unanswered(struct msy_neighbours *view, uint32_t at, bool lost)
{
    struct msy_neighbours_peer *peer = &view->passive[at];
    peer->fails++;
    if (view->active_count > 0 && (lost || peer->fails >= MSY_NEIGHBOURS_FAILS_MAX)) {
        near_forget(view, at);
        return;
    }
    peer->asked = false;
    peer->at_ms = near_later(view, MSY_NEIGHBOURS_REFUSED_MS);
}

/* If all known devices fit, all are wanted. Else some; and more while all of them chose us and we
 * chose none. */
static uint32_t near_wanted(const struct msy_neighbours *view)
{
    uint32_t known = view->active_count + view->passive_count;
    uint32_t chose = 0;
    if (known <= MSY_NEIGHBOURS_ACTIVE_MAX) {
        return known;
    }
    for (uint32_t i = 0; i < view->active_count; i++) {
        const struct msy_neighbours_traits *traits = &view->active[i].traits;
        chose += traits->group != 0 && !traits->dialled ? 1 : 0;
    }
    uint32_t wanted = chose + MSY_NEIGHBOURS_DIALLED_MIN;
    wanted = wanted > MSY_NEIGHBOURS_ACTIVE_MIN ? wanted : MSY_NEIGHBOURS_ACTIVE_MIN;
    return wanted < MSY_NEIGHBOURS_ACTIVE_MAX ? wanted : MSY_NEIGHBOURS_ACTIVE_MAX;
}

/* Is peer to be asked before other? In turn the nearer one, and one in another part of the network
 * than those that we dialled; the rest is chance, which holds a mesh together. */
static bool near_prefers(const struct msy_neighbours *view, const struct msy_neighbours_peer *peer,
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

static struct msy_neighbours_peer *near_candidate(struct msy_neighbours *view)
{
    struct msy_neighbours_peer *best = NULL;
    uint32_t first = view->passive_count > 0 ? near_draw(view, view->passive_count) : 0;
    for (uint32_t i = 0; i < view->passive_count; i++) {
        struct msy_neighbours_peer *peer = &view->passive[(first + i) % view->passive_count];
        if (!peer->asked && peer->at_ms <= view->now_ms &&
            (best == NULL || near_prefers(view, peer, best))) {
            best = peer;
        }
    }
    view->asks_count++;
    return best;
}

static void near_fill(struct near_step *step)
{
    struct msy_neighbours *view = step->view;
    uint32_t asked_count = 0;
    for (uint32_t i = view->passive_count; i-- > 0;) {
        if (view->passive[i].asked && view->passive[i].at_ms <= view->now_ms) {
            near_unanswered(view, i, false);
        }
    }
    for (uint32_t i = 0; i < view->passive_count; i++) {
        asked_count += view->passive[i].asked ? 1 : 0;
    }
    while (view->active_count + asked_count < near_wanted(view) &&
           asked_count < MSY_NEIGHBOURS_ASKS_MAX) {
        struct msy_neighbours_peer *peer = near_candidate(view);
        if (peer == NULL) {
            return;
        }
        near_ask(step, peer, view->active_count == 0 ? MSY_NEIGHBOURS_MUST : MSY_NEIGHBOURS_PLEASE);
        asked_count++;
    }
}

/* A walk of our own, which seeks a neighbour for us. */
static void near_walk(struct near_step *step, const struct msy_neighbours_device *by,
                      enum msy_neighbours_word word)
{
    struct msy_neighbours_message *walk = near_send(step, by, MSY_NEIGHBOURS_WALK);
    walk->origin = step->view->self;
    walk->word = word;
    walk->hops = MSY_NEIGHBOURS_HOPS_MAX;
}

/* A node that came late may know only early ones, which are full. It would ask them for ever, and
 * keep a session with each. So when the last of them has refused, a walk goes for each neighbour
 * that is missing, and where it ends room is made. */
static void near_insist(struct near_step *step)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count == 0 || view->insist_at_ms > view->now_ms) {
        return;
    }
    for (uint32_t i = 0; i < view->passive_count; i++) {
        if (view->passive[i].asked || view->passive[i].at_ms <= view->now_ms) {
            return;
        }
    }
    uint32_t first = near_draw(view, view->active_count);
    for (uint32_t i = view->active_count; i < MSY_NEIGHBOURS_ACTIVE_MIN; i++) {
        near_walk(step, &view->active[(first + i) % view->active_count].device,
                  MSY_NEIGHBOURS_MUST);
        view->insist_at_ms = near_later(view, MSY_NEIGHBOURS_REFUSED_MS);
    }
}

static void near_join(struct near_step *step)
{
    struct msy_neighbours *view = step->view;
    if (view->active_count > 0 || view->contacts_count == 0 || view->join_at_ms > view->now_ms) {
        return;
    }
    (void)near_send(step, &view->contacts[near_draw(view, view->contacts_count)],
                    MSY_NEIGHBOURS_JOIN);
    view->join_at_ms = near_later(view, view->join_ms);
    view->join_ms = view->join_ms * 2 < MSY_NEIGHBOURS_JOIN_MS_MAX ? view->join_ms * 2
                                                                   : MSY_NEIGHBOURS_JOIN_MS_MAX;
}

/* --- shuffles --------------------------------------------------------------------------------- */

/* Adds up to count drawn devices of a list that are not `not`. */
static void near_show(struct msy_neighbours *view, const struct msy_neighbours_peer *peers,
                      uint32_t peers_count, uint32_t count,
                      const struct msy_neighbours_device * not,
                      struct msy_neighbours_message *message)
{
    uint32_t first = peers_count > 0 ? near_draw(view, peers_count) : 0;
    for (uint32_t i = 0; i < peers_count && count > 0; i++) {
        const struct msy_neighbours_peer *peer = &peers[(first + i) % peers_count];
        if (message->devices_count < MSY_NEIGHBOURS_SHOWN_MAX && !near_same(&peer->device, not )) {
            message->devices[message->devices_count++] = peer->device;
            count--;
        }
    }
}

static void near_merge(struct msy_neighbours *view, const struct msy_neighbours_message *message)
{
    for (uint32_t i = 0; i < message->devices_count && i < MSY_NEIGHBOURS_SHOWN_MAX; i++) {
        (void)near_remember(view, &message->devices[i]);
    }
}

static void near_shuffle(struct near_step *step)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *to = near_other(view, &view->self, &view->self);
    if (view->shuffle_at_ms > view->now_ms) {
        return;
    }
    view->shuffle_at_ms = near_later(view, view->shuffle_ms);
    view->shuffle_ms = view->shuffle_ms * 2 < MSY_NEIGHBOURS_SHUFFLE_MS_MAX
                           ? view->shuffle_ms * 2
                           : MSY_NEIGHBOURS_SHUFFLE_MS_MAX;
    if (to == NULL) {
        return;
    }
    if (++view->shuffles_count % MSY_NEIGHBOURS_SHUFFLES_CONTACT == 2 && view->contacts_count > 0) {
        /* Two halves that forgot each other have no neighbours to miss: only walks that begin at
         * a contact lead from one to the other. */
        near_walk(step, &view->contacts[near_draw(view, view->contacts_count)],
                  MSY_NEIGHBOURS_PLEASE);
        return;
    }
    struct msy_neighbours_message *message = near_send(step, to, MSY_NEIGHBOURS_SHUFFLE);
    message->origin = view->self;
    message->hops = MSY_NEIGHBOURS_HOPS_MAX;
    near_show(view, view->active, view->active_count, MSY_NEIGHBOURS_SHOWN_ACTIVE_MAX, to, message);
    near_show(view, view->passive, view->passive_count, MSY_NEIGHBOURS_SHOWN_MAX, to, message);
    view->shown_count = message->devices_count;
    memcpy(view->shown, message->devices, sizeof view->shown);
}

static void near_on_shuffle(struct near_step *step, const struct msy_neighbours_device *from,
                            const struct msy_neighbours_message *message)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *next = near_other(view, from, &message->origin);
    if (!msy_neighbours_is_active(view, from)) {
        near_say(step, from, MSY_NEIGHBOURS_LEAVE); /* If it takes us for a neighbour, it errs. */
    }
    if (near_same(&message->origin, &view->self)) {
        return;
    }
    if (message->hops > 1 && next != NULL) {
        struct msy_neighbours_message *on = near_send(step, next, MSY_NEIGHBOURS_SHUFFLE);
        *on = *message;
        on->devices_count = message->devices_count < MSY_NEIGHBOURS_SHOWN_MAX
                                ? message->devices_count
                                : MSY_NEIGHBOURS_SHOWN_MAX;
        on->hops = message->hops < MSY_NEIGHBOURS_HOPS_MAX ? message->hops - 1
                                                           : MSY_NEIGHBOURS_HOPS_MAX - 1;
        return;
    }
    struct msy_neighbours_message *answer = near_send(step, &message->origin, MSY_NEIGHBOURS_SHOW);
    near_show(view, view->passive, view->passive_count, MSY_NEIGHBOURS_SHOWN_MAX, &message->origin,
              answer);
    near_show(view, view->active, view->active_count, MSY_NEIGHBOURS_SHOWN_MAX, &message->origin,
              answer);
    view->shown_count = answer->devices_count;
    memcpy(view->shown, answer->devices, sizeof view->shown);
    near_merge(view, message);
    (void)near_remember(view, &message->origin);
}

/* --- newcomers -------------------------------------------------------------------------------- */

/* Newcomers are led on up to a bound: each makes several others work. */
static bool near_leads(struct msy_neighbours *view)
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

static void near_on_join(struct near_step *step, const struct msy_neighbours_device *from)
{
    struct msy_neighbours *view = step->view;
    if (!near_leads(view)) {
        near_say(step, from, MSY_NEIGHBOURS_NO);
        return;
    }
    uint32_t first = near_draw(view, MSY_NEIGHBOURS_ACTIVE_MAX);
    for (uint32_t i = 0, sent = 0; i < view->active_count && sent < MSY_NEIGHBOURS_WALKS_MAX; i++) {
        const struct msy_neighbours_device *to =
            &view->active[(first + i) % view->active_count].device;
        if (!near_same(to, from)) {
            struct msy_neighbours_message *walk = near_send(step, to, MSY_NEIGHBOURS_WALK);
            walk->origin = *from;
            walk->word = MSY_NEIGHBOURS_MUST;
            walk->hops = MSY_NEIGHBOURS_HOPS_MAX;
            sent++;
        }
    }
    bool taken = msy_neighbours_is_active(view, from);
    if (taken || near_has_room(view)) {
        near_say(step, from, MSY_NEIGHBOURS_YES);
        if (!taken) {
            near_take(step, from);
        }
        return;
    }
    near_say(step, from, MSY_NEIGHBOURS_NO);
    (void)near_remember(view, from);
}

/* May a walk that ends here bring a neighbour? A newcomer that has neighbours already seldom
 * displaces one of ours, which would break trees of pushes all the time. But two full halves of a
 * mesh must still find together. */
static bool near_may_take(struct msy_neighbours *view, enum msy_neighbours_word word)
{
    if (view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX) {
        return true;
    }
    return near_has_room(view) &&
           (word == MSY_NEIGHBOURS_MUST || near_draw(view, MSY_NEIGHBOURS_DISPLACE_ONE_OF) == 0);
}

static void near_on_walk(struct near_step *step, const struct msy_neighbours_device *from,
                         const struct msy_neighbours_message *message)
{
    struct msy_neighbours *view = step->view;
    const struct msy_neighbours_device *origin = &message->origin;
    const struct msy_neighbours_device *next = near_other(view, from, origin);
    if (near_same(origin, &view->self) ||
        (!msy_neighbours_is_active(view, from) && !near_leads(view))) {
        return;
    }
    bool ends = message->hops <= 1 || next == NULL;
    if (ends && !msy_neighbours_is_active(view, origin) && near_may_take(view, message->word)) {
        struct msy_neighbours_peer *peer = near_remember(view, origin);
        if (peer != NULL && !peer->asked) {
            near_ask(step, peer, MSY_NEIGHBOURS_PLEASE);
        }
        return;
    }
    if (message->hops == MSY_NEIGHBOURS_HOPS_PASSIVE || ends) {
        (void)near_remember(view, origin);
    }
    if (!ends) {
        struct msy_neighbours_message *on = near_send(step, next, MSY_NEIGHBOURS_WALK);
        on->origin = *origin;
        on->word = message->word;
        on->hops = message->hops < MSY_NEIGHBOURS_HOPS_MAX ? message->hops - 1
                                                           : MSY_NEIGHBOURS_HOPS_MAX - 1;
    }
}

/* --- words between two ------------------------------------------------------------------------ */

static void near_on_asked(struct near_step *step, const struct msy_neighbours_device *from,
                          bool must)
{
    struct msy_neighbours *view = step->view;
    bool taken = msy_neighbours_is_active(view, from);
    bool room = must ? near_has_room(view) : view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX;
    if (!taken && !room) {
        near_say(step, from, MSY_NEIGHBOURS_NO);
        (void)near_remember(view, from);
        return;
    }
    near_say(step, from, MSY_NEIGHBOURS_YES); /* Before anything that a neighbour is sent. */
    if (!taken) {
        near_take(step, from);
    }
}

static void near_on_yes(struct near_step *step, const struct msy_neighbours_device *from)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = near_find(view->passive, view->passive_count, from);
    bool asked = at != NOWHERE && view->passive[at].asked;
    if (msy_neighbours_is_active(view, from)) {
        return;
    }
    if (view->active_count < MSY_NEIGHBOURS_ACTIVE_MAX || (asked && near_has_room(view))) {
        near_take(step, from);
        return;
    }
    near_say(step, from, MSY_NEIGHBOURS_LEAVE);
    near_rest(view, from);
}

static void near_on_word(struct near_step *step, const struct msy_neighbours_device *from,
                         enum msy_neighbours_word word)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = near_find(view->active, view->active_count, from);
    switch (word) {
    case MSY_NEIGHBOURS_PLEASE:
    case MSY_NEIGHBOURS_MUST: near_on_asked(step, from, word == MSY_NEIGHBOURS_MUST); return;
    case MSY_NEIGHBOURS_YES: near_on_yes(step, from); return;
    case MSY_NEIGHBOURS_LEAVE:
        if (at != NOWHERE) {
            near_drop(step, at);
        }
        near_rest(view, from);
        return;
    case MSY_NEIGHBOURS_NO:
        near_rest(view, from); /* Nothing, when it became a neighbour meanwhile. */
        near_insist(step);
        return;
    case MSY_NEIGHBOURS_NONE: return;
    }
}

/* --- events ----------------------------------------------------------------------------------- */

static void near_heard(struct near_step *step, const struct msy_neighbours_device *from,
                       const struct msy_neighbours_message *message)
{
    if (near_same(from, &step->view->self)) {
        return; /* A clone of ours: no neighbour. */
    }
    switch (message->type) {
    case MSY_NEIGHBOURS_JOIN: near_on_join(step, from); return;
    case MSY_NEIGHBOURS_WALK: near_on_walk(step, from, message); return;
    case MSY_NEIGHBOURS_WORD: near_on_word(step, from, message->word); return;
    case MSY_NEIGHBOURS_SHUFFLE: near_on_shuffle(step, from, message); return;
    case MSY_NEIGHBOURS_SHOW: near_merge(step->view, message); return;
    }
}

static void near_lost(struct near_step *step, const struct msy_neighbours_device *device)
{
    struct msy_neighbours *view = step->view;
    uint32_t at = near_find(view->active, view->active_count, device);
    if (at != NOWHERE) {
        near_drop(step, at);
        return;
    }
    at = near_find(view->passive, view->passive_count, device);
    if (at != NOWHERE) {
        near_unanswered(view, at, true);
    }
}

static void near_contact(struct msy_neighbours *view, const struct msy_neighbours_device *device)
{
    if (near_same(device, &view->self)) {
        return;
    }
    for (uint32_t i = 0; i < view->contacts_count; i++) {
        if (near_same(&view->contacts[i], device)) {
            return;
        }
    }
    uint32_t at = view->contacts_count < MSY_NEIGHBOURS_CONTACTS_MAX
                      ? view->contacts_count++
                      : near_draw(view, MSY_NEIGHBOURS_CONTACTS_MAX);
    view->contacts[at] = *device;
}

static void near_stop(struct near_step *step)
{
    step->view->stopped = true;
    while (step->view->active_count > 0) {
        near_say(step, &step->view->active[0].device, MSY_NEIGHBOURS_LEAVE);
        near_drop(step, 0);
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
    view->shuffle_at_ms = near_later(view, view->shuffle_ms);
}

static uint64_t near_timer(const struct msy_neighbours *view)
{
    uint64_t at_ms = view->shuffle_at_ms;
    bool hungry = view->active_count < near_wanted(view);
    for (uint32_t i = 0; i < view->passive_count; i++) {
        const struct msy_neighbours_peer *peer = &view->passive[i];
        if (peer->at_ms > view->now_ms && (peer->asked || hungry) && peer->at_ms < at_ms) {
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
    struct near_step step = {view, effects};
    effects->count = 0;
    view->now_ms = event->now_ms > view->now_ms ? event->now_ms : view->now_ms;
    if (view->stopped) {
        *timer_at_ms = UINT64_MAX;
        return;
    }
    switch (event->type) {
    case MSY_NEIGHBOURS_TICK: break;
    case MSY_NEIGHBOURS_CONTACT: near_contact(view, &event->device); break;
    case MSY_NEIGHBOURS_KNOWN: (void)near_remember(view, &event->device); break;
    case MSY_NEIGHBOURS_LOST: near_lost(&step, &event->device); break;
    case MSY_NEIGHBOURS_HEARD: near_heard(&step, &event->device, event->message); break;
    case MSY_NEIGHBOURS_STOP:
        near_stop(&step);
        *timer_at_ms = UINT64_MAX;
        return;
    }
    near_fill(&step);
    near_join(&step);
    near_shuffle(&step);
    *timer_at_ms = near_timer(view);
}
