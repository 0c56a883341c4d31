/* SPDX-License-Identifier: Apache-2.0 */
/* The SWIM state machine: merges membership updates, gossips them to peers and expires old members.
 * Failure detection is in presence/swim_failure_detector.c. */
#include "presence/swim_membership.h"

#include <string.h>

#include "presence/swim_effects.h"
#include "presence/swim_failure_detector.h"
#include "presence/swim_table.h"

/* Lifetime of an incarnation. A device that starts no new incarnation within this time is removed
 * from the membership table. */
#define MSY_SWIM_LEASE_MS (48u * 3600000u)
/* An update about an unknown device is ignored if its incarnation is older than this limit. Without
 * the limit, a node could remove an expired device and then learn it again from slower nodes. */
#define MSY_SWIM_ADOPT_MS (47u * 3600000u)
/* Suspicion timeout for a member that this node does not monitor directly, in quarters of the
 * heartbeat interval. */
#define MSY_SWIM_HEARSAY_QUARTERS 60u
/* Minimum interval between membership updates to one peer. */
#define MSY_SWIM_GOSSIP_MS 100u

enum {
    SWIM_AGE_ERROR_MS = 600000, /* Tolerated error in an incarnation's reported age. */
    SWIM_SLEPT_MS_MIN = 60000   /* If the wall clock advances this much more than the monotonic
                                   clock, the machine was suspended. */
};

/* --- Sending updates --- */

static bool swim_may_share(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                           const uint8_t device[MSY_DEVICE_BYTES], struct msy_swim_member *member,
                           bool incoming)
{
    const struct msy_swim_ports *ports = &swim->ports;
    const uint8_t *to = peer->member->update.device;
    return ports->may == NULL || member == peer->member ||
           ports->may(ports->user, to, device, member, incoming);
}

static bool swim_may_send(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                          struct msy_swim_member *member)
{
    return member->update.incarnation > 0 &&
           (member == swim->self ||
            swim_may_share(swim, peer, member->update.device, member, false));
}

static bool swim_withholds(const struct msy_swim_peer *peer, const struct msy_swim_member *member)
{
    return peer->muted && member != peer->member && member->update.state == MSY_SWIM_ALIVE &&
           member->update.incarnation > 1;
}

static bool swim_has_capacity(const struct msy_swim_run *run, const struct msy_swim_send *send)
{
    return send->updates_count < MSY_MESSAGE_UPDATES_MAX &&
           run->effects->updates_count < MSY_SWIM_UPDATES_MAX;
}

static void swim_put(struct msy_swim_run *run, struct msy_swim_send *send,
                     const struct msy_swim_update *update, uint64_t born_ms)
{
    struct msy_swim_update *put = &run->effects->updates[run->effects->updates_count++];
    send->updates_count += 1;
    *put = *update;
    put->age_s = (uint32_t)((run->swim->long_ms - born_ms) / 1000);
}

static void swim_send_news(struct msy_swim_run *run, struct msy_swim_peer *peer,
                           struct msy_swim_send *send)
{
    struct msy_swim_member *member = run->swim->newest;
    if (member == NULL || member->change <= peer->sent_change) {
        return;
    }
    while (member->older != NULL && member->older->change > peer->sent_change) {
        member = member->older;
    }
    for (; member != NULL && swim_has_capacity(run, send); member = member->newer) {
        peer->sent_change = member->change;
        bool knows = (member->known_by & msy_swim_bit(peer)) != 0 ||
                     (member == peer->member && member->update.state == MSY_SWIM_ALIVE &&
                      peer->own_incarnation >= member->update.incarnation);
        if (!knows && !swim_withholds(peer, member) && swim_may_send(run->swim, peer, member)) {
            swim_put(run, send, &member->update, member->born_ms);
        }
    }
}

/* Sends the members of each bin whose checksum differs from the peer's checksum. Members are
 * grouped into bins by device key, and each bin has one checksum. */
