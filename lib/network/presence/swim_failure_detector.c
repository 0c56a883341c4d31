/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The SWIM failure detector. The local verdict on a peer changes as follows, with default timings:
 *
 *            silent for 7 s, despite indirect probes         no refutation in 1.5 to 2.5 s
 *    ALIVE ------------------------------------------> SUSPECT ------------------------> DEAD
 *      ^                                                  |                               |
 *      +------- any node hears from it, or it refutes ----+-------------------------------+
 *
 * If this node stalls, it does not count the stall as silence of its peers, and it asks them for a
 * grace period.
 */
#include "presence/swim_failure_detector.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "peer/peer.h"
#include "presence/swim_effects.h"
#include "presence/swim_membership.h"
#include "presence/swim_table.h"

/* The *_QUARTERS times are in quarters of the heartbeat interval. With the default interval of 2 s,
 * a failure is detected after 8.5 to 9.5 s. */

/* If we received data from a peer within this time, the peer is considered alive, whatever other
 * nodes report. */
#define MSY_SWIM_TRUST_QUARTERS 6u
/* When a peer has been silent for this long, we ask other peers whether they still hear it. */
#define MSY_SWIM_ASK_QUARTERS 10u
/* When a peer has been silent for this long, it is declared suspect. */
#define MSY_SWIM_ACCUSE_QUARTERS 14u
/* Time allowed for refuting a suspicion when every peer that we can ask confirms the suspicion. */
#define MSY_SWIM_REFUTE_QUARTERS_MIN 3u
/* Time allowed for refuting a suspicion when no other node confirms the suspicion. */
#define MSY_SWIM_REFUTE_QUARTERS_MAX 5u
/* Maximum number of peers that are asked at once about a silent peer. */
#define MSY_SWIM_ASKS_MAX 3u
/* A timer that fires this late indicates that this node itself is slow. */
#define MSY_SWIM_LATE_MS 500u
/* Maximum local health score (Lifeguard). Suspicion timeouts are multiplied by the score plus
 * one. */
#define MSY_SWIM_HEALTH_MAX 8u
/* Time after which the local health score decreases by one. */
#define MSY_SWIM_HEALTH_MS 10000u

static uint64_t watch_quarters(const struct msy_swim_peer *peer, uint32_t quarters)
{
    return peer->beat_ms * quarters / 4;
}

bool msy_swim_hears(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return peer != NULL && peer->live &&
           swim->now_ms < peer->heard_ms + watch_quarters(peer, MSY_SWIM_TRUST_QUARTERS);
}

/* Returns the last time at which this node or another node heard from the peer. */
static uint64_t watch_last(const struct msy_swim_peer *peer)
{
    return peer->heard_ms > peer->seen_ms ? peer->heard_ms : peer->seen_ms;
}

static uint64_t watch_suspect_at(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return watch_last(peer) + peer->member->grace_ms +
           watch_quarters(peer, MSY_SWIM_ACCUSE_QUARTERS) * (1 + swim->health);
}

/* True if we can send this peer an indirect probe now. Peers on metered links are excluded, because
 * a missing reply from them proves little and probes use up data. */
static bool watch_can_probe(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return msy_swim_hears(swim, peer) && peer->beat_ms <= swim->beat_ms;
}

/* Counts the other peers that we can ask for an indirect probe of `peer`, as far as they matter. */
static uint32_t watch_witnesses(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < swim->peers_count && count < MSY_SWIM_ACCUSERS_MAX; i++) {
        count += swim->peers[i] != peer && watch_can_probe(swim, swim->peers[i]) ? 1 : 0;
    }
    return count;
}

/* --- Local health --- */

void msy_swim_degrade_health(struct msy_swim *swim)
{
    swim->health += swim->health < MSY_SWIM_HEALTH_MAX ? 1 : 0;
    swim->health_at_ms = swim->now_ms + MSY_SWIM_HEALTH_MS;
}

