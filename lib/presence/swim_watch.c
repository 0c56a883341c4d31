/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watching. What we see ourselves of a peer:
 *
 *            silent for ACCUSE (7 s), whoever was asked       it did not refute in 1.5 to 2.5 s
 *    ALIVE ------------------------------------------> SUSPECT ------------------------> DEAD
 *      ^                                                  |                               |
 *      +------ it is heard, by us or others, or refutes --+-------------------------------+
 *
 * A node that was late itself does not count that time as the silence of others, and asks for
 * patience.
 */
#include "presence/swim_watch.h"

#include <string.h>

#include "base/array.h"
#include "base/error.h"
#include "peer/peer.h"
#include "presence/swim.h"
#include "presence/swim_effects.h"
#include "presence/swim_table.h"

static uint64_t watch_quarters(const struct msy_swim_peer *peer, uint32_t quarters)
{
    return peer->beat_ms * quarters / 4;
}

bool msy_swim_hears(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return peer != NULL && peer->live &&
           swim->now_ms < peer->heard_ms + watch_quarters(peer, MSY_SWIM_TRUST_QUARTERS);
}

/* When it was heard last, by us or others. */
static uint64_t watch_last(const struct msy_swim_peer *peer)
{
    return peer->heard_ms > peer->seen_ms ? peer->heard_ms : peer->seen_ms;
}

static uint64_t watch_accuse_at(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return watch_last(peer) + peer->member->patience_ms +
           watch_quarters(peer, MSY_SWIM_ACCUSE_QUARTERS) * (1 + swim->health);
}

/* Can it tell us now whether it hears others? Where a link costs, silence says little of the peer,
 * and questions are not worth it. */
static bool watch_can_ask(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return msy_swim_hears(swim, peer) && peer->beat_ms <= swim->beat_ms;
}

/* How many others can. */
static uint32_t watch_company(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        count += swim->peers[i] != peer && watch_can_ask(swim, swim->peers[i]) ? 1 : 0;
    }
    return count;
}

/* --- ourselves ------------------------------------------------------------------------------- */

void msy_swim_ail(struct msy_swim *swim)
{
    swim->health += swim->health < MSY_SWIM_HEALTH_MAX ? 1 : 0;
    swim->health_at_ms = swim->now_ms + MSY_SWIM_HEALTH_MS;
}

void msy_swim_judge_self(struct msy_swim *swim)
{
    uint64_t now_ms = swim->now_ms;
    bool late = swim->timer_ms != UINT64_MAX && now_ms >= swim->timer_ms + MSY_SWIM_LATE_MS;
    if (!late) {
        while (swim->health > 0 && now_ms >= swim->health_at_ms) {
            swim->health -= 1;
            swim->health_at_ms += MSY_SWIM_HEALTH_MS;
        }
        swim->patience_s = now_ms < swim->patience_until_ms ? swim->patience_s : 0;
        return;
    }
    uint64_t late_ms = now_ms - swim->timer_ms;
    uint64_t patience_s = 2 * late_ms / 1000; /* The next time it may be worse. */
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        /* What they sent meanwhile waits to be read. */
        struct msy_swim_peer *peer = swim->peers[i];
        peer->heard_ms = peer->heard_ms + late_ms < now_ms ? peer->heard_ms + late_ms : now_ms;
        peer->accused_ms += peer->accused_ms != 0 ? late_ms : 0;
    }
    patience_s = msy_min_u64(patience_s, MSY_SWIM_PATIENCE_S_MAX);
    swim->patience_s = patience_s > swim->patience_s ? (uint32_t)patience_s : swim->patience_s;
    swim->patience_until_ms = now_ms + MSY_SWIM_PATIENCE_KEPT_MS;
    msy_swim_ail(swim);
}

/* --- which devices are watched --------------------------------------------------------------- */

static uint32_t watch_slot(const struct msy_swim *swim)
{
    uint64_t taken = 0;
    uint32_t slot = 0;
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        taken |= msy_swim_bit(swim->peers[i]);
    }
    while (slot < 64 && (taken >> slot & 1) != 0) {
        slot++;
    }
    return slot;
}