static void swim_send_bins(struct msy_swim_run *run, struct msy_swim_peer *peer,
                           struct msy_swim_send *send)
{
    const struct msy_swim *swim = run->swim;
    uint32_t at = peer->fill != 0 ? msy_swim_lower(swim, peer->fill_from) : 0;
    for (; peer->fill != 0 && at < swim->members_count; at++) {
        struct msy_swim_member *member = swim->members[at];
        if (!swim_has_capacity(run, send)) {
            memcpy(peer->fill_from, member->update.device, sizeof peer->fill_from);
            return;
        }
        if ((peer->fill >> msy_swim_bin(member->update.device) & 1) != 0 &&
            !swim_withholds(peer, member) && swim_may_send(swim, peer, member)) {
            swim_put(run, send, &member->update, member->born_ms);
        }
    }
    peer->fill = 0;
}

/* True if the peer may learn about every member. Checks only the members that changed since this
 * was last found true for a peer with the same scope. */
static bool swim_shares_all(struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    const struct msy_swim_ports *ports = &swim->ports;
    const uint8_t *to = peer->member->update.device;
    const uint64_t scope = ports->scope != NULL ? ports->scope(ports->user, to) : 0;
    const uint64_t checked = scope == swim->shared_scope ? swim->shared_change : 0;
    if (scope == 0) {
        return false;
    }
    for (struct msy_swim_member *at = swim->newest; at != NULL && at->change > checked;
         at = at->older) {
        if (!ports->may(ports->user, to, at->update.device, at, false)) {
            return false;
        }
    }
    swim->shared_scope = scope;
    swim->shared_change = swim->change;
    return true;
}

/* Computes `count` checksums over all members that the peer may learn about. */
static void swim_tally(struct msy_swim *swim, const struct msy_swim_peer *peer, uint32_t count,
                       struct msy_tally *tally)
{
    memset(tally, 0, sizeof *tally);
    tally->count = count;
    if (swim_shares_all(swim, peer)) {
        for (uint32_t i = 0; i < MSY_TALLY_BINS; i++) {
            tally->bins[i % count] ^= swim->bins[i];
        }
        return;
    }
    for (uint32_t i = 0; i < swim->members_count; i++) {
        struct msy_swim_member *member = swim->members[i];
        if (swim_may_send(swim, peer, member)) {
            tally->bins[msy_swim_bin(member->update.device) % count] ^= member->sum;
        }
    }
}

static bool swim_has_pending(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return peer->live && !peer->legacy &&
           (peer->warned || peer->tallies != 0 || peer->fill != 0 ||
            peer->sent_change < swim->change || peer->sent_grace_s != swim->grace_s);
}

/* Schedules sending updates to the peer after a short random delay. An update that the peer sends
 * us during the delay is not sent back. */
static void swim_schedule(struct msy_swim *swim, struct msy_swim_peer *peer)
{
    bool wait = peer->tallies == 0 && !peer->warned;
    uint64_t at_ms =
        swim->now_ms + (wait ? msy_prng_below(&swim->prng, MSY_SWIM_GOSSIP_MS / 2) : 0);
    peer->scheduled = true;
    peer->tell_at_ms = at_ms > peer->tell_at_ms ? at_ms : peer->tell_at_ms;
}

static void swim_send_updates(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    const struct msy_swim *swim = run->swim;
    struct msy_swim_send *send = msy_swim_send(run, peer, MSY_SWIM_SEND_UPDATES);
    if (send == NULL) {
        return;
    }
    send->updates_first = run->effects->updates_count;
    send->grace_s = swim->grace_s;
    if (peer->warned) {
        swim_put(run, send, &peer->warning, swim->long_ms);
        peer->warned = false;
    }
    swim_send_news(run, peer, send);
    swim_send_bins(run, peer, send);
    if (send->updates_count == 0 && peer->sent_grace_s == swim->grace_s) {
        run->effects->sends_count -= 1; /* Nothing was new to this peer, so drop the message. */
    } else {
        bool metered =
            peer->beat_ms > swim->beat_ms; /* On a metered link, updates are batched for longer. */
        peer->tell_at_ms = swim->now_ms + (metered ? peer->beat_ms : MSY_SWIM_GOSSIP_MS);
    }
    peer->sent_grace_s = swim->grace_s;
}