void msy_swim_check_stall(struct msy_swim *swim)
{
    uint64_t now_ms = swim->now_ms;
    bool late = swim->timer_ms != UINT64_MAX && now_ms >= swim->timer_ms + MSY_SWIM_LATE_MS;
    if (!late) {
        while (swim->health > 0 && now_ms >= swim->health_at_ms) {
            swim->health -= 1;
            swim->health_at_ms += MSY_SWIM_HEALTH_MS;
        }
        swim->grace_s = now_ms < swim->grace_until_ms ? swim->grace_s : 0;
        return;
    }
    uint64_t late_ms = now_ms - swim->timer_ms;
    uint64_t patience_s = 2 * late_ms / 1000; /* Ask for twice the length of this stall, because the
                                                 next stall may be longer. */
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        /* Do not count this node's stall as silence of the peer. We have not yet read the data that
         * the peer sent during the stall. */
        struct msy_swim_peer *peer = swim->peers[i];
        peer->heard_ms = peer->heard_ms + late_ms < now_ms ? peer->heard_ms + late_ms : now_ms;
        peer->accused_ms += peer->accused_ms != 0 ? late_ms : 0;
    }
    patience_s = msy_min_u64(patience_s, MSY_SWIM_GRACE_S_MAX);
    swim->grace_s = patience_s > swim->grace_s ? (uint32_t)patience_s : swim->grace_s;
    swim->grace_until_ms = now_ms + MSY_SWIM_GRACE_KEPT_MS;
    msy_swim_degrade_health(swim);
}

/* --- Monitored peers --- */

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
    bool grown = msy_array_grow(swim->alloc, &swim->peers, &swim->peers_cap, swim->peers_count + 1,
                                sizeof *swim->peers);
    struct msy_swim_peer *peer = grown ? msy_new(swim->alloc, sizeof *peer) : NULL;
    if (peer == NULL) {
        return NULL;
    }
    peer->slot = watch_slot(swim);
    peer->member = member;
    peer->beat_ms = swim->beat_ms;
    peer->verdict = MSY_SWIM_ALIVE;
    member->peer = peer;
    swim->peers[swim->peers_count++] = peer;
    return peer;
}

meshsync_status msy_swim_met(struct msy_swim_run *run, const struct msy_swim_event *event)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = msy_swim_get(swim, event->device);
    if (member == swim->self) {
        return MESHSYNC_OK; /* A clone of this node is not monitored. */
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
    /* Reset the peer's state even if it had a session before. The peer may have restarted and lost
     * its membership table. */
    uint32_t slot = peer->slot;
    memset(peer, 0, sizeof *peer);
    peer->slot = slot;
    peer->member = member;
    peer->beat_ms = swim->beat_ms;
    peer->live = true;
    peer->legacy = event->legacy;
    peer->sent_change = swim->change;
    /* The side with the smaller device key sends the first TALLY message. */
    peer->tallies =
        memcmp(swim->self->update.device, event->device, MSY_DEVICE_BYTES) < 0 ? 1u : 0u;
    if (member->update.incarnation == 0) {
        member->update.state = MSY_SWIM_ALIVE; /* This state change is local and is not gossiped. */
    }
    peer->verdict = MSY_SWIM_ALIVE;
    msy_swim_heard(run, peer, swim->now_ms);
    msy_swim_report(run, member);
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
    if (member->update.incarnation == 0 && member->update.state == MSY_SWIM_ALIVE) {
        member->update.state = MSY_SWIM_LEFT; /* No update about this member ever arrived. */
    }
    swim->members_at_ms = swim->now_ms;
    msy_swim_report(run, member);
}

/* --- Evidence of liveness --- */

