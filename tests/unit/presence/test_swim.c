/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests each rule of the failure detector. Whatever peers send, it must stay within its bounds,
 * send only to connected peers, and trust its own observations over their reports.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/buf.h"
#include "presence/swim_failure_detector.h"
#include "presence/swim_membership.h"
#include "presence/swim_table.h"

enum {
    BEAT_MS = 2000,
    TRUST_MS = 3000,
    ASK_MS = 5000,
    ACCUSE_MS = 7000,
    STEP_MS = 50,
    UNIX_MS = 1700000000
};
enum { US = 1, ANN = 2, BOB = 3, CAT = 4, DAN = 5, EVE = 6 };

static struct msy_alloc alloc;
static struct msy_swim swim;
static struct msy_swim_effects effects;
static uint64_t now_ms, timer_ms;
static uint64_t heard[16]; /* By a person's number: 0: silent. */
/* Everything that was sent since it was last cleared. */
static struct msy_swim_update said[4096];
static uint32_t said_to[4096];
static uint32_t said_count, asks, tallies;
static enum msy_swim_state turned[16];

static void device_of(uint32_t who, uint8_t device[MSY_DEVICE_BYTES])
{
    memset(device, 0, MSY_DEVICE_BYTES);
    device[0] = (uint8_t)(who * 8);
    msy_put_be32(device + 4, who);
}

static void prefix_of(uint32_t who, struct msy_sight *sight)
{
    uint8_t device[MSY_DEVICE_BYTES];
    device_of(who, device);
    memcpy(sight->device, device, sizeof sight->device);
}

static uint32_t who_is(const uint8_t device[MSY_DEVICE_BYTES])
{
    return msy_get_be32(device + 4);
}

static void keep_effects(void)
{
    assert_true(effects.sends_count <= MSY_SWIM_SENDS_MAX);
    assert_true(effects.updates_count <= MSY_SWIM_UPDATES_MAX);
    assert_true(effects.transitions_count <= MSY_SWIM_TRANSITIONS_MAX);
    for (uint32_t i = 0; i < effects.sends_count; i++) {
        const struct msy_swim_send *send = &effects.sends[i];
        const struct msy_swim_member *to = msy_swim_get(&swim, send->device);
        assert_true(to != NULL && to->peer != NULL && to->peer->live);
        asks += send->type == MSY_SWIM_SEND_SIGHT ? 1 : 0;
        tallies += send->type == MSY_SWIM_SEND_TALLY ? 1 : 0;
        assert_true(send->updates_count <= MSY_MESSAGE_UPDATES_MAX);
        assert_true(send->updates_first + send->updates_count <= effects.updates_count);
        for (uint32_t k = 0; k < send->updates_count && said_count < 4096; k++) {
            said[said_count] = effects.updates[send->updates_first + k];
            said_to[said_count++] = who_is(send->device);
        }
    }
    for (uint32_t i = 0; i < effects.transitions_count; i++) {
        uint32_t who = who_is(effects.transitions[i].device);
        turned[who < 16 ? who : 0] = effects.transitions[i].state;
    }
}

static meshsync_status give(struct msy_swim_event *event)
{
    event->now_ms = now_ms;
    event->unix_ms = UNIX_MS + now_ms;
    meshsync_status status = msy_swim_step(&swim, event, &effects, &timer_ms);
    keep_effects();
    return status;
}

static meshsync_status give_device(enum msy_swim_event_type type, uint32_t who, bool mute)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_event event = {
        .type = type, .device = device, .heard_ms = now_ms, .legacy = mute};
    device_of(who, device);
    return give(&event);
}

static void meet(uint32_t who)
{
    assert_int_equal(give_device(MSY_SWIM_MET, who, false), MESHSYNC_OK);
    heard[who] = 1;
}

/* Time goes on; who is heard gives a sign in every beat. */
static void pass(uint64_t ms)
{
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    for (uint64_t until_ms = now_ms + ms; now_ms < until_ms;) {
        now_ms += STEP_MS;
        for (uint32_t who = 0; who < 16; who++) {
            if (heard[who] != 0 && now_ms % BEAT_MS == 0) {
                (void)give_device(MSY_SWIM_HEARD, who, false);
            }
        }
        if (now_ms >= timer_ms) {
            (void)give(&tick);
        }
    }
}