static void swim_send_tally(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim_send *send =
        peer->tallies != 0 ? msy_swim_send(run, peer, MSY_SWIM_SEND_TALLY) : NULL;
    if (send != NULL) {
        swim_tally(run->swim, peer, peer->tallies, &send->tally);
        send->tally.reply = peer->replies;
        peer->tallied_ms = peer->tallies > 1 ? run->swim->now_ms : peer->tallied_ms;
        peer->tallies = 0;
    }
}

static void swim_flush(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    const struct msy_swim_effects *effects = run->effects;
    bool leaving = swim->self->update.state == MSY_SWIM_LEFT;
    if (!swim_has_pending(swim, peer)) {
        return;
    }
    if (!peer->scheduled) {
        swim_schedule(swim, peer);
    }
    if ((leaving || swim->now_ms >= peer->tell_at_ms) &&
        effects->sends_count + 2 <= MSY_SWIM_SENDS_MAX &&
        effects->updates_count + 3 <= MSY_SWIM_UPDATES_MAX) {
        peer->scheduled = false;
        swim_send_updates(run, peer);
        swim_send_tally(run, peer);
    }
}

/* --- Receiving updates --- */

/* Handles an update about this node. If the update is false, we refute it by starting a new
 * incarnation. Incarnation numbers are not saved, so an update from before a restart is refuted in
 * the same way. */
static void swim_on_self(struct msy_swim *swim, const struct msy_swim_update *update)
{
    const struct msy_swim_member *self = swim->self;
    uint64_t age_ms = swim->long_ms - self->born_ms;
    bool ours = update->incarnation == self->update.incarnation &&
                update->state == MSY_SWIM_ALIVE &&
                (uint64_t)update->age_s * 1000 <= age_ms + SWIM_AGE_ERROR_MS;
    if (self->update.state == MSY_SWIM_LEFT || update->incarnation < self->update.incarnation ||
        ours || update->incarnation - self->update.incarnation > MSY_SWIM_JUMP_MAX) {
        return;
    }
    if (update->state == MSY_SWIM_SUSPECT && swim->refutes == 0) {
        msy_swim_degrade_health(swim);
    }
    swim->refutes = update->incarnation > swim->refutes ? update->incarnation : swim->refutes;
}

/* Returns the time at which a member expires or its suspicion times out. Returns UINT64_MAX for
 * this node itself and for members that it monitors directly. */
static uint64_t swim_member_at(const struct msy_swim *swim, const struct msy_swim_member *member)
{
    uint64_t age_ms = swim->long_ms - member->born_ms;
    uint64_t at_ms = swim->now_ms + (age_ms < MSY_SWIM_LEASE_MS ? MSY_SWIM_LEASE_MS - age_ms : 0);
    uint64_t verdict_ms = member->since_ms + swim->beat_ms * MSY_SWIM_HEARSAY_QUARTERS / 4;
    if (member == swim->self || member->peer != NULL) {
        return UINT64_MAX;
    }
    return member->update.state == MSY_SWIM_SUSPECT && verdict_ms < at_ms ? verdict_ms : at_ms;
}

static void swim_apply(struct msy_swim_run *run, struct msy_swim_member *member,
                       const struct msy_swim_update *update, const struct msy_swim_peer *from)
{
    struct msy_swim *swim = run->swim;
    uint64_t age_ms = (uint64_t)update->age_s * 1000;
    bool same = update->incarnation == member->update.incarnation;
    bool begins = !same || update->state != member->update.state;
    member->update = *update;
    member->update.age_s = 0;
    /* Within one incarnation, keep the earliest start time reported. */
    uint64_t born_ms = swim->long_ms - age_ms;
    member->born_ms = same && member->born_ms < born_ms ? member->born_ms : born_ms;
    member->since_ms = begins ? swim->now_ms : member->since_ms;
    member->silent_s = 0;
    member->asked_count = 0;
    msy_swim_changed(swim, member, from);
    const uint64_t at_ms = swim_member_at(swim, member);
    swim->members_at_ms = at_ms < swim->members_at_ms ? at_ms : swim->members_at_ms;
    /* A peer's own update must not pass for evidence that other nodes monitor it. */
    if (from != NULL && from == member->peer && age_ms < swim->now_ms - from->heard_ms) {
        member->peer->heard_ms = swim->now_ms - age_ms;
    }
    msy_swim_watch_on_update(run, member, age_ms);
    msy_swim_report(run, member);
}