static struct msy_swim_peer *watch_new(struct msy_swim *swim, struct msy_swim_member *member)
{
    bool room = msy_array_grow(swim->alloc, &swim->peers, &swim->peers_cap, swim->peers_count + 1,
                               sizeof *swim->peers);
    struct msy_swim_peer *peer = room ? msy_new(swim->alloc, sizeof *peer) : NULL;
    if (peer == NULL) {
        return NULL;
    }
    peer->slot = watch_slot(swim);
    peer->member = member;
    peer->beat_ms = swim->beat_ms;
    peer->verdict = MSY_WORD_ALIVE;
    member->peer = peer;
    swim->peers[swim->peers_count++] = peer;
    return peer;
}

meshsync_status msy_swim_met(struct msy_swim_run *run, const struct msy_swim_event *event)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = msy_swim_get(swim, event->device);
    if (member == swim->self) {
        return MESHSYNC_OK; /* A clone of us: there is nothing to tell it. */
    }
    if (member == NULL) {
        member = msy_swim_add(swim, event->device);
    }
    if (member == NULL) {
        return swim->members_count >= MSY_SWIM_MEMBERS_MAX ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    struct msy_swim_peer *peer = member->peer != NULL ? member->peer : watch_new(swim, member);
    if (peer == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    /* Also when it is in session already: it may have restarted, and know nothing. */
    uint32_t slot = peer->slot;
    memset(peer, 0, sizeof *peer);
    peer->slot = slot;
    peer->member = member;
    peer->beat_ms = swim->beat_ms;
    peer->live = true;
    peer->mute = event->mute;
    peer->told = swim->change;
    /* One side begins to compare. */
    peer->tallies = memcmp(swim->self->word.device, event->device, MSY_DEVICE_BYTES) < 0 ? 1u : 0u;
    if (member->word.incarnation == 0) {
        member->word.state = MSY_WORD_ALIVE; /* Only we know of it. */
    }
    peer->verdict = MSY_WORD_ALIVE;
    msy_swim_heard(run, peer, swim->now_ms);
    msy_swim_show(run, member);
    return MESHSYNC_OK;
}

void msy_swim_unwatch(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = peer->member;
    uint32_t at = 0;
    while (swim->peers[at] != peer) {
        at++;
    }
    swim->peers_count -= 1;
    memmove(&swim->peers[at], &swim->peers[at + 1], (swim->peers_count - at) * sizeof *swim->peers);
    member->peer = NULL;
    msy_free(swim->alloc, peer, sizeof *peer);
    if (member->word.incarnation == 0 && member->word.state == MSY_WORD_ALIVE) {
        member->word.state = MSY_WORD_LEFT; /* Of it we know only what we saw. */
    }
    swim->members_at_ms = swim->now_ms;
    msy_swim_show(run, member);
}

/* --- what is heard --------------------------------------------------------------------------- */

void msy_swim_heard(struct msy_swim_run *run, struct msy_swim_peer *peer, uint64_t heard_ms)
{
    peer->heard_ms = heard_ms > peer->heard_ms ? heard_ms : peer->heard_ms;
    if (msy_swim_hears(run->swim, peer)) {
        peer->verdict = MSY_WORD_ALIVE;
        peer->accused_ms = 0;
        peer->asked_count = 0;
        peer->alone = false;
        msy_swim_show(run, peer->member);
    }
}

void msy_swim_on_sight(struct msy_swim_run *run, const struct msy_swim_peer *from,
                       struct msy_swim_peer *peer, const struct msy_sight *sight)
{
    struct msy_swim *swim = run->swim;
    if (sight->kind == MSY_SIGHT_HEARD) {
        uint64_t seen_ms = sight->ms < swim->now_ms ? swim->now_ms - sight->ms : 0;
        peer->seen_ms = seen_ms > peer->seen_ms ? seen_ms : peer->seen_ms;
        peer->asked_count = 0;
    } else if (msy_swim_hears(swim, peer)) {
        struct msy_swim_send *send = msy_swim_send(run, from, MSY_SWIM_SEND_SIGHT);
        if (send != NULL) {
            send->sight.kind = MSY_SIGHT_HEARD;
            send->sight.ms = swim->now_ms - peer->heard_ms;
            memcpy(send->sight.device, sight->device, sizeof send->sight.device);
        }
    }
}

void msy_swim_watch_told(struct msy_swim_run *run, struct msy_swim_member *member, uint64_t age_ms)
{
    struct msy_swim_peer *peer = member->peer;
    if (peer == NULL) {
        return;
    }
    if (member->word.state == MSY_WORD_ALIVE) { /* It spoke, if not to us. */
        uint64_t seen_ms = age_ms < run->swim->now_ms ? run->swim->now_ms - age_ms : 0;
        peer->seen_ms = seen_ms > peer->seen_ms ? seen_ms : peer->seen_ms;
        peer->verdict = MSY_WORD_ALIVE;
        peer->accused_ms = 0;
    } else if (member->word.state == MSY_WORD_SUSPECT) {
        peer->verdict = MSY_WORD_SUSPECT;
    } else if (!peer->live) {
        msy_swim_unwatch(run, peer);
    } else {
        peer->verdict = MSY_WORD_DEAD;
    }
}

/* --- the silent ------------------------------------------------------------------------------ */

/* Somebody else; while nobody hears it, three again and again: questions are cheap beside an
 * accusation, which all hear of. The peer itself was asked by the session. */
static void watch_ask(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    uint32_t asked = 0;
    uint32_t asks = peer->asked_count == 0 ? 1 : MSY_SWIM_ASKS_MAX;
    uint32_t first = (uint32_t)msy_prng_below(&swim->prng, swim->peers_count);
    peer->ask_at_ms = swim->now_ms + watch_quarters(peer, 1);
    for (uint32_t i = 0; i < swim->peers_count && asked < asks; i++) {
        const struct msy_swim_peer *other = swim->peers[(first + i) % swim->peers_count];
        if (other == peer || other->mute || !watch_can_ask(swim, other)) {
            continue;
        }
        struct msy_swim_send *send = msy_swim_send(run, other, MSY_SWIM_SEND_SIGHT);
        if (send == NULL) {
            break;
        }
        send->sight.kind = MSY_SIGHT_ASK;
        send->sight.ms = swim->now_ms - watch_last(peer);
        memcpy(send->sight.device, peer->member->word.device, sizeof send->sight.device);
        asked += 1;
    }
    peer->asked_count = asked > peer->asked_count ? asked : peer->asked_count;
}

/* Tells the others, unless none is here: then this node may be cut off. */
static void watch_accuse(struct msy_swim_run *run, struct msy_swim_peer *peer, uint32_t company)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = peer->member;
    uint8_t name[MSY_WORD_ACCUSER_BYTES];
    peer->accused_ms = swim->now_ms;
    peer->alone = company == 0;
    peer->verdict = peer->verdict == MSY_WORD_ALIVE ? MSY_WORD_SUSPECT : peer->verdict;
    if (company > 0 && member->word.incarnation > 0 && member->word.state <= MSY_WORD_SUSPECT) {
        if (member->word.state == MSY_WORD_ALIVE) {
            member->word.state = MSY_WORD_SUSPECT;
            member->word.accusers_count = 0;
            member->since_ms = swim->now_ms;
        }
        msy_swim_accuser(swim->self->word.device, member->word.device, name);
        if (msy_swim_name(member, name)) {
            msy_swim_changed(swim, member, NULL);
        }
    }
    member->silent_s = (uint32_t)((swim->now_ms - watch_last(peer)) / 1000);
    member->asked_count = peer->asked_count;
    msy_swim_show(run, member);
}