static void start(void)
{
    uint8_t device[MSY_DEVICE_BYTES];
    const struct msy_swim_options options = {
        .alloc = &alloc, .self = device, .seed = 1, .beat_ms = BEAT_MS};
    device_of(US, device);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    now_ms = 10000;
    timer_ms = UINT64_MAX;
    memset(heard, 0, sizeof heard);
    memset(turned, 0, sizeof turned);
    said_count = asks = tallies = 0;
    assert_int_equal(msy_swim_init(&swim, &options, now_ms, UNIX_MS + now_ms), MESHSYNC_OK);
}

static void end(void)
{
    msy_swim_fini(&swim);
    assert_int_equal(alloc.bytes_used, 0);
}

/* from says a word about who; by way of the wire. */
static void tell_all(uint32_t from, const struct msy_swim_update *words, uint32_t count,
                     uint32_t patience_s)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_buf out;
    struct msy_swim_updates read;
    struct msy_swim_event event = {.type = MSY_SWIM_UPDATES, .device = device, .updates = &read};
    device_of(from, device);
    struct msy_alloc own;
    msy_alloc_init(&own, NULL, NULL, 0);
    msy_buf_init(&out, &own, 1 << 16);
    assert_int_equal(msy_message_put_members(&out, patience_s, words, count), MESHSYNC_OK);
    meshsync_bytes content = {out.data + MSY_MESSAGE_HEAD_BYTES, out.len - MSY_MESSAGE_HEAD_BYTES};
    assert_true(msy_message_get_members(content, &read));
    assert_int_equal(give(&event), MESHSYNC_OK);
    msy_buf_fini(&out);
}

static void tell(uint32_t from, uint32_t who, uint64_t incarnation, enum msy_swim_state state,
                 uint32_t age_s)
{
    struct msy_swim_update word = {
        .incarnation = incarnation, .state = (uint8_t)state, .age_s = age_s};
    device_of(who, word.device);
    tell_all(from, &word, 1, 0);
}

static const struct msy_swim_member *member(uint32_t who)
{
    uint8_t device[MSY_DEVICE_BYTES];
    device_of(who, device);
    return msy_swim_get(&swim, device);
}

static enum msy_swim_state shown(uint32_t who)
{
    return member(who) != NULL ? member(who)->reported : (enum msy_swim_state)0;
}

/* The last that we said to `to` about who, since said_count was 0; state 0: nothing. */
static const struct msy_swim_update *last_said(uint32_t to, uint32_t who)
{
    static const struct msy_swim_update nothing;
    for (uint32_t i = said_count; i-- > 0;) {
        if (said_to[i] == to && who_is(said[i].device) == who) {
            return &said[i];
        }
    }
    return &nothing;
}

/* who sends a tally of somebody who knows nobody. */
static void differs(uint32_t who, uint32_t sums)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_tally tally = {.reply = sums > 1, .count = sums};
    struct msy_swim_event event = {.type = MSY_SWIM_TALLY, .device = device, .tally = &tally};
    device_of(who, device);
    assert_int_equal(give(&event), MESHSYNC_OK);
    pass(1000);
}

/* --- the rules ------------------------------------------------------------------------------- */

static void test_who_comes_hears_of_us_and_of_itself(void **state)
{
    (void)state;
    start();
    meet(ANN);
    assert_int_equal(turned[ANN], MSY_SWIM_ALIVE);
    assert_int_equal(tallies, 1);
    assert_int_equal(said_count, 0); /* Perhaps it knows all already. */
    differs(ANN, 1);
    differs(ANN, MSY_TALLY_BINS);
    assert_int_equal(tallies, 2);
    assert_int_equal(last_said(ANN, US)->incarnation, 1);
    assert_int_equal(last_said(ANN, ANN)->state, 0); /* We know nothing of it yet. */
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    tell(ANN, BOB, 2, MSY_SWIM_ALIVE, 100);
    assert_int_equal(shown(BOB), MSY_SWIM_ALIVE);
    meet(CAT);
    pass(1000);
    assert_int_equal(last_said(CAT, ANN)->state, 0); /* Older news are found by tallies. */
    assert_int_equal(tallies, 3);
    /* It begins anew, and has forgotten its incarnation. */
    said_count = 0;
    meet(ANN);
    differs(ANN, MSY_TALLY_BINS);
    assert_int_equal(last_said(ANN, ANN)->incarnation, 4);
    end();
}