/* True if the update supersedes the known state of the member. */
static bool swim_is_news(struct msy_swim_member *member, const struct msy_swim_update *update)
{
    const struct msy_swim_update *own = &member->update;
    if (own->incarnation != 0 && update->incarnation > own->incarnation + MSY_SWIM_JUMP_MAX) {
        return false;
    }
    return update->incarnation > own->incarnation ||
           (update->incarnation == own->incarnation && update->state > own->state);
}

/* Handles an update whose incarnation and state we already know. If the update names further nodes
 * that suspect the member, records those nodes, which shortens the suspicion timeout. Otherwise
 * records that the sender is up to date. */
static void swim_merge(struct msy_swim *swim, struct msy_swim_member *member,
                       const struct msy_swim_update *update, const struct msy_swim_peer *from)
{
    bool more = false;
    if (update->incarnation != member->update.incarnation ||
        update->state != member->update.state) {
        return;
    }
    for (uint32_t i = 0; i < update->accusers_count && update->state == MSY_SWIM_SUSPECT; i++) {
        more = msy_swim_add_accuser(member, update->accusers[i]) || more;
    }
    if (more) {
        msy_swim_changed(swim, member, from);
    } else if (update->accusers_count >= member->update.accusers_count) {
        member->known_by |= msy_swim_bit(from);
    }
}

static void swim_on_update(struct msy_swim_run *run, struct msy_swim_peer *from,
                           const struct msy_swim_update *update)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = msy_swim_get(swim, update->device);
    if (member == swim->self) {
        from->echoed = update->incarnation;
        swim_on_self(swim, update);
        return;
    }
    if ((uint64_t)update->age_s * 1000 >= MSY_SWIM_LEASE_MS ||
        !swim_may_share(swim, from, update->device, member, true)) {
        return;
    }
    if (member == NULL) {
        member = (uint64_t)update->age_s * 1000 < MSY_SWIM_ADOPT_MS
                     ? msy_swim_add(swim, update->device)
                     : NULL;
    }
    if (member == NULL) {
        return;
    }
    if (member->peer == from && update->incarnation > from->own_incarnation) {
        from->own_incarnation = update->incarnation;
    }
    if (member->peer == from && update->state != MSY_SWIM_ALIVE && update->state != MSY_SWIM_LEFT) {
        return; /* Ignore a claim that the sender itself is suspect or dead. */
    }
    if (!swim_is_news(member, update)) {
        swim_merge(swim, member, update, from);
        return;
    }
    if (update->state != MSY_SWIM_ALIVE && member->peer != from &&
        msy_swim_hears(swim, member->peer)) {
        /* The update reports a device as suspect, dead or gone, but we still hear from that device.
         * Forward the update only to that device, so that it can refute the claim. */
        member->peer->warned = true;
        member->peer->warning = *update;
        return;
    }
    swim_apply(run, member, update, from);
}

static void swim_on_updates(struct msy_swim_run *run, struct msy_swim_peer *from,
                            const struct msy_swim_updates *updates)
{
    struct msy_swim_updates rest = *updates;
    struct msy_swim_update update;
    from->member->grace_ms = updates->grace_s < MSY_SWIM_GRACE_S_MAX
                                 ? (uint64_t)updates->grace_s * 1000
                                 : (uint64_t)MSY_SWIM_GRACE_S_MAX * 1000;
    while (msy_swim_updates_next(&rest, &update)) {
        swim_on_update(run, from, &update);
    }
}