/* How long an accused peer has to refute: the shorter, the more of those who can agree do. */
static uint64_t watch_refute_ms(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                                uint32_t company)
{
    static const uint32_t percent[MSY_WORD_ACCUSERS_MAX][MSY_WORD_ACCUSERS_MAX] = {
        {0, 0, 0}, {100, 0, 0}, {100, 37, 0}}; /* 1 - log(agree + 1) / log(can + 1). */
    uint32_t can = company < MSY_WORD_ACCUSERS_MAX - 1 ? company : MSY_WORD_ACCUSERS_MAX - 1;
    uint32_t named = peer->member->word.accusers_count;
    uint32_t agree = named > 0 ? named - 1 : 0;
    uint64_t min_ms = watch_quarters(peer, MSY_SWIM_REFUTE_QUARTERS_MIN);
    uint64_t more_ms = watch_quarters(peer, MSY_SWIM_REFUTE_QUARTERS_MAX) - min_ms;
    return (min_ms + more_ms * percent[can][agree] / 100) * (1 + swim->health);
}

static uint64_t watch_condemn_at(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                                 uint32_t company)
{
    const struct msy_swim_member *member = peer->member;
    uint64_t since_ms = member->word.state == MSY_WORD_SUSPECT && !peer->alone &&
                                member->since_ms < peer->accused_ms
                            ? member->since_ms
                            : peer->accused_ms;
    return since_ms + watch_refute_ms(swim, peer, company);
}