static void test_news_go_once_to_each(void **state)
{
    (void)state;
    start();
    meet(ANN);
    meet(BOB);
    meet(CAT);
    pass(1000);
    said_count = 0;
    tell(ANN, DAN, 3, MSY_SWIM_ALIVE, 7);
    tell(BOB, DAN, 3, MSY_SWIM_ALIVE, 7); /* It knows: it need not hear it from us. */
    pass(1000);
    assert_int_equal(said_count, 1);
    assert_int_equal(said_to[0], CAT);
    assert_int_equal(said[0].age_s, 7);
    said_count = 0;
    pass(600000);
    assert_int_equal(said_count, 0);
    end();
}

static void test_a_silent_peer_is_asked_accused_and_dead(void **state)
{
    (void)state;
    start();
    meet(ANN);
    meet(BOB);
    meet(CAT);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    pass(2000);
    heard[ANN] = 0;
    uint64_t last_ms = member(ANN)->peer->heard_ms;
    said_count = asks = 0;
    pass(last_ms + ASK_MS - now_ms);
    pass(STEP_MS);
    assert_int_equal(asks, 1); /* BOB or CAT; */
    pass(500);
    assert_int_equal(asks, 3); /* then both. */
    pass(last_ms + ACCUSE_MS - now_ms - STEP_MS);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    assert_int_equal(said_count, 0);
    pass(4 * STEP_MS);
    assert_int_equal(shown(ANN), MSY_SWIM_SUSPECT);
    assert_int_equal(last_said(BOB, ANN)->state, MSY_SWIM_SUSPECT);
    assert_int_equal(last_said(BOB, ANN)->accusers_count, 1);
    assert_int_equal(last_said(ANN, ANN)->state, MSY_SWIM_SUSPECT); /* So that it can refute. */
    pass(last_ms + ACCUSE_MS + 2500 - now_ms);
    pass(4 * STEP_MS);
    assert_int_equal(turned[ANN], MSY_SWIM_DEAD);
    assert_int_equal(last_said(CAT, ANN)->state, MSY_SWIM_DEAD);
    /* It was not: it speaks, and refutes. */
    heard[ANN] = 1;
    pass(2000);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    tell(ANN, ANN, 5, MSY_SWIM_ALIVE, 0);
    pass(1000);
    assert_int_equal(last_said(BOB, ANN)->incarnation, 5);
    assert_int_equal(last_said(BOB, ANN)->state, MSY_SWIM_ALIVE);
    end();
}

static void test_agreement_shortens_the_time_to_refute(void **state)
{
    (void)state;
    uint64_t took_ms[2];
    for (uint32_t agree = 0; agree < 2; agree++) {
        start();
        meet(ANN);
        meet(BOB);
        meet(CAT);
        tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
        heard[ANN] = 0;
        while (shown(ANN) == MSY_SWIM_ALIVE) {
            pass(STEP_MS);
        }
        struct msy_swim_update word = {
            .incarnation = 4, .state = MSY_SWIM_SUSPECT, .accusers_count = 2};
        device_of(ANN, word.device);
        word.accusers[1][0] = 1;
        if (agree == 1) {
            tell_all(BOB, &word, 1, 0);
        }
        uint64_t since_ms = now_ms;
        while (shown(ANN) == MSY_SWIM_SUSPECT) {
            pass(STEP_MS);
        }
        took_ms[agree] = now_ms - since_ms;
        end();
    }
    assert_in_range(took_ms[0], 2400, 2600);
    assert_in_range(took_ms[1], 1400, 1600);
}

