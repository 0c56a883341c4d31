/* SPDX-License-Identifier: Apache-2.0 */
/* Members: what is said of them, which peers are told, and what time does. Watching is in
 * swim_watch.c. */
#include "presence/swim.h"

#include <string.h>

#include "presence/swim_effects.h"
#include "presence/swim_table.h"
#include "presence/swim_watch.h"

enum {
    SWIM_AGE_ERROR_MS = 600000, /* What clocks and ways may add to an age. */
    SWIM_SLEPT_MS_MIN = 60000   /* Clocks that part by less do so by themselves. */
};

/* --- telling --------------------------------------------------------------------------------- */

static bool swim_may(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                     const uint8_t device[MSY_DEVICE_BYTES], bool told)
{
    const struct msy_swim_ports *ports = &swim->ports;
    const uint8_t *to = peer->member->word.device;
    return ports->may == NULL || memcmp(to, device, MSY_DEVICE_BYTES) == 0 ||
           ports->may(ports->user, to, device, told);
}

static bool swim_tells(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                       const struct msy_swim_member *member)
{
    return member->word.incarnation > 0 &&
           (member == swim->self || swim_may(swim, peer, member->word.device, false));
}

static bool swim_room(const struct msy_swim_run *run, const struct msy_swim_send *send)
{
    return send->words_count < MSY_WORDS_MAX && run->effects->words_count < MSY_SWIM_WORDS_MAX;
}

static void swim_put(struct msy_swim_run *run, struct msy_swim_send *send,
                     const struct msy_word *word, uint64_t born_ms)
{
    struct msy_word *put = &run->effects->words[run->effects->words_count++];
    send->words_count += 1;
    *put = *word;
    put->age_s = (uint32_t)((run->swim->long_ms - born_ms) / 1000);
}

static void swim_tell_news(struct msy_swim_run *run, struct msy_swim_peer *peer,
                           struct msy_swim_send *send)
{
    const struct msy_swim_member *member = run->swim->newest;
    if (member == NULL || member->change <= peer->told) {
        return;
    }
    while (member->older != NULL && member->older->change > peer->told) {
        member = member->older;
    }
    for (; member != NULL && swim_room(run, send); member = member->newer) {
        peer->told = member->change;
        bool knows = (member->told_by & msy_swim_bit(peer)) != 0 ||
                     (member == peer->member && member->word.state == MSY_WORD_ALIVE &&
                      peer->said >= member->word.incarnation);
        if (!knows && swim_tells(run->swim, peer, member)) {
            swim_put(run, send, &member->word, member->born_ms);
        }
    }
}

/* All of the bins in which the peer knows something else. */
static void swim_tell_fill(struct msy_swim_run *run, struct msy_swim_peer *peer,
                           struct msy_swim_send *send)
{
    const struct msy_swim *swim = run->swim;
    uint32_t at = peer->fill != 0 ? msy_swim_lower(swim, peer->fill_from) : 0;
    for (; peer->fill != 0 && at < swim->members_count; at++) {
        const struct msy_swim_member *member = swim->members[at];
        if (!swim_room(run, send)) {
            memcpy(peer->fill_from, member->word.device, sizeof peer->fill_from);
            return;
        }
        if ((peer->fill >> msy_swim_bin(member->word.device) & 1) != 0 &&
            swim_tells(swim, peer, member)) {
            swim_put(run, send, &member->word, member->born_ms);
        }
    }
    peer->fill = 0;
}

/* Of all that the peer may hear: count sums. */
static void swim_tally(const struct msy_swim *swim, const struct msy_swim_peer *peer,
                       uint32_t count, struct msy_tally *tally)
{
    memset(tally, 0, sizeof *tally);
    tally->count = count;
    for (uint32_t i = 0; i < swim->members_count; i++) {
        const struct msy_swim_member *member = swim->members[i];
        if (swim_tells(swim, peer, member)) {
            tally->bins[msy_swim_bin(member->word.device) % count] ^= member->sum;
        }
    }
}

static bool swim_owes(const struct msy_swim *swim, const struct msy_swim_peer *peer)
{
    return peer->live && !peer->mute &&
           (peer->warned || peer->tallies != 0 || peer->fill != 0 || peer->told < swim->change ||
            peer->told_s != swim->patience_s);
}