static void swim_on_sight(struct msy_swim_run *run, struct msy_swim_peer *from,
                          const struct msy_sight *sight)
{
    struct msy_swim_member *member = msy_swim_by_prefix(run->swim, sight->device);
    struct msy_swim_peer *peer = member != NULL ? member->peer : NULL;
    if (peer != NULL && peer != from &&
        swim_may_share(run->swim, from, member->update.device, member, false)) {
        msy_swim_on_sight(run, from, peer, sight);
    }
}

static void swim_on_tally(struct msy_swim *swim, struct msy_swim_peer *from,
                          const struct msy_tally *theirs)
{
    struct msy_tally ours;
    uint32_t differ = 0;
    swim_tally(swim, from, theirs->count, &ours);
    for (uint32_t i = 0; i < theirs->count; i++) {
        differ |= ours.bins[i] != theirs->bins[i] ? UINT32_C(1) << i : 0;
    }
    if (differ == 0) {
        return;
    }
    if (theirs->count == 1) {
        from->tallies = MSY_TALLY_BINS; /* Send per-bin checksums to locate the difference. */
        from->replies = false;
        return;
    }
    from->fill |= differ;
    memset(from->fill_from, 0, sizeof from->fill_from);
    if (!theirs->reply &&
        (from->tallied_ms == 0 || swim->now_ms - from->tallied_ms >= MSY_SWIM_TALLY_MS)) {
        from->tallies = MSY_TALLY_BINS; /* The peer does not have our checksums yet. */
        from->replies = true;
    }
}

/* --- Timers --- */

static void swim_members_due(struct msy_swim_run *run)
{
    struct msy_swim *swim = run->swim;
    uint64_t next_ms = UINT64_MAX;
    if (swim->now_ms < swim->members_at_ms && !swim->unreported) {
        return;
    }
    swim->unreported = false;
    for (uint32_t i = swim->members_count; i-- > 0;) {
        struct msy_swim_member *member = swim->members[i];
        if (swim_member_at(swim, member) <= swim->now_ms) {
            if (swim->long_ms - member->born_ms >= MSY_SWIM_LEASE_MS) {
                msy_swim_remove(swim, i);
                continue;
            }
            member->update.state = MSY_SWIM_DEAD; /* The suspicion timed out, and no node has
                                                     refuted or confirmed it. */
            member->since_ms = swim->now_ms;
            msy_swim_changed(swim, member, NULL);
        }
        msy_swim_report(run, member);
        uint64_t at_ms = swim_member_at(swim, member);
        next_ms = at_ms < next_ms ? at_ms : next_ms;
    }
    swim->members_at_ms = next_ms;
}

/* Starts a new incarnation of this node if a false update must be refuted or the current
 * incarnation is due for renewal. */
static void swim_renew(struct msy_swim *swim)
{
    struct msy_swim_member *self = swim->self;
    bool doubted = swim->refutes != 0 && swim->now_ms >= swim->refuted_ms + MSY_SWIM_REFUTE_MS;
    if (self->update.state == MSY_SWIM_LEFT || (!doubted && swim->long_ms < swim->renew_at_ms)) {
        return;
    }
    uint64_t last = doubted ? swim->refutes : self->update.incarnation;
    swim->refuted_ms = doubted ? swim->now_ms : swim->refuted_ms;
    swim->refutes = doubted ? 0 : swim->refutes;
    self->update.incarnation = last < MSY_SEQ_MAX ? last + 1 : last;
    self->born_ms = swim->long_ms;
    swim->renew_at_ms =
        swim->long_ms + MSY_SWIM_LEASE_MS / 4 + msy_prng_below(&swim->prng, MSY_SWIM_LEASE_MS / 4);
    msy_swim_changed(swim, self, NULL);
}