static void test_others_may_hear_who_is_silent_to_us(void **state)
{
    (void)state;
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_sight sight = {.kind = MSY_SIGHT_HEARD, .ms = 500};
    struct msy_swim_event event = {.type = MSY_SWIM_SIGHT, .device = device, .sight = &sight};
    start();
    meet(ANN);
    meet(BOB);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    heard[ANN] = 0;
    prefix_of(ANN, &sight);
    device_of(BOB, device);
    for (uint32_t i = 0; i < 30; i++) {
        pass(1000);
        assert_int_equal(give(&event), MESHSYNC_OK);
        assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    }
    /* Asked ourselves, we say what we hear, and else nothing. */
    asks = 0;
    sight.kind = MSY_SIGHT_ASK;
    assert_int_equal(give(&event), MESHSYNC_OK);
    assert_int_equal(asks, 0);
    meet(CAT);
    prefix_of(CAT, &sight);
    assert_int_equal(give(&event), MESHSYNC_OK);
    assert_int_equal(asks, 1);
    /* A session that ended without a word, with somebody whom others hear, is no matter of ours. */
    sight.kind = MSY_SIGHT_HEARD;
    device_of(ANN, device);
    msy_swim_gone(&swim, device, true);
    prefix_of(ANN, &sight);
    device_of(BOB, device);
    pass(1000);
    assert_int_equal(give(&event), MESHSYNC_OK);
    pass(30000);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    assert_null(member(ANN)->peer);
    end();
}

static void test_hearsay_does_not_kill_whom_we_hear(void **state)
{
    (void)state;
    start();
    meet(ANN);
    meet(BOB);
    meet(CAT);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    pass(1000);
    said_count = 0;
    for (enum msy_swim_state lie = MSY_SWIM_SUSPECT; lie <= MSY_SWIM_LEFT; lie++) {
        tell(BOB, ANN, 4, lie, 0);
        pass(1000);
        assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
        assert_int_equal(last_said(ANN, ANN)->state, lie); /* It alone hears of it. */
        assert_int_equal(last_said(CAT, ANN)->state, 0);
    }
    /* Its own farewell is believed. */
    tell(ANN, ANN, 4, MSY_SWIM_LEFT, 0);
    assert_int_equal(shown(ANN), MSY_SWIM_LEFT);
    pass(1000);
    assert_int_equal(last_said(CAT, ANN)->state, MSY_SWIM_LEFT);
    end();
}

static void test_we_refute_what_is_said_of_us(void **state)
{
    (void)state;
    start();
    meet(ANN);
    meet(BOB);
    pass(1000);
    said_count = 0;
    tell(ANN, US, 1, MSY_SWIM_SUSPECT, 0);
    pass(200);
    assert_int_equal(last_said(ANN, US)->incarnation, 2);
    assert_int_equal(last_said(BOB, US)->state, MSY_SWIM_ALIVE);
    /* What an earlier run of ours said is overruled too. */
    pass(1000);
    tell(BOB, US, 77, MSY_SWIM_ALIVE, 5000);
    pass(200);
    assert_int_equal(last_said(ANN, US)->incarnation, 78);
    /* A liar makes us speak twice in a second, and cannot use up the numbers. */
    said_count = 0;
    for (uint32_t i = 0; i < 1000; i++) {
        tell(BOB, US, member(US)->update.incarnation, MSY_SWIM_DEAD, 0);
        pass(STEP_MS);
    }
    assert_true(said_count <= 2 * (1000 * STEP_MS / MSY_SWIM_REFUTE_MS + 1));
    pass(1000);
    uint64_t before = member(US)->update.incarnation;
    tell(BOB, US, MSY_SEQ_MAX, MSY_SWIM_DEAD, 0);
    pass(1000);
    assert_int_equal(member(US)->update.incarnation, before);
    end();
}