/* News wait a moment: a node that hears them from a peer meanwhile need not tell that peer. */
static void swim_owe(struct msy_swim *swim, struct msy_swim_peer *peer)
{
    bool wait = peer->tallies == 0 && !peer->warned;
    uint64_t at_ms = swim->now_ms + (wait ? msy_prng_below(&swim->prng, MSY_SWIM_TELL_MS / 2) : 0);
    peer->owed = true;
    peer->tell_at_ms = at_ms > peer->tell_at_ms ? at_ms : peer->tell_at_ms;
}

static void swim_tell_words(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    const struct msy_swim *swim = run->swim;
    struct msy_swim_send *send = msy_swim_send(run, peer, MSY_SWIM_SEND_WORDS);
    if (send == NULL) {
        return;
    }
    send->words_first = run->effects->words_count;
    send->patience_s = swim->patience_s;
    if (peer->warned) {
        swim_put(run, send, &peer->warning, swim->long_ms);
        peer->warned = false;
    }
    swim_tell_news(run, peer, send);
    swim_tell_fill(run, peer, send);
    if (send->words_count == 0 && peer->told_s == swim->patience_s) {
        run->effects->sends_count -= 1; /* It was news to others only. */
    } else {
        bool costs = peer->beat_ms > swim->beat_ms; /* Then words wait for each other. */
        peer->tell_at_ms = swim->now_ms + (costs ? peer->beat_ms : MSY_SWIM_TELL_MS);
    }
    peer->told_s = swim->patience_s;
}

static void swim_tell_tally(struct msy_swim_run *run, struct msy_swim_peer *peer)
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

static void swim_tell(struct msy_swim_run *run, struct msy_swim_peer *peer)
{
    struct msy_swim *swim = run->swim;
    const struct msy_swim_effects *effects = run->effects;
    bool leaving = swim->self->word.state == MSY_WORD_LEFT;
    if (!swim_owes(swim, peer)) {
        return;
    }
    if (!peer->owed) {
        swim_owe(swim, peer);
    }
    if ((leaving || swim->now_ms >= peer->tell_at_ms) &&
        effects->sends_count + 2 <= MSY_SWIM_SENDS_MAX &&
        effects->words_count + 3 <= MSY_SWIM_WORDS_MAX) {
        peer->owed = false;
        swim_tell_words(run, peer);
        swim_tell_tally(run, peer);
    }
}

/* --- hearing --------------------------------------------------------------------------------- */

/* Something is said of ourselves. What is not so we refute, by a new incarnation; what we said in
 * an earlier run is not remembered here, and overruled in the same way. */
static void swim_on_self(struct msy_swim *swim, const struct msy_word *word)
{
    const struct msy_swim_member *self = swim->self;
    uint64_t age_ms = swim->long_ms - self->born_ms;
    bool ours = word->incarnation == self->word.incarnation && word->state == MSY_WORD_ALIVE &&
                (uint64_t)word->age_s * 1000 <= age_ms + SWIM_AGE_ERROR_MS;
    if (self->word.state == MSY_WORD_LEFT || word->incarnation < self->word.incarnation || ours ||
        word->incarnation - self->word.incarnation > MSY_SWIM_JUMP_MAX) {
        return;
    }
    if (word->state == MSY_WORD_SUSPECT && swim->refutes == 0) {
        msy_swim_ail(swim);
    }
    swim->refutes = word->incarnation > swim->refutes ? word->incarnation : swim->refutes;
}

static void swim_take(struct msy_swim_run *run, struct msy_swim_member *member,
                      const struct msy_word *word, const struct msy_swim_peer *from)
{
    struct msy_swim *swim = run->swim;
    uint64_t age_ms = (uint64_t)word->age_s * 1000;
    bool same = word->incarnation == member->word.incarnation;
    bool begins = !same || word->state != member->word.state;
    member->word = *word;
    member->word.age_s = 0;
    /* Of one incarnation the oldest birth that was heard of counts. */
    uint64_t born_ms = swim->long_ms - age_ms;
    member->born_ms = same && member->born_ms < born_ms ? member->born_ms : born_ms;
    member->since_ms = begins ? swim->now_ms : member->since_ms;
    member->silent_s = 0;
    member->asked_count = 0;
    msy_swim_changed(swim, member, from);
    swim->members_at_ms = swim->now_ms; /* Its time starts again. */
    msy_swim_watch_told(run, member, age_ms);
    msy_swim_show(run, member);
}