static uint64_t swim_timer(const struct msy_swim *swim)
{
    uint64_t next_ms = swim->members_at_ms;
    uint64_t renew_ms = swim->now_ms + (swim->renew_at_ms - swim->long_ms);
    uint64_t refute_ms = swim->refuted_ms + MSY_SWIM_REFUTE_MS;
    if (swim->self->update.state == MSY_SWIM_LEFT) {
        return UINT64_MAX;
    }
    next_ms = renew_ms < next_ms ? renew_ms : next_ms;
    next_ms = swim->refutes != 0 && refute_ms < next_ms ? refute_ms : next_ms;
    next_ms = swim->unreported ? swim->now_ms : next_ms;
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        const struct msy_swim_peer *peer = swim->peers[i];
        uint64_t at_ms = msy_swim_watch_at(swim, peer);
        uint64_t tell_ms = swim_has_pending(swim, peer) ? peer->tell_at_ms : UINT64_MAX;
        next_ms = at_ms < next_ms ? at_ms : next_ms;
        next_ms = tell_ms < next_ms ? tell_ms : next_ms;
    }
    if (swim->peers_count > 0 && next_ms > swim->now_ms + swim->beat_ms / 2) {
        next_ms = swim->now_ms + swim->beat_ms / 2; /* Wake up often enough to detect local
                                                       stalls. */
    }
    return next_ms > swim->now_ms ? next_ms : swim->now_ms;
}

/* --- Events --- */

static void swim_compare_all(struct msy_swim *swim)
{
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        swim->peers[i]->tallies = 1;
        swim->peers[i]->replies = false;
    }
}

static void swim_leave(struct msy_swim *swim)
{
    swim->self->update.state = MSY_SWIM_LEFT;
    msy_swim_changed(swim, swim->self, NULL);
}

static meshsync_status swim_event(struct msy_swim_run *run, const struct msy_swim_event *event)
{
    struct msy_swim *swim = run->swim;
    const struct msy_swim_member *member =
        event->device != NULL ? msy_swim_get(swim, event->device) : NULL;
    struct msy_swim_peer *peer = member != NULL ? member->peer : NULL;
    bool live = peer != NULL && peer->live;
    switch (event->type) {
    case MSY_SWIM_TICK: msy_swim_watch(run); return MESHSYNC_OK;
    case MSY_SWIM_MET: return msy_swim_met(run, event);
    case MSY_SWIM_LEAVE: swim_leave(swim); return MESHSYNC_OK;
    case MSY_SWIM_HEARD:
    case MSY_SWIM_UPDATES:
    case MSY_SWIM_SIGHT:
    case MSY_SWIM_TALLY: break;
    }
    if (!live) {
        return MESHSYNC_OK; /* Ignore messages from devices without a session. */
    }
    if (event->type == MSY_SWIM_HEARD) {
        peer->beat_ms = event->beat_ms > swim->beat_ms ? event->beat_ms : swim->beat_ms;
        msy_swim_heard(run, peer, event->heard_ms);
    } else if (event->type == MSY_SWIM_UPDATES) {
        swim_on_updates(run, peer, event->updates);
    } else if (event->type == MSY_SWIM_SIGHT) {
        swim_on_sight(run, peer, event->sight);
    } else {
        swim_on_tally(swim, peer, event->tally);
    }
    return MESHSYNC_OK;
}

/* Advances the SWIM clocks, which never move backwards. If the wall clock advanced much further
 * than the monotonic clock, the machine is assumed to have been suspended. */
static void swim_clock(struct msy_swim *swim, const struct msy_swim_event *event)
{
    uint64_t now_ms = event->now_ms > swim->now_ms ? event->now_ms : swim->now_ms;
    uint64_t passed_ms = now_ms - swim->now_ms;
    uint64_t wall_ms = event->unix_ms > swim->unix_ms ? event->unix_ms - swim->unix_ms : 0;
    bool slept = swim->unix_ms != 0 && wall_ms > passed_ms + SWIM_SLEPT_MS_MIN;
    swim->long_ms += slept ? wall_ms : passed_ms;
    if (slept) {
        swim_compare_all(swim); /* If the wall clock merely jumped, this comparison makes peers
                                   resend the members that we expire. */
        swim->members_at_ms = now_ms;
    }
    if (swim->self->reported_unix_ms == 0) {
        swim->self->reported_unix_ms = event->unix_ms; /* The wall-clock time was unknown at
                                                          initialization. */
    }
    swim->now_ms = now_ms;
    swim->unix_ms = event->unix_ms;
    msy_swim_check_stall(swim);
}