static void test_the_dead_are_not_brought_back(void **state)
{
    (void)state;
    start();
    meet(ANN);
    tell(ANN, DAN, 4, MSY_SWIM_ALIVE, 0);
    tell(ANN, DAN, 4, MSY_SWIM_DEAD, 0);
    tell(ANN, DAN, 4, MSY_SWIM_ALIVE, 0);
    tell(ANN, DAN, 3, MSY_SWIM_ALIVE, 0);
    tell(ANN, DAN, 4 + MSY_SWIM_JUMP_MAX + 1, MSY_SWIM_ALIVE, 0);
    assert_int_equal(shown(DAN), MSY_SWIM_DEAD);
    /* It is forgotten when its incarnation ends, and what was known of that comes too late. */
    uint64_t hour_ms = 3600000;
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    for (uint32_t hour = 1; hour <= 48; hour++) {
        assert_non_null(member(DAN));
        now_ms += hour_ms;
        (void)give(&tick);
        (void)give_device(MSY_SWIM_HEARD, ANN, false);
    }
    assert_null(member(DAN));
    tell(ANN, DAN, 4, MSY_SWIM_ALIVE, 48 * 3600 - 60);
    assert_null(member(DAN));
    tell(ANN, DAN, 5, MSY_SWIM_ALIVE, 10); /* But it may return. */
    assert_int_equal(shown(DAN), MSY_SWIM_ALIVE);
    assert_true(member(US)->update.incarnation >= 3); /* We began anew meanwhile. */
    end();
}

static void test_a_slept_machine_forgets_in_time(void **state)
{
    (void)state;
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    start();
    meet(ANN);
    tell(ANN, DAN, 4, MSY_SWIM_DEAD, 0);
    tick.now_ms = now_ms + 1000;
    tick.unix_ms = UNIX_MS + now_ms + UINT64_C(49) * 3600000; /* The other clock stood still. */
    assert_int_equal(msy_swim_step(&swim, &tick, &effects, &timer_ms), MESHSYNC_OK);
    assert_null(member(DAN));
    end();
}

static void test_who_is_alone_tells_nobody_what_it_thinks(void **state)
{
    (void)state;
    start();
    meet(ANN);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    heard[ANN] = 0;
    pass(9000);
    assert_int_equal(shown(ANN), MSY_SWIM_DEAD);
    assert_int_equal(member(ANN)->update.state, MSY_SWIM_ALIVE);
    /* With company it is found out again: for ANN may be there, and we were not. */
    said_count = asks = 0;
    meet(BOB);
    pass(1500);
    assert_true(asks > 0);
    assert_int_equal(last_said(BOB, ANN)->state, 0);
    pass(6000);
    assert_int_equal(last_said(BOB, ANN)->state, MSY_SWIM_DEAD);
    end();
}

static void test_a_peer_that_fails_right_after_its_update_is_detected(void **state)
{
    (void)state;
    start();
    meet(ANN);
    pass(STEP_MS);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    heard[ANN] = 0;
    msy_swim_gone(&swim, member(ANN)->update.device, true);
    pass(10000);
    assert_int_equal(shown(ANN), MSY_SWIM_DEAD);
    end();
}

static void test_who_was_late_blames_nobody(void **state)
{
    (void)state;
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    start();
    meet(ANN);
    meet(BOB);
    pass(2000);
    now_ms += 60000; /* What came meanwhile waits behind this tick. */
    (void)give(&tick);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    assert_true(swim.health > 0);
    assert_int_equal(swim.grace_s, MSY_SWIM_GRACE_S_MAX);
    (void)give_device(MSY_SWIM_HEARD, ANN, false);
    pass(30000);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    assert_int_equal(swim.health, 0);
    pass(MSY_SWIM_GRACE_KEPT_MS);
    assert_int_equal(swim.grace_s, 0);
    /* And who asks for patience gets it, up to a bound. */
    tell_all(ANN, NULL, 0, UINT32_MAX);
    heard[ANN] = 0;
    pass((MSY_SWIM_GRACE_S_MAX - 1) * 1000 + ACCUSE_MS - BEAT_MS);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    pass(BEAT_MS + 5000);
    assert_int_equal(shown(ANN), MSY_SWIM_DEAD);
    end();
}