/* Is the word news of a device that we know? */
static bool swim_is_news(struct msy_swim_member *member, const struct msy_word *word)
{
    const struct msy_word *own = &member->word;
    if (own->incarnation != 0 && word->incarnation > own->incarnation + MSY_SWIM_JUMP_MAX) {
        return false;
    }
    return word->incarnation > own->incarnation ||
           (word->incarnation == own->incarnation && word->state > own->state);
}

/* The peer knows what we know; and if others accuse too, that shortens the time of the accused. */
static void swim_agree(struct msy_swim *swim, struct msy_swim_member *member,
                       const struct msy_word *word, const struct msy_swim_peer *from)
{
    bool more = false;
    if (word->incarnation != member->word.incarnation || word->state != member->word.state) {
        return;
    }
    for (uint32_t i = 0; i < word->accusers_count && word->state == MSY_WORD_SUSPECT; i++) {
        more = msy_swim_name(member, word->accusers[i]) || more;
    }
    if (more) {
        msy_swim_changed(swim, member, from);
    } else if (word->accusers_count >= member->word.accusers_count) {
        member->told_by |= msy_swim_bit(from);
    }
}

static void swim_on_word(struct msy_swim_run *run, struct msy_swim_peer *from,
                         const struct msy_word *word)
{
    struct msy_swim *swim = run->swim;
    struct msy_swim_member *member = msy_swim_get(swim, word->device);
    if (member == swim->self) {
        swim_on_self(swim, word);
        return;
    }
    if ((uint64_t)word->age_s * 1000 >= MSY_SWIM_LEASE_MS ||
        !swim_may(swim, from, word->device, true)) {
        return;
    }
    if (member == NULL) {
        member = (uint64_t)word->age_s * 1000 < MSY_SWIM_TEACH_MS ? msy_swim_add(swim, word->device)
                                                                  : NULL;
    }
    if (member == NULL) {
        return;
    }
    if (member->peer == from && word->incarnation > from->said) {
        from->said = word->incarnation;
    }
    if (member->peer == from && word->state != MSY_WORD_ALIVE && word->state != MSY_WORD_LEFT) {
        return; /* It speaks. */
    }
    if (!swim_is_news(member, word)) {
        swim_agree(swim, member, word, from);
        return;
    }
    if (word->state != MSY_WORD_ALIVE && member->peer != from &&
        msy_swim_hears(swim, member->peer)) {
        /* We hear it: only the device itself is told, and can refute. */
        member->peer->warned = true;
        member->peer->warning = *word;
        return;
    }
    swim_take(run, member, word, from);
}

static void swim_on_words(struct msy_swim_run *run, struct msy_swim_peer *from,
                          const struct msy_words *words)
{
    struct msy_words rest = *words;
    struct msy_word word;
    from->member->patience_ms = words->patience_s < MSY_SWIM_PATIENCE_S_MAX
                                    ? (uint64_t)words->patience_s * 1000
                                    : (uint64_t)MSY_SWIM_PATIENCE_S_MAX * 1000;
    while (msy_words_next(&rest, &word)) {
        swim_on_word(run, from, &word);
    }
}

static void swim_on_sight(struct msy_swim_run *run, struct msy_swim_peer *from,
                          const struct msy_sight *sight)
{
    struct msy_swim_member *member = msy_swim_by_prefix(run->swim, sight->device);
    struct msy_swim_peer *peer = member != NULL ? member->peer : NULL;
    if (peer != NULL && peer != from && swim_may(run->swim, from, member->word.device, false)) {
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
        from->tallies = MSY_TALLY_BINS; /* To find out where. */
        from->replies = false;
        return;
    }
    from->fill |= differ;
    memset(from->fill_from, 0, sizeof from->fill_from);
    if (!theirs->reply &&
        (from->tallied_ms == 0 || swim->now_ms - from->tallied_ms >= MSY_SWIM_LOOK_MS)) {
        from->tallies = MSY_TALLY_BINS; /* Else it has ours. */
        from->replies = true;
    }
}