static void watch_condemn(struct msy_swim_run *run, struct msy_swim_peer *peer, uint32_t company)
{
    struct msy_swim_member *member = peer->member;
    bool ours = member->word.incarnation == 0;
    peer->verdict = MSY_WORD_DEAD;
    peer->alone = company == 0 && !ours;
    if (!peer->alone && member->word.state < MSY_WORD_DEAD) {
        member->word.state = MSY_WORD_DEAD;
        member->since_ms = run->swim->now_ms;
        if (!ours) {
            msy_swim_changed(run->swim, member, NULL);
        }
    }
    msy_swim_show(run, member);
    if (!peer->live && !peer->alone) {
        msy_swim_unwatch(run, peer);
    }
}

/* Is there a verdict, and told to whom it may be told? */
static bool watch_is_done(const struct msy_swim_peer *peer)
{
    return peer->verdict == MSY_WORD_DEAD && peer->accused_ms != 0 &&
           (peer->alone || peer->member->word.state >= MSY_WORD_DEAD);
}

static void watch_one(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    uint64_t ask_ms = watch_quarters(peer, MSY_SWIM_ASK_QUARTERS);
    uint32_t company = watch_company(swim, peer);
    if (peer->parted) {
        msy_swim_unwatch(run, peer);
        return;
    }
    if (swim->now_ms < watch_last(peer) + ask_ms) {
        if (!peer->live && peer->seen_ms > peer->heard_ms) {
            msy_swim_unwatch(run, peer); /* Others are in session with it. */
        }
        return;
    }
    if (peer->alone && company > 0) {
        /* What we concluded alone is not told: it is found out again, with others to ask. */
        peer->alone = false;
        peer->accused_ms = 0;
        peer->heard_ms = swim->now_ms - ask_ms;
    }
    if (swim->now_ms >= peer->ask_at_ms) {
        watch_ask(run, peer);
    }
    if (watch_is_done(peer)) {
        if (!peer->live && !peer->alone) {
            msy_swim_unwatch(run, peer);
        }
        return;
    }
    if (peer->accused_ms == 0 && swim->now_ms >= watch_accuse_at(swim, peer)) {
        watch_accuse(run, peer, company);
    }
    if (peer->accused_ms != 0 && swim->now_ms >= watch_condemn_at(swim, peer, company)) {
        watch_condemn(run, peer, company);
    }
}

void msy_swim_watch(struct msy_swim_run *run)
{
    for (uint32_t i = run->swim->peers_count; i-- > 0;) {
        watch_one(run, run->swim->peers[i]);
    }
}

uint64_t msy_swim_watch_at(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    uint64_t silent_ms = watch_last(peer) + watch_quarters(peer, MSY_SWIM_ASK_QUARTERS);
    uint64_t next_ms = peer->ask_at_ms;
    if (peer->parted) {
        return swim->now_ms;
    }
    if (!peer->live && peer->alone && peer->verdict == MSY_WORD_DEAD) {
        return watch_company(swim, peer) > 0 ? swim->now_ms : UINT64_MAX; /* Until a peer comes. */
    }
    if (swim->now_ms < silent_ms) {
        return !peer->live && peer->seen_ms > peer->heard_ms ? swim->now_ms : silent_ms;
    }
    if (!watch_is_done(peer)) {
        uint64_t at_ms = peer->accused_ms == 0
                             ? watch_accuse_at(swim, peer)
                             : watch_condemn_at(swim, peer, watch_company(swim, peer));
        next_ms = at_ms < next_ms ? at_ms : next_ms;
    }
    return next_ms;
}