static void test_who_pays_for_its_link_is_given_time(void **state)
{
    (void)state;
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_event rare = {.type = MSY_SWIM_HEARD, .device = device, .beat_ms = 60000};
    start();
    meet(ANN);
    meet(BOB);
    tell(ANN, ANN, 4, MSY_SWIM_ALIVE, 0);
    heard[ANN] = 0;
    device_of(ANN, device);
    rare.heard_ms = now_ms;
    assert_int_equal(give(&rare), MESHSYNC_OK);
    pass(200000);
    assert_int_equal(shown(ANN), MSY_SWIM_ALIVE);
    pass(90000);
    assert_int_equal(shown(ANN), MSY_SWIM_DEAD);
    end();
}

static void test_hearsay_comes_to_an_end(void **state)
{
    (void)state;
    start();
    meet(ANN);
    tell(ANN, DAN, 4, MSY_SWIM_SUSPECT, 0);
    assert_int_equal(shown(DAN), MSY_SWIM_SUSPECT);
    pass(29000);
    assert_int_equal(shown(DAN), MSY_SWIM_SUSPECT);
    pass(2000);
    assert_int_equal(shown(DAN), MSY_SWIM_DEAD);
    end();
}

static void test_tallies_find_what_differs(void **state)
{
    (void)state;
    start();
    meet(ANN);
    for (uint32_t who = 100; who < 400; who++) {
        tell(ANN, who, 1, MSY_SWIM_ALIVE, 0);
    }
    meet(BOB);
    pass(1000);
    said_count = 0;
    differs(BOB, MSY_TALLY_BINS);
    assert_int_equal(said_count, 300 + 1); /* And ourselves. */
    end();
}

static void test_who_leaves_tells_all(void **state)
{
    (void)state;
    struct msy_swim_event leave = {.type = MSY_SWIM_LEAVE};
    start();
    meet(ANN);
    meet(BOB);
    said_count = 0;
    assert_int_equal(give(&leave), MESHSYNC_OK);
    assert_int_equal(last_said(ANN, US)->state, MSY_SWIM_LEFT);
    assert_int_equal(last_said(BOB, US)->state, MSY_SWIM_LEFT);
    assert_true(timer_ms == UINT64_MAX);
    end();
}

static void test_an_old_peer_is_watched_and_not_told(void **state)
{
    (void)state;
    start();
    meet(BOB);
    pass(1000);
    said_count = 0;
    assert_int_equal(give_device(MSY_SWIM_MET, ANN, true), MESHSYNC_OK);
    pass(9500);
    assert_int_equal(shown(ANN), MSY_SWIM_DEAD);
    assert_int_equal(said_count, 0);
    end();
}

/* --- bounds ---------------------------------------------------------------------------------- */

static void test_hearsay_is_bounded(void **state)
{
    (void)state;
    start();
    meet(ANN);
    for (uint32_t who = 100; who < 100 + MSY_SWIM_MEMBERS_MAX; who++) {
        tell(ANN, who, 1, MSY_SWIM_ALIVE, 0);
    }
    assert_int_equal(swim.members_count, MSY_SWIM_MEMBERS_MAX);
    assert_int_equal(swim.refused_count, 2);
    end();
}

static void random_word(struct msy_prng *prng, struct msy_swim_update *word)
{
    memset(word, 0, sizeof *word);
    device_of(1 + (uint32_t)msy_prng_below(prng, 12), word->device);
    word->incarnation = 1 + msy_prng_below(prng, 5) * msy_prng_below(prng, 2000);
    word->state = (uint8_t)(1 + msy_prng_below(prng, 4));
    word->age_s = (uint32_t)msy_prng_below(prng, 200000);
    word->accusers_count = (uint8_t)msy_prng_below(prng, MSY_SWIM_ACCUSERS_MAX + 1);
    msy_prng_fill(prng, word->accusers, sizeof word->accusers);
}