/* --- time ------------------------------------------------------------------------------------ */

/* When something must be done for a member that is not watched. */
static uint64_t swim_member_at(const struct msy_swim *swim, const struct msy_swim_member *member)
{
    uint64_t age_ms = swim->long_ms - member->born_ms;
    uint64_t at_ms = swim->now_ms + (age_ms < MSY_SWIM_LEASE_MS ? MSY_SWIM_LEASE_MS - age_ms : 0);
    uint64_t verdict_ms = member->since_ms + swim->beat_ms * MSY_SWIM_HEARSAY_QUARTERS / 4;
    if (member == swim->self || member->peer != NULL) {
        return UINT64_MAX;
    }
    return member->word.state == MSY_WORD_SUSPECT && verdict_ms < at_ms ? verdict_ms : at_ms;
}

static void swim_members_due(struct msy_swim_run *run)
{
    struct msy_swim *swim = run->swim;
    uint64_t next_ms = UINT64_MAX;
    if (swim->now_ms < swim->members_at_ms && !swim->unshown) {
        return;
    }
    swim->unshown = false;
    for (uint32_t i = swim->members_count; i-- > 0;) {
        struct msy_swim_member *member = swim->members[i];
        if (swim_member_at(swim, member) <= swim->now_ms) {
            if (swim->long_ms - member->born_ms >= MSY_SWIM_LEASE_MS) {
                msy_swim_forget(swim, i);
                continue;
            }
            member->word.state = MSY_WORD_DEAD; /* Its accuser never came to a verdict. */
            member->since_ms = swim->now_ms;
            msy_swim_changed(swim, member, NULL);
        }
        msy_swim_show(run, member);
        uint64_t at_ms = swim_member_at(swim, member);
        next_ms = at_ms < next_ms ? at_ms : next_ms;
    }
    swim->members_at_ms = next_ms;
}

/* A new incarnation of ours, after one that was doubted, or that grows old. */
static void swim_renew(struct msy_swim *swim)
{
    struct msy_swim_member *self = swim->self;
    bool doubted = swim->refutes != 0 && swim->now_ms >= swim->refuted_ms + MSY_SWIM_REFUTE_MS;
    if (self->word.state == MSY_WORD_LEFT || (!doubted && swim->long_ms < swim->renew_at_ms)) {
        return;
    }
    uint64_t last = doubted ? swim->refutes : self->word.incarnation;
    swim->refuted_ms = doubted ? swim->now_ms : swim->refuted_ms;
    swim->refutes = doubted ? 0 : swim->refutes;
    self->word.incarnation = last < MSY_SEQ_MAX ? last + 1 : last;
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
    if (swim->self->word.state == MSY_WORD_LEFT) {
        return UINT64_MAX;
    }
    next_ms = renew_ms < next_ms ? renew_ms : next_ms;
    next_ms = swim->refutes != 0 && refute_ms < next_ms ? refute_ms : next_ms;
    next_ms = swim->unshown ? swim->now_ms : next_ms;
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        const struct msy_swim_peer *peer = swim->peers[i];
        uint64_t at_ms = msy_swim_watch_at(swim, peer);
        uint64_t tell_ms = swim_owes(swim, peer) ? peer->tell_at_ms : UINT64_MAX;
        next_ms = at_ms < next_ms ? at_ms : next_ms;
        next_ms = tell_ms < next_ms ? tell_ms : next_ms;
    }
    if (swim->peers_count > 0 && next_ms > swim->now_ms + swim->beat_ms / 2) {
        next_ms = swim->now_ms + swim->beat_ms / 2; /* To notice how late we are. */
    }
    return next_ms > swim->now_ms ? next_ms : swim->now_ms;
}

/* --- events ---------------------------------------------------------------------------------- */

static void swim_look(struct msy_swim *swim)
{
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        swim->peers[i]->tallies = 1;
        swim->peers[i]->replies = false;
    }
}