void msy_swim_heard(struct msy_swim_run *run, struct msy_swim_peer *peer, uint64_t heard_ms)
{
    peer->heard_ms = heard_ms > peer->heard_ms ? heard_ms : peer->heard_ms;
    if (msy_swim_hears(run->swim, peer)) {
        peer->verdict = MSY_SWIM_ALIVE;
        peer->accused_ms = 0;
        peer->asked_count = 0;
        peer->alone = false;
        msy_swim_report(run, peer->member);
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

void msy_swim_watch_on_update(struct msy_swim_run *run, struct msy_swim_member *member,
                              uint64_t age_ms)
{
    struct msy_swim_peer *peer = member->peer;
    if (peer == NULL) {
        return;
    }
    if (member->update.state == MSY_SWIM_ALIVE) { /* Another node has heard from the member. */
        uint64_t seen_ms = age_ms < run->swim->now_ms ? run->swim->now_ms - age_ms : 0;
        peer->seen_ms = seen_ms > peer->seen_ms ? seen_ms : peer->seen_ms;
        peer->verdict = MSY_SWIM_ALIVE;
        peer->accused_ms = 0;
    } else if (member->update.state == MSY_SWIM_SUSPECT) {
        peer->verdict = MSY_SWIM_SUSPECT;
    } else if (!peer->live) {
        msy_swim_unwatch(run, peer);
    } else {
        peer->verdict = MSY_SWIM_DEAD;
    }
}

/* --- Silent peers --- */

/* Asks other peers whether they still hear a silent peer. The first round asks one peer, and later
 * rounds ask MSY_SWIM_ASKS_MAX. These probes are cheaper than a suspicion, which is gossiped to
 * every node. The session's heartbeat pings the peer directly. */
static void watch_probe(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    enum { STRANGERS = 32 }; /* Each costs a read, and the next round starts elsewhere. */
    uint32_t asked = 0, strangers = 0;
    uint32_t asks = peer->asked_count == 0 ? 1 : MSY_SWIM_ASKS_MAX;
    uint32_t first = (uint32_t)msy_prng_below(&swim->prng, swim->peers_count);
    peer->ask_at_ms = swim->now_ms + watch_quarters(peer, 1);
    for (uint32_t i = 0; i < swim->peers_count && asked < asks && strangers < STRANGERS; i++) {
        const struct msy_swim_peer *other = swim->peers[(first + i) % swim->peers_count];
        if (other == peer || other->legacy || !watch_can_probe(swim, other)) {
            continue;
        }
        if (swim->ports.may != NULL &&
            !swim->ports.may(swim->ports.user, other->member->update.device,
                             peer->member->update.device, peer->member, false)) {
            strangers += 1; /* It must not learn that the silent device exists. */
            continue;
        }
        struct msy_swim_send *send = msy_swim_send(run, other, MSY_SWIM_SEND_SIGHT);
        if (send == NULL) {
            break;
        }
        send->sight.kind = MSY_SIGHT_ASK;
        send->sight.ms = swim->now_ms - watch_last(peer);
        memcpy(send->sight.device, peer->member->update.device, sizeof send->sight.device);
        asked += 1;
    }
    peer->asked_count = asked > peer->asked_count ? asked : peer->asked_count;
}

/* Marks the peer as suspect. The suspicion is gossiped only if other peers are reachable. If none
 * is reachable, this node itself may be cut off. */
static void watch_suspect(struct msy_swim_run *run, struct msy_swim_peer *peer, uint32_t witnesses)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = peer->member;
    uint8_t name[MSY_SWIM_ACCUSER_BYTES];
    peer->accused_ms = swim->now_ms;
    peer->alone = witnesses == 0;
    peer->verdict = peer->verdict == MSY_SWIM_ALIVE ? MSY_SWIM_SUSPECT : peer->verdict;
    if (witnesses > 0 && member->update.incarnation > 0 &&
        member->update.state <= MSY_SWIM_SUSPECT) {
        if (member->update.state == MSY_SWIM_ALIVE) {
            member->update.state = MSY_SWIM_SUSPECT;
            member->update.accusers_count = 0;
            member->since_ms = swim->now_ms;
        }
        msy_swim_accuser(swim->self->update.device, member->update.device, name);
        if (msy_swim_add_accuser(member, name)) {
            msy_swim_changed(swim, member, NULL);
        }
    }
    member->silent_s = (uint32_t)((swim->now_ms - watch_last(peer)) / 1000);
    member->asked_count = peer->asked_count;
    msy_swim_report(run, member);
}

/* Returns the suspicion timeout, which shrinks as more peers confirm the suspicion. */
static uint64_t watch_refute_ms(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                                uint32_t witnesses)
{
    static const uint32_t percent[MSY_SWIM_ACCUSERS_MAX][MSY_SWIM_ACCUSERS_MAX] = {
        {0, 0, 0}, {100, 0, 0}, {100, 37, 0}}; /* 1 - log(agree + 1) / log(can + 1). */
    uint32_t can = witnesses < MSY_SWIM_ACCUSERS_MAX - 1 ? witnesses : MSY_SWIM_ACCUSERS_MAX - 1;
    uint32_t named = peer->member->update.accusers_count;
    uint32_t agree = named > 0 ? named - 1 : 0;
    uint64_t min_ms = watch_quarters(peer, MSY_SWIM_REFUTE_QUARTERS_MIN);
    uint64_t more_ms = watch_quarters(peer, MSY_SWIM_REFUTE_QUARTERS_MAX) - min_ms;
    return (min_ms + more_ms * percent[can][agree] / 100) * (1 + swim->health);
}

static uint64_t watch_dead_at(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                              uint32_t witnesses)
{
    const struct msy_swim_member *member = peer->member;
    uint64_t since_ms = member->update.state == MSY_SWIM_SUSPECT && !peer->alone &&
                                member->since_ms < peer->accused_ms
                            ? member->since_ms
                            : peer->accused_ms;
    return since_ms + watch_refute_ms(swim, peer, witnesses);
}

static void watch_declare_dead(struct msy_swim_run *run, struct msy_swim_peer *peer,
                               uint32_t witnesses)
{
    struct msy_swim_member *member = peer->member;
    bool local_only = member->update.incarnation == 0;
    peer->verdict = MSY_SWIM_DEAD;
    peer->alone = witnesses == 0 && !local_only;
    if (!peer->alone && member->update.state < MSY_SWIM_DEAD) {
        member->update.state = MSY_SWIM_DEAD;
        member->since_ms = run->swim->now_ms;
        if (!local_only) {
            msy_swim_changed(run->swim, member, NULL);
        }
    }
    msy_swim_report(run, member);
    if (!peer->live && !peer->alone) {
        msy_swim_unwatch(run, peer);
    }
}

/* True if failure detection for the peer is finished. We must have declared the peer dead, and have
 * gossiped its death unless no other peer was reachable. */
static bool watch_is_done(const struct msy_swim_peer *peer)
{
    return peer->verdict == MSY_SWIM_DEAD && peer->accused_ms != 0 &&
           (peer->alone || peer->member->update.state >= MSY_SWIM_DEAD);
}

static void watch_one(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    uint64_t ask_ms = watch_quarters(peer, MSY_SWIM_ASK_QUARTERS);
    if (peer->parted) {
        msy_swim_unwatch(run, peer);
        return;
    }
    if (swim->now_ms < watch_last(peer) + ask_ms) {
        if (!peer->live && peer->seen_ms > peer->heard_ms) {
            msy_swim_unwatch(run, peer); /* Other nodes have a session with the peer. */
        }
        return;
    }
    const uint32_t witnesses = watch_witnesses(swim, peer);
    if (peer->alone && witnesses > 0) {
        /* We suspected the peer while no other peer was reachable, so the suspicion was not
         * gossiped. Repeat failure detection now that other peers can be asked. */
        peer->alone = false;
        peer->accused_ms = 0;
        peer->heard_ms = swim->now_ms - ask_ms;
    }
    if (swim->now_ms >= peer->ask_at_ms) {
        watch_probe(run, peer);
    }
    if (watch_is_done(peer)) {
        if (!peer->live && !peer->alone) {
            msy_swim_unwatch(run, peer);
        }
        return;
    }
    if (peer->accused_ms == 0 && swim->now_ms >= watch_suspect_at(swim, peer)) {
        watch_suspect(run, peer, witnesses);
    }
    if (peer->accused_ms != 0 && swim->now_ms >= watch_dead_at(swim, peer, witnesses)) {
        watch_declare_dead(run, peer, witnesses);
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
    if (!peer->live && peer->alone && peer->verdict == MSY_SWIM_DEAD) {
        return watch_witnesses(swim, peer) > 0 ? swim->now_ms : UINT64_MAX; /* Wait until another
                                                                               peer is reachable. */
    }
    if (swim->now_ms < silent_ms) {
        return !peer->live && peer->seen_ms > peer->heard_ms ? swim->now_ms : silent_ms;
    }
    if (!watch_is_done(peer)) {
        uint64_t at_ms = peer->accused_ms == 0
                             ? watch_suspect_at(swim, peer)
                             : watch_dead_at(swim, peer, watch_witnesses(swim, peer));
        next_ms = at_ms < next_ms ? at_ms : next_ms;
    }
    return next_ms;
}
