/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that two nodes with a common base exchange only the vector entries that changed since.
 * Covers the cost, the correctness of the result, and peers that were restarted, restored or
 * forked. False or malformed replies must lead to the next ASK level. MESHSYNC_SINCE sets the
 * number of random runs, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "peer/channel.h"
#include "peer/space_table.h"
#include "presence/state.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_vector_delta.h"
#include "sync/fetch.h"
#include "tries.h"
#include "unit/mesh/rig.h"

static struct rig rig;

enum { TARGET_BYTES = 100, ACTORS = 10000, WRITERS = 10, REST_MS = 10000, COURSES = 12 };

static struct msy_mesh_stats stats_of(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[node].mesh, &stats);
    return stats;
}

static uint64_t clock_bytes(void)
{
    return stats_of(0).clock_bytes_out + stats_of(1).clock_bytes_out;
}

static uint64_t since_count(void)
{
    return stats_of(0).clocks_since + stats_of(1).clocks_since;
}

static struct msy_channel *channel_of(uint32_t node)
{
    struct msy_mesh *mesh = rig.nodes[node].mesh;
    assert_true(mesh->links_count > 0);
    assert_int_equal(mesh->links[0]->state, MSY_LINK_LIVE);
    return msy_channel_find(mesh->links[0], rig.nodes[node].space);
}