static void swim_leave(struct msy_swim *swim)
{
    swim->self->word.state = MSY_WORD_LEFT;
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
    case MSY_SWIM_LOOK: swim_look(swim); return MESHSYNC_OK;
    case MSY_SWIM_LEAVE: swim_leave(swim); return MESHSYNC_OK;
    case MSY_SWIM_HEARD:
    case MSY_SWIM_WORDS:
    case MSY_SWIM_SIGHT:
    case MSY_SWIM_TALLY: break;
    }
    if (!live) {
        return MESHSYNC_OK; /* Ignore messages from devices without a session. */
    }
    if (event->type == MSY_SWIM_HEARD) {
        peer->beat_ms = event->beat_ms > swim->beat_ms ? event->beat_ms : swim->beat_ms;
        msy_swim_heard(run, peer, event->heard_ms);
    } else if (event->type == MSY_SWIM_WORDS) {
        swim_on_words(run, peer, event->words);
    } else if (event->type == MSY_SWIM_SIGHT) {
        swim_on_sight(run, peer, event->sight);
    } else {
        swim_on_tally(swim, peer, event->tally);
    }
    return MESHSYNC_OK;
}

/* Time that goes back stands still. A wall clock that went on much further than the other shows
 * that the machine slept. */
static void swim_clock(struct msy_swim *swim, const struct msy_swim_event *event)
{
    uint64_t now_ms = event->now_ms > swim->now_ms ? event->now_ms : swim->now_ms;
    uint64_t passed_ms = now_ms - swim->now_ms;
    uint64_t wall_ms = event->unix_ms > swim->unix_ms ? event->unix_ms - swim->unix_ms : 0;
    bool slept = swim->unix_ms != 0 && wall_ms > passed_ms + SWIM_SLEPT_MS_MIN;
    swim->long_ms += slept ? wall_ms : passed_ms;
    if (slept) {
        swim_look(swim); /* Or the clock was set: then others know what we forget now. */
        swim->members_at_ms = now_ms;
    }
    if (swim->self->shown_unix_ms == 0) {
        swim->self->shown_unix_ms = event->unix_ms; /* It was not known at the start. */
    }
    swim->now_ms = now_ms;
    swim->unix_ms = event->unix_ms;
    msy_swim_judge_self(swim);
}

meshsync_status msy_swim_step(struct msy_swim *swim, const struct msy_swim_event *event,
                              struct msy_swim_effects *effects, uint64_t *timer_at_ms)
{
    struct msy_swim_run run = {.swim = swim, .effects = effects};
    effects->sends_count = 0;
    effects->words_count = 0;
    effects->turns_count = 0;
    swim_clock(swim, event);
    meshsync_status status = swim_event(&run, event);
    swim_members_due(&run);
    swim_renew(swim);
    uint32_t first = swim->peers_count > 0
                         ? (uint32_t)msy_prng_below(&swim->prng, swim->peers_count)
                         : 0; /* When not all find room, it is not always the same. */
    for (uint32_t i = 0; i < swim->peers_count; i++) {
        swim_tell(&run, swim->peers[(first + i) % swim->peers_count]);
    }
    swim->timer_ms = swim_timer(swim);
    *timer_at_ms = swim->timer_ms;
    return status;
}

void msy_swim_gone(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES], bool lost)
{
    const struct msy_swim_member *member = msy_swim_get(swim, device);
    if (member != NULL && member->peer != NULL && member->peer->live) {
        member->peer->live = false;
        member->peer->parted = !lost;
    }
}

/* --- begin and end --------------------------------------------------------------------------- */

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
    swim->long_ms = 2 * (uint64_t)MSY_SWIM_LEASE_MS; /* So that no birth lies before zero. */
    msy_prng_init(&swim->prng, options->seed);
    swim->self = msy_swim_add(swim, options->self);
    if (swim->self == NULL) {
        msy_swim_fini(swim);
        return MESHSYNC_E_NO_MEMORY;
    }
    swim->renew_at_ms = swim->long_ms;
    swim_renew(swim);
    swim->self->shown = MSY_WORD_ALIVE;
    swim->self->shown_unix_ms = unix_ms;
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
    msy_free(swim->alloc, swim->peers, swim->peers_cap * sizeof *swim->peers);
    memset(swim, 0, sizeof *swim);
}