/* Any event, in any order; 100,000 words among them. */
static void random_event(struct msy_prng *prng)
{
    uint8_t device[MSY_DEVICE_BYTES];
    struct msy_swim_update words[8];
    struct msy_tally tally = {.reply = msy_prng_below(prng, 2) == 0,
                              .count = msy_prng_below(prng, 2) == 0 ? 1 : MSY_TALLY_BINS};
    struct msy_sight sight = {.kind = msy_prng_below(prng, 2), .ms = msy_prng_below(prng, 20000)};
    uint32_t who = 2 + (uint32_t)msy_prng_below(prng, 10);
    struct msy_swim_event event = {.device = device, .tally = &tally, .sight = &sight};
    device_of(who, device);
    prefix_of(1 + (uint32_t)msy_prng_below(prng, 12), &sight);
    switch (msy_prng_below(prng, 8)) {
    case 0: (void)give_device(MSY_SWIM_MET, who, msy_prng_below(prng, 8) == 0); return;
    case 1: msy_swim_gone(&swim, device, msy_prng_below(prng, 2) == 0); return;
    case 2: event.type = MSY_SWIM_TALLY; break;
    case 3: event.type = MSY_SWIM_SIGHT; break;
    case 4:
        msy_swim_compare(&swim, event.device);
        event.type = MSY_SWIM_TICK;
        break;
    case 5: (void)give_device(MSY_SWIM_HEARD, who, false); return;
    default:
        for (uint32_t i = 0; i < 8; i++) {
            random_word(prng, &words[i]);
        }
        tell_all(who, words, 8, (uint32_t)msy_prng_below(prng, 100));
        return;
    }
    assert_int_equal(give(&event), MESHSYNC_OK);
}

static void test_random_words(void **state)
{
    (void)state;
    struct msy_prng prng;
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    msy_prng_init(&prng, 7);
    start();
    for (uint32_t i = 0; i < 50000; i++) {
        random_event(&prng);
        now_ms += msy_prng_below(&prng, 200);
        (void)give(&tick);
        said_count = 0;
        assert_true(swim.members_count <= 12 && swim.peers_count <= 10);
        assert_int_equal(member(US)->reported, MSY_SWIM_ALIVE);
        for (uint32_t k = 0; k < swim.peers_count; k++) {
            const struct msy_swim_peer *peer = swim.peers[k];
            bool heard_now = peer->live && now_ms - peer->heard_ms < TRUST_MS;
            assert_ptr_equal(peer->member->peer, peer);
            assert_true(!heard_now || peer->member->reported == MSY_SWIM_ALIVE ||
                        peer->member->update.state == MSY_SWIM_LEFT);
        }
    }
    end();
}

static void test_without_memory(void **state)
{
    (void)state;
    for (uint64_t fail_at = 1; fail_at < 12; fail_at++) {
        start();
        alloc.fail_at = fail_at;
        for (uint32_t who = ANN; who < 8; who++) {
            meshsync_status status = give_device(MSY_SWIM_MET, who, false);
            assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
            assert_int_equal(give_device(MSY_SWIM_MET, who, false), MESHSYNC_OK);
            tell(who, who + 20, 1, MSY_SWIM_ALIVE, 0);
        }
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_comes_hears_of_us_and_of_itself),
        cmocka_unit_test(test_news_go_once_to_each),
        cmocka_unit_test(test_a_silent_peer_is_asked_accused_and_dead),
        cmocka_unit_test(test_agreement_shortens_the_time_to_refute),
        cmocka_unit_test(test_others_may_hear_who_is_silent_to_us),
        cmocka_unit_test(test_hearsay_does_not_kill_whom_we_hear),
        cmocka_unit_test(test_we_refute_what_is_said_of_us),
        cmocka_unit_test(test_the_dead_are_not_brought_back),
        cmocka_unit_test(test_a_slept_machine_forgets_in_time),
        cmocka_unit_test(test_who_is_alone_tells_nobody_what_it_thinks),
        cmocka_unit_test(test_a_peer_that_fails_right_after_its_update_is_detected),
        cmocka_unit_test(test_who_was_late_blames_nobody),
        cmocka_unit_test(test_who_pays_for_its_link_is_given_time),
        cmocka_unit_test(test_hearsay_comes_to_an_end),
        cmocka_unit_test(test_tallies_find_what_differs),
        cmocka_unit_test(test_who_leaves_tells_all),
        cmocka_unit_test(test_an_old_peer_is_watched_and_not_told),
        cmocka_unit_test(test_hearsay_is_bounded),
        cmocka_unit_test(test_random_words),
        cmocka_unit_test(test_without_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