/* Nodes 0 and 1 are peers; the others only write, and what they write is carried by hand. */
static void open_writers(uint32_t writers)
{
    rig_open(&rig, 2 + writers);
    rig_found(&rig);
    for (uint32_t i = 1; i < rig.count; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    assert_true(rig_settle(&rig, REST_MS));
    for (uint32_t i = 0; i < rig.count; i++) {
        rig_put(&rig, i, "first", "of all");
    }
    assert_true(rig_settle(&rig, REST_MS));
    for (uint32_t i = 2; i < rig.count; i++) {
        struct msy_mesh_event stop = {.type = MSY_MESH_STOP};
        rig_event(&rig, i, &stop);
    }
    rig_run(&rig, REST_MS);
}

/* Actors of whom only the tip is there: for clocks that is all that matters. */
static void put_tips(uint32_t actors)
{
    for (uint32_t node = 0; node < 2; node++) {
        struct msy_store_txn *txn = NULL;
        assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
        for (uint32_t i = 0; i < actors; i++) {
            uint8_t key[MSY_CLOCK_KEY_BYTES];
            uint8_t value[MSY_TIP_VALUE_BYTES];
            struct msy_tip tip = {.seq = 1 + i % 700};
            msy_put_be64(tip.actor.id, (uint64_t)i * UINT64_C(0x9E3779B97F4A7C15));
            msy_put_be32(tip.hash, i);
            msy_tip_value(value, &tip);
            assert_int_equal(msy_store_put(txn, MSY_TABLE_CLOCK,
                                           msy_key_clock(key, rig.nodes[node].space, &tip.actor),
                                           msy_bytes(value, sizeof value), MSY_PUT_ANY),
                             MESHSYNC_OK);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        rig_restart(&rig, node);
    }
    rig_dial(&rig, 1, 0);
    rig_run(&rig, REST_MS);
}

static void part(void)
{
    rig_break(&rig, 0, 1, true);
    rig_run(&rig, 100);
    assert_int_equal(rig_sessions(&rig, 0) + rig_sessions(&rig, 1), 0);
}

/* Until both have told their clocks and fetched; what that took in clocks. */
static uint64_t meet(void)
{
    uint64_t before = clock_bytes();
    rig_heal(&rig, 0, 1);
    rig_run(&rig, REST_MS);
    assert_int_equal(rig_sessions(&rig, 0), 1);
    return clock_bytes() - before;
}

/* Each knows what the other has, tip by tip, and both have all. */
static void check_known(void)
{
    assert_true(rig_same(&rig, 0, 1));
    for (uint32_t i = 0; i < 2; i++) {
        const struct msy_channel *channel = channel_of(i);
        struct msy_mesh_space *space =
            msy_space_find(rig.nodes[1 - i].mesh, rig.nodes[1 - i].space);
        assert_int_equal(msy_space_vector(rig.nodes[1 - i].mesh, NULL, space), MESHSYNC_OK);
        assert_true(channel->vector_known);
        assert_int_equal(channel->compare->learn.state, MSY_LEARN_KNOWN);
        assert_int_equal(channel->durable.count, space->vector.count);
        for (uint32_t t = 0; t < space->vector.count; t++) {
            const struct msy_tip *told = &channel->durable.tips[t];
            const struct msy_tip *true_one = &space->vector.tips[t];
            assert_true(msy_actor_equal(&told->actor, &true_one->actor));
            assert_int_equal(told->seq, true_one->seq);
            assert_true(msy_tip_lacks_hash(told) ||
                        memcmp(told->hash, true_one->hash, MSY_TIP_PREFIX_BYTES) == 0);
        }
    }
}

/* Writer i writes, and its change comes to one of the two. */
static void write_for(uint32_t writer, uint32_t node)
{
    char value[32];
    (void)snprintf(value, sizeof value, "%llu", (unsigned long long)rig.now_ms);
    rig_put(&rig, 2 + writer, "since", value);
    rig_give(&rig, 2 + writer, node);
}

/* --- what it costs ---------------------------------------------------------------------------- */

/* If 10 of 10,000 actors wrote since the last session, a delta needs at most 100 bytes. */
static void ten_of_ten_thousand_cost_a_hundred_bytes(void **state)
{
    static const char *const who[3] = {"all at who accepted", "all at who dialled",
                                       "half of them at each"};
    (void)state;
    open_writers(WRITERS);
    put_tips(ACTORS - WRITERS - 2);
    for (uint32_t way = 0; way < 3; way++) {
        part();
        for (uint32_t i = 0; i < WRITERS; i++) {
            write_for(i, way < 2 ? way : i % 2);
        }
        uint64_t known = since_count();
        uint64_t bytes = meet();
        check_known();
        print_message("%u of %u actors wrote since, %s: %llu bytes of clock in both directions\n",
                      WRITERS, ACTORS, who[way], (unsigned long long)bytes);
        assert_true(bytes <= TARGET_BYTES);
        assert_int_equal(since_count() - known, 2);
    }
    rig_close(&rig);
}

/* What both had is written down with the next commit, or after a minute: then both may be restarted
 * in between, and it costs the same. */
static void a_restart_forgets_nothing(void **state)
{
    (void)state;
    open_writers(WRITERS);
    put_tips(1000);
    rig_seconds(&rig, 70);
    for (uint32_t way = 0; way < 2; way++) {
        part();
        for (uint32_t i = 0; i < WRITERS; i++) {
            write_for(i, way);
        }
        rig_restart(&rig, 0);
        rig_restart(&rig, 1);
        rig_dial(&rig, 1, 0);
        uint64_t bytes = meet();
        check_known();
        print_message(
            "%u of 1,010 actors wrote since, and both were restarted: %llu bytes of clock\n",
            WRITERS, (unsigned long long)bytes);
        assert_true(bytes <= TARGET_BYTES);
        assert_int_equal(since_count(), 2);
        rig_seconds(&rig, 70);
    }
    rig_close(&rig);
}

/* Where more changed than is shown unasked, it is asked for, or told to who may need it. */
static void more_is_told_when_it_is_needed(void **state)
{
    (void)state;
    open_writers(WRITERS);
    put_tips(1000);
    for (uint32_t way = 0; way < 3; way++) {
        part();
        for (uint32_t i = 0; i < WRITERS; i++) {
            rig_restart(&rig, 2 + i); /* A new epoch: one entry more, and one less. */
            write_for(i, way < 2 ? way : i % 2);
        }
        uint64_t known = since_count();
        uint64_t bytes = meet();
        check_known();
        print_message("%u devices began new epochs, %s: %llu bytes of clock in both directions\n",
                      WRITERS, way < 2 ? "at one" : "at both", (unsigned long long)bytes);
        assert_true(bytes < 420);
        assert_int_equal(since_count() - known, 2);
        assert_int_equal(stats_of(0).clocks_sought + stats_of(1).clocks_sought, 0);
    }
    rig_close(&rig);
}

/* --- who is not what it was ------------------------------------------------------------------- */

static void others_are_told_as_before(void **state)
{
    (void)state;
    for (uint32_t lacks = 0; lacks < 2; lacks++) {
        open_writers(2);
        rig.nodes[lacks].lacks = MSY_FEATURE_SINCE;
        put_tips(1);
        part();
        write_for(0, 0);
        write_for(1, 1);
        (void)meet();
        check_known();
        assert_int_equal(since_count(), 0);
        rig_close(&rig);
    }
}

/* One of the two lost its memory; or went back to what it had before it last met the other. */
static void who_forgot_is_told_what_it_lacks(void **state)
{
    (void)state;
    for (uint32_t who = 0; who < 4; who++) {
        uint32_t node = who % 2;
        open_writers(3);
        put_tips(100);
        rig_backup(&rig, node);
        part();
        write_for(0, 1 - node);
        (void)meet();
        part();
        write_for(1, 1 - node);
        write_for(2, node);
        if (who < 2) {
            rig_restart(&rig, node);
        } else {
            rig_restore(&rig, node);
        }
        rig_dial(&rig, 1, 0);
        uint64_t bytes = meet();
        rig_run(&rig, REST_MS);
        check_known();
        assert_int_equal(rig.nodes[0].alarms + rig.nodes[1].alarms, 0);
        print_message("%s %s: %llu bytes of clock\n", node == 0 ? "who accepted" : "who dialled",
                      who < 2 ? "was restarted" : "was restored", (unsigned long long)bytes);
        assert_true(bytes < 3000);
        rig_close(&rig);
    }
}

/* Of a change that is named by its number alone a node takes its own for the peer's. If it is
 * another one, comparing at rest finds it. */
static void another_change_of_that_number_is_found(void **state)
{
    (void)state;
    open_writers(1);
    put_tips(2);
    struct msy_mesh_space *space = msy_space_find(rig.nodes[1].mesh, rig.nodes[1].space);
    struct msy_channel *channel = channel_of(0);
    struct msy_tip *tip = &space->vector.tips[0];
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    uint8_t value[MSY_TIP_VALUE_BYTES];
    struct msy_store_txn *txn = NULL;
    assert_true(msy_actor_equal(&channel->durable.tips[0].actor, &tip->actor));
    memset(channel->durable.tips[0].hash, 0, sizeof tip->hash);
    channel->compare->learn.assumed = true;
    memset(tip->hash, 0x77, sizeof tip->hash);
    msy_tip_value(value, tip);
    assert_int_equal(msy_store_begin(rig.nodes[1].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_put(txn, MSY_TABLE_CLOCK,
                                   msy_key_clock(key, rig.nodes[1].space, &tip->actor),
                                   msy_bytes(value, sizeof value), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    /* Node 1 says what it has when it believes that both have the same, and rests. */
    memset(channel_of(1)->durable.tips[0].hash, 0, sizeof tip->hash);
    write_for(0, 1);
    rig_run(&rig, REST_MS);
    assert_true(channel->vector_known && !channel->compare->learn.assumed);
    assert_int_equal(channel->durable.tips[0].hash[0], 0x77);
    assert_int_equal(rig_sessions(&rig, 0), 1);
    rig_close(&rig);
}

/* Whatever happens between them, whenever: they come to know each other's vector. */
static void drawn_courses_end_in_knowledge(void **state)
{
    uint64_t seed = number_of("MESHSYNC_SEED", 1);
    uint64_t courses = number_of("MESHSYNC_SINCE", COURSES);
    uint64_t known = 0, others = 0;
    (void)state;
    for (uint64_t c = 0; tries_go_on(c, &courses); c++) {
        struct msy_prng prng;
        msy_prng_init(&prng, seed + c);
        rig.sketch_tips_min = 2 + (uint32_t)msy_prng_below(&prng, 2) * 100;
        open_writers(4);
        put_tips((uint32_t)msy_prng_below(&prng, 80));
        rig.latency_ms = 1 + msy_prng_below(&prng, 30);
        for (uint32_t step = 0; step < 40; step++) {
            uint32_t node = (uint32_t)msy_prng_below(&prng, 2);
            uint64_t what = msy_prng_below(&prng, 12);
            if (what < 5) {
                write_for((uint32_t)msy_prng_below(&prng, 4), node);
            } else if (what == 5) {
                rig_restart(&rig, 2 + (uint32_t)msy_prng_below(&prng, 4));
            } else if (what == 6) {
                rig_restart(&rig, node);
                rig_dial(&rig, 1, 0);
            } else if (what < 9) {
                rig_break(&rig, 0, 1, what == 7);
            } else {
                rig_heal(&rig, 0, 1);
            }
            rig_run(&rig, msy_prng_below(&prng, step % 4 == 0 ? 6000 : 100));
            known += what == 6 ? since_count() : 0;
        }
        known += since_count();
        others += stats_of(0).clocks_asked + stats_of(1).clocks_asked;
        (void)meet();
        rig_run(&rig, REST_MS);
        check_known();
        assert_int_equal(rig.nodes[0].alarms + rig.nodes[1].alarms, 0);
        rig_close(&rig);
    }
    rig.sketch_tips_min = 0;
    print_message("%llu courses from seed %llu: %llu vectors became known by what changed since, "
                  "%llu were asked for whole\n",
                  (unsigned long long)courses, (unsigned long long)seed, (unsigned long long)known,
                  (unsigned long long)others);
    assert_true(known > courses);
}

/* --- a peer that means no good ---------------------------------------------------------------- */

static void say_since(uint32_t node, const struct msy_since *since)
{
    struct msy_mesh_event tick = {.type = MSY_MESH_TICK};
    struct msy_mesh_link *link = rig.nodes[node].mesh->links[0];
    assert_int_equal(msy_message_put_since(&link->plain, since), MESHSYNC_OK);
    rig_event(&rig, node, &tick);
}

static void nonsense_leads_to_the_next_rung(void **state)
{
    static const uint8_t digest[MSY_CLOCK_BYTES] = {9};
    (void)state;
    for (uint32_t lie = 0; lie < 4; lie++) {
        uint8_t all[MSY_BASE_ID_BYTES + 8] = {0};
        open_writers(1);
        rig.nodes[1].lacks = lie == 3 ? MSY_FEATURE_SINCE : 0;
        put_tips(3);
        struct msy_channel *channel = channel_of(0);
        struct msy_since since = {
            .channel = channel_of(1)->ours, .digest = digest, .all = {all, MSY_BASE_ID_BYTES}};
        if (lie == 1) { /* An entry without its growth. */
            all[MSY_BASE_ID_BYTES] = 1;
            since.all.len += 1;
        }
        if (lie == 2) { /* A new entry that ends too soon. */
            since.all.len += 8;
        }
        msy_learn_move(channel, MSY_LEARN_NEW);
        say_since(1, &since);
        rig_run(&rig, 10);
        if (lie == 0) { /* No vector that we know: it is asked for, and told. */
            assert_true(channel->vector_known);
            assert_int_equal(stats_of(0).clocks_asked, 1);
            check_known();
        } else {
            assert_int_equal(rig.nodes[0].went_status, MESHSYNC_E_PROTOCOL);
        }
        rig_close(&rig);
    }
}

/* ---- Short sessions ---- */

enum { GLIMPSE_MS = 100, GLIMPSE_BYTES_MAX = 400 };

static uint64_t link_bytes(void)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < rig.links_count; i++) {
        bytes += rig.links[i].bytes;
    }
    return bytes;
}

/* What the first moments of a session cost, both ways, with all that began it. */
static uint64_t glimpse(void)
{
    uint64_t before = link_bytes();
    rig_heal(&rig, 0, 1);
    for (uint32_t i = 0; i < REST_MS && rig_sessions(&rig, 0) + rig_sessions(&rig, 1) < 2; i++) {
        rig_run(&rig, 1);
    }
    rig_run(&rig, GLIMPSE_MS);
    return link_bytes() - before;
}

/* Those who met before say first what is new, and the rest only when the session lasts. */
static void a_glimpse_is_cheap(void **state)
{
    (void)state;
    open_writers(0);
    part();
    uint64_t nothing = glimpse();
    assert_true(nothing < GLIMPSE_BYTES_MAX);
    rig_run(&rig, REST_MS); /* Now they tell the rest. */
    assert_true(rig.nodes[0].mesh->links[0]->rtt_us > 0 &&
                rig.nodes[0].mesh->links[0]->presence->met);
    part();
    rig_put(&rig, 0, "new", "while it was away");
    uint64_t one = glimpse();
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(channel_of(1)->fetch->asked, 0); /* It did not have to ask. */
    print_message("nothing new: %llu bytes of a session; one change: %llu\n",
                  (unsigned long long)nothing, (unsigned long long)one);
    rig_close(&rig);
}

/* Sessions that end at once leave no time to compare. What both had is remembered all the same,
 * and over a restart of who left. */
static void short_sessions_are_remembered(void **state)
{
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    for (uint32_t round = 0; round < 4; round++) {
        struct msy_mesh_event stop = {.type = MSY_MESH_STOP};
        uint64_t bytes = glimpse();
        assert_true(rig_same(&rig, 0, 1));
        print_message("%s: %llu bytes of a session\n", round == 0 ? "joining" : "one change",
                      (unsigned long long)bytes);
        assert_true(round == 0 || bytes < 2 * GLIMPSE_BYTES_MAX);
        if (round % 2 == 0) {
            rig_event(&rig, 1, &stop);
            rig_seconds(&rig, 70); /* Until it is written down. */
            rig_restart(&rig, 1);
            rig_dial(&rig, 1, 0);
        }
        part();
        rig_put(&rig, 0, "new", "while it was away");
    }
    rig_close(&rig);
}

/* Short greetings omit most of the device key, and yet both sides know who is there. */
static void only_what_the_other_cannot_know_is_said(void **state)
{
    enum { SESSION_BYTES = 386, PUSH_BYTES = 343 }; /* Long forms would add 82 and 20 bytes. */
    (void)state;
    open_writers(0);
    rig_dial(&rig, 1, 0);
    rig_run(&rig, REST_MS);
    part();
    const uint64_t bytes = glimpse();
    for (uint32_t i = 0; i < 2; i++) {
        const struct msy_mesh *mesh = rig.nodes[i].mesh;
        assert_memory_equal(mesh->links[0]->device, rig.nodes[1 - i].mesh->device,
                            MSY_DEVICE_BYTES);
        assert_memory_equal(mesh->links[0]->instance, rig.nodes[1 - i].mesh->instance,
                            MSY_INSTANCE_BYTES);
    }
    part();
    rig_put(&rig, 0, "new", "while it was away");
    const uint64_t pushed = glimpse() - bytes;
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
    print_message("nothing new: %llu bytes of a session, and %llu for a push\n",
                  (unsigned long long)bytes, (unsigned long long)pushed);
    assert_true(bytes <= SESSION_BYTES && pushed <= PUSH_BYTES);
}

/* Who has two peers gets what it lacks from one of them. */
static void it_comes_once(void **state)
{
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    for (uint32_t i = 1; i < 3; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    rig_dial(&rig, 1, 2);
    assert_true(rig_settle(&rig, REST_MS));
    rig_run(&rig, REST_MS);
    rig_break(&rig, 0, 1, true);
    rig_break(&rig, 2, 1, true);
    rig_put(&rig, 0, "new", "while it was away");
    assert_true(rig_settle(&rig, REST_MS));
    uint64_t before = stats_of(0).changes_out + stats_of(2).changes_out;
    rig_heal(&rig, 0, 1);
    rig_heal(&rig, 2, 1);
    rig_run(&rig, REST_MS);
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(stats_of(0).changes_out + stats_of(2).changes_out, before + 1);
    rig_close(&rig);
}

/* The peer opens the channel unasked, while the node does not have the space. */
static void a_space_is_joined_again_within_a_session(void **state)
{
    (void)state;
    for (uint32_t variant = 0; variant < 4; variant++) {
        open_writers(0);
        part();
        (variant % 2 == 0 ? rig_leave : rig_erase)(&rig, 1);
        rig_put(&rig, 0, "new", "while it was away");
        (void)glimpse();
        rig_run(&rig, variant < 2 ? 0 : REST_MS);
        rig_join(&rig, 1);
        rig_run(&rig, REST_MS);
        assert_true(channel_of(0)->vector_known && channel_of(1)->vector_known);
        assert_true(rig_same(&rig, 0, 1));
        rig_close(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ten_of_ten_thousand_cost_a_hundred_bytes),
        cmocka_unit_test(a_restart_forgets_nothing),
        cmocka_unit_test(more_is_told_when_it_is_needed),
        cmocka_unit_test(others_are_told_as_before),
        cmocka_unit_test(who_forgot_is_told_what_it_lacks),
        cmocka_unit_test(another_change_of_that_number_is_found),
        cmocka_unit_test(drawn_courses_end_in_knowledge),
        cmocka_unit_test(nonsense_leads_to_the_next_rung),
        cmocka_unit_test(a_glimpse_is_cheap),
        cmocka_unit_test(short_sessions_are_remembered),
        cmocka_unit_test(only_what_the_other_cannot_know_is_said),
        cmocka_unit_test(it_comes_once),
        cmocka_unit_test(a_space_is_joined_again_within_a_session),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