meshsync_status msy_swim_step(struct msy_swim *swim, const struct msy_swim_event *event,
                              struct msy_swim_effects *effects, uint64_t *timer_at_ms)
{
    struct msy_swim_run run = {.swim = swim, .effects = effects};
    effects->sends_count = 0;
    effects->updates_count = 0;
    effects->transitions_count = 0;
    swim_clock(swim, event);
    meshsync_status status = swim_event(&run, event);
    if (event->more) {
        *timer_at_ms = swim->timer_ms = swim->now_ms;
        return status;
    }
    swim_members_due(&run);
    swim_renew(swim);
    uint32_t first = swim->peers_count > 0
                         ? (uint32_t)msy_prng_below(&swim->prng, swim->peers_count)
                         : 0; /* Start at a random peer, in case not all messages fit in this
                                 step. */
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        swim_flush(&run, swim->peers[(first + i) % swim->peers_count]);
    }
    swim->timer_ms = swim_timer(swim);
    *timer_at_ms = swim->timer_ms;
    return status;
}

void msy_swim_compare(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES])
{
    const struct msy_swim_member *member = msy_swim_get(swim, device);
    if (member != NULL && member->peer != NULL) {
        member->peer->tallies = 1;
        member->peer->replies = false;
    }
}

uint64_t msy_swim_renew_soon(struct msy_swim *swim)
{
    swim->renew_at_ms = swim->long_ms;
    return swim->self->update.incarnation + 1;
}

void msy_swim_gone(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES], bool lost)
{
    const struct msy_swim_member *member = msy_swim_get(swim, device);
    if (member != NULL && member->peer != NULL && member->peer->live) {
        member->peer->live = false;
        member->peer->parted = !lost;
    }
}

/* --- Setup and teardown --- */

meshsync_status msy_swim_init(struct msy_swim *swim, const struct msy_swim_options *options,
                              uint64_t now_ms, uint64_t unix_ms)
{
    memset(swim, 0, sizeof *swim);
    swim->alloc = options->alloc;
    swim->ports = options->ports;
    swim->beat_ms = options->beat_ms;
    swim->now_ms = now_ms;
    swim->unix_ms = unix_ms;
    swim->timer_ms = UINT64_MAX;
    swim->members_at_ms = UINT64_MAX;
    swim->long_ms = 2 * (uint64_t)MSY_SWIM_LEASE_MS; /* This offset keeps incarnation start times
                                                        positive. */
    msy_prng_init(&swim->prng, options->seed);
    swim->self = msy_swim_add(swim, options->self);
    if (swim->self == NULL) {
        msy_swim_fini(swim);
        return MESHSYNC_E_NO_MEMORY;
    }
    swim->renew_at_ms = swim->long_ms;
    swim_renew(swim);
    swim->self->reported = MSY_SWIM_ALIVE;
    swim->self->reported_unix_ms = unix_ms;
    return MESHSYNC_OK;
}

void msy_swim_fini(struct msy_swim *swim)
{
    for (uint32_t i = 0; i < swim->members_count; i++) {
        struct msy_swim_member *member = swim->members[i];
        msy_free(swim->alloc, member->peer, sizeof *member->peer);
        msy_free(swim->alloc, member, sizeof *member);
    }
    msy_free(swim->alloc, swim->members, swim->members_cap * sizeof *swim->members);
    msy_free(swim->alloc, swim->prefixes, swim->prefixes_cap * sizeof *swim->prefixes);
    msy_free(swim->alloc, swim->peers, swim->peers_cap * sizeof *swim->peers);
    memset(swim, 0, sizeof *swim);
}
