/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the traffic on metered links: announcements, infrequent heartbeats and, optionally,
 * critical changes. All other changes travel in sync rounds that have a byte limit and resume where
 * the last round ended. Announcements are batched for longer where that saves traffic.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "sync/fetch_missing.h"
#include "sync/pace.h"
#include "sync/pace_announcements.h"
#include "sync/pace_metered.h"
#include "sync/pace_metered_round.h"
#include "unit/mesh/rig.h"

enum { VALUES = 60, VALUE_BYTES = 10000, SETTLE_MS = 60000, HOUR_MS = 3600 * 1000 };
enum { ROUND_BYTES = 100000, ROUND_MS = 20000 };

static struct rig rig;

static struct msy_mesh_stats stats_of(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[node].mesh, &stats);
    return stats;
}

/* Two nodes in sync, of which 1 pays for the link from now on. */
static void pair(uint64_t metered)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    rig.nodes[0].lacks = MSY_FEATURE_PACKED;
    rig_restart(&rig, 0);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    struct msy_mesh_event event = {.type = MSY_MESH_METER, .id = metered};
    rig_event(&rig, 1, &event);
    rig_run(&rig, 1000);
}

static void fill(uint32_t node)
{
    for (uint32_t i = 0; i < VALUES; i++) {
        rig_put_large(&rig, node, "k", VALUE_BYTES);
        rig_run(&rig, 10);
    }
}

static struct msy_pace_round round_of(uint32_t node, uint64_t id, uint64_t bytes)
{
    struct msy_pace_round round;
    struct msy_mesh_event event = {
        .type = MSY_MESH_ROUND, .id = id, .out_bytes = bytes, .lsn_last = ROUND_MS};
    uint64_t began_ms = rig.now_ms;
    rig_event(&rig, node, &event);
    do {
        assert_true(rig.now_ms <= began_ms + ROUND_MS + 100);
        rig_run(&rig, 10);
        assert_int_equal(msy_mesh_get_round(rig.nodes[node].mesh, id, &round), MESHSYNC_OK);
    } while (!round.done);
    return round;
}

static void only_notes_go(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    uint64_t before = rig_changes(&rig, 1);
    fill(0);
    fill(1);
    rig_run(&rig, 30000);
    assert_int_equal(rig_changes(&rig, 1), before + VALUES);
    assert_int_equal(rig_changes(&rig, 0), before + VALUES);
    /* An hour of rest: both know what they lack, and do not ask for it again and again. */
    uint64_t sent = stats_of(0).bytes_out + stats_of(1).bytes_out;
    rig_run(&rig, HOUR_MS);
    sent = stats_of(0).bytes_out + stats_of(1).bytes_out - sent;
    (void)printf("%llu bytes in an hour of rest\n", (unsigned long long)sent);
    assert_int_equal(rig_sessions(&rig, 1), 1);
    assert_true(sent < 15000);
    /* No longer metered: all comes at once. */
    struct msy_mesh_event event = {.type = MSY_MESH_METER, .id = MESHSYNC_METERED_NOT};
    rig_event(&rig, 1, &event);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1));
    assert_true(stats_of(0).changes_out + stats_of(1).changes_out <=
                2 * VALUES + 2 * before); /* None twice. */
    rig_run(&rig, 10000);
    assert_int_equal(rig_sessions(&rig, 1), 1);
    rig_close(&rig);
}

static void a_round_replaces_a_silent_connection(void **state)
{
    (void)state;
    for (uint32_t both = 0; both < 2; both++) {
        pair(MESHSYNC_METERED_NOTES);
        struct msy_mesh_event meter = {.type = MSY_MESH_METER,
                                       .id = both != 0 ? MESHSYNC_METERED_CRITICAL : 0};
        rig_event(&rig, 0, &meter);
        rig_run(&rig, 50000);
        rig_stick(&rig, 0, 1);
        rig_put(&rig, 1, "reading", "yes");
        const uint32_t dialled = rig.nodes[1].dialled;
        assert_int_equal(round_of(1, 1, ROUND_BYTES).peers, 1);
        assert_int_equal(rig.nodes[1].dialled, dialled + 1);
        assert_true(both != 0 || rig_lives(&rig, 0, "reading"));
        rig_stick(&rig, 0, 1);
        rig.cut[0][1] = rig.cut[1][0] = true;
        assert_int_equal(round_of(1, 2, ROUND_BYTES).peers, 0);
        rig_close(&rig);
    }
}

static void a_round_continues_after_an_outage(void **state)
{
    (void)state;
    for (uint32_t sender = 0; sender < 2; sender++) {
        pair(MESHSYNC_METERED_NOTES);
        fill(sender);
        rig.latency_ms = 100;
        struct msy_mesh_event event = {
            .type = MSY_MESH_ROUND, .id = 1, .out_bytes = MSY_PACE_ROUND_ALL, .lsn_last = ROUND_MS};
        rig_event(&rig, 1, &event);
        rig_run(&rig, 210);
        assert_false(rig_same(&rig, 0, 1));
        rig_stick(&rig, 0, 1);
        const struct msy_pace_round round = round_of(1, 1, MSY_PACE_ROUND_ALL);
        assert_true(round.peers == 1 && !round.more && rig_same(&rig, 0, 1));
        rig_close(&rig);
    }
}

static void two_sessions_of_a_device_are_one_peer(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    rig_dial(&rig, 1, rig_clone(&rig, 0));
    rig_run(&rig, 5000);
    assert_int_equal(rig_sessions(&rig, 1), 2);
    assert_int_equal(round_of(1, 1, MSY_PACE_ROUND_ALL).peers, 1);
    rig_close(&rig);
}

static void critical_changes_go(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_CRITICAL);
    rig_put(&rig, 0, "k", "normal");
    rig_run(&rig, 30000);
    assert_int_equal(rig_changes(&rig, 1) + 1, rig_changes(&rig, 0));
    /* The schema is the first critical change, and brings what it follows from. */
    rig_prioritize(&rig, 0, "c", MESHSYNC_PRIORITY_CRITICAL);
    rig_run(&rig, 30000);
    assert_true(rig_same(&rig, 0, 1));
    for (uint32_t i = 0; i < 10; i++) {
        rig_put(&rig, i % 2, "k", "critical");
        rig_run(&rig, 5);
        assert_int_equal(rig_changes(&rig, 1), rig_changes(&rig, 0));
        rig_run(&rig, 1000 * i);
    }
    rig_close(&rig);
}

/* Each round spends its bytes and no more than one change over; together they bring all, once. */
static void rounds_go_on_where_they_ended(void **state)
{
    uint64_t id = 0;
    bool more = true;
    uint64_t bytes = 0;
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    uint64_t before = stats_of(0).changes_out;
    fill(0);
    while (more) {
        uint64_t had = rig_changes(&rig, 1);
        struct msy_pace_round round = round_of(1, ++id, ROUND_BYTES);
        assert_int_equal(round.peers, 1);
        assert_true(round.in_bytes < ROUND_BYTES + VALUE_BYTES + 2000);
        assert_true(!round.more || round.in_bytes >= ROUND_BYTES);
        assert_true(rig_changes(&rig, 1) > had);
        more = round.more;
        bytes += round.in_bytes;
        rig_run(&rig, 60000); /* Nothing goes between two rounds. */
        assert_true(id <= 10);
    }
    (void)printf("%llu rounds, %llu bytes\n", (unsigned long long)id, (unsigned long long)bytes);
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(stats_of(0).changes_out - before, VALUES); /* None twice. */
    assert_int_equal(id, VALUES * VALUE_BYTES / ROUND_BYTES);
    assert_false(round_of(1, ++id, ROUND_BYTES).more);
    rig_close(&rig);
}

/* What counts is what goes over the wire. */
static void rounds_count_what_is_sent(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    rig.nodes[0].lacks = 0; /* It packs. */
    rig_restart(&rig, 0);
    rig_run(&rig, 5000);
    fill(0);
    struct msy_pace_round round = round_of(1, 1, ROUND_BYTES);
    (void)printf("%llu bytes for %d of values\n", (unsigned long long)round.in_bytes,
                 VALUES * VALUE_BYTES);
    assert_false(round.more);
    assert_true(round.in_bytes < ROUND_BYTES / 2);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* What was written here goes in a round too, and counts apart. */
static void rounds_send_as_well(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    uint64_t before = rig_changes(&rig, 0);
    fill(1);
    rig_run(&rig, 30000);
    assert_int_equal(rig_changes(&rig, 0), before);
    struct msy_pace_round round = round_of(1, 7, ROUND_BYTES);
    assert_in_range(round.out_bytes, ROUND_BYTES, ROUND_BYTES + VALUE_BYTES + 2000);
    assert_true(round.more);
    assert_int_equal(rig_changes(&rig, 0), before + ROUND_BYTES / VALUE_BYTES);
    round = round_of(1, 8, (uint64_t)VALUES * VALUE_BYTES * 2);
    assert_false(round.more);
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(stats_of(1).changes_out, VALUES + 1); /* And that by which it joined. */
    rig_close(&rig);
}

/* With a small budget what is critical comes, and what it follows from, though much bulk came
 * before it to the peer. */
static void the_most_valuable_comes_first(void **state)
{
    struct msy_store_txn *txn = NULL;
    uint64_t lsn = 0;
    (void)state;
    rig_open(&rig, 4);
    rig_found(&rig);
    rig_prioritize(&rig, 0, "urgent", MESHSYNC_PRIORITY_CRITICAL);
    rig_prioritize(&rig, 0, "bulk", MESHSYNC_PRIORITY_BULK);
    for (uint32_t i = 1; i < 3; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 0, 2, true);
    rig_run(&rig, 10);
    rig_put_in(&rig, 2, "urgent", "k", 100);
    const struct msy_tip urgent = rig_tip(&rig, 2);
    for (uint32_t i = 0; i < VALUES; i++) {
        rig_put_in(&rig, 1, "bulk", "k", VALUE_BYTES);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig.nodes[2].deaf = true; /* It tells, and has not seen the bulk. */
    rig_heal(&rig, 0, 2);
    rig_run(&rig, 5000);
    rig_break(&rig, 0, 2, true);
    rig.nodes[0].lacks = MSY_FEATURE_PACKED;
    rig_restart(&rig, 0);
    rig.nodes[3].metered = MESHSYNC_METERED_NOTES;
    rig_restart(&rig, 3);
    rig_join(&rig, 3);
    rig_dial(&rig, 3, 0);
    rig_run(&rig, 1000);
    struct msy_pace_round round = round_of(3, 1, 2 * VALUE_BYTES);
    assert_true(round.more);
    assert_true(rig_changes(&rig, 3) + VALUES / 2 < rig_changes(&rig, 0));
    assert_int_equal(msy_store_begin(rig.nodes[3].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(
        msy_history_find(txn, rig.nodes[3].space, &urgent.actor, urgent.seq, urgent.hash, &lsn),
        MESHSYNC_OK);
    msy_store_abort(txn);
    rig_close(&rig);
}

/* The changes that a metered node lacks were discarded, so a round brings the image. */
static void a_round_installs_a_snapshot(void **state)
{
    char key[16];
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    rig_put(&rig, 0, "gone", "soon");
    assert_false(round_of(1, 1, ROUND_BYTES).more);
    assert_true(rig_lives(&rig, 1, "gone"));
    rig_delete(&rig, 0, "gone");
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "%u", i % 20);
        rig_put(&rig, 0, key, "value");
    }
    rig_run(&rig, 1000);
    rig_forget(&rig, 0);
    assert_true(rig_lives(&rig, 1, "gone"));
    assert_false(round_of(1, 2, ROUND_BYTES).more);
    assert_false(rig_lives(&rig, 1, "gone"));
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* An image that exceeds the budget takes several rounds, and nothing is sent between them. */
static void rounds_continue_an_image(void **state)
{
    char key[16];
    uint64_t rounds = 1;
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    for (uint32_t i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof key, "%u", i % 50);
        rig_put_large(&rig, 0, key, 2000);
    }
    rig_forget(&rig, 0);
    for (bool more = true; more; rounds++) {
        const uint64_t before = rig.links[0].bytes;
        assert_true(rounds <= 8);
        more = round_of(1, rounds, 20000).more;
        rig_run(&rig, 5000);
        assert_true(rig.links[0].bytes - before < 26000);
    }
    assert_true(rounds > 5 && rig_same(&rig, 0, 1));
    assert_int_equal(rig.nodes[1].installs, 1);
    rig_close(&rig);
}

/* A round ends in time when nobody is there. */
static void rounds_end(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    rig_break(&rig, 0, 1, true);
    rig_run(&rig, 100);
    struct msy_pace_round round = round_of(1, 1, ROUND_BYTES);
    assert_int_equal(round.peers, 0);
    rig_close(&rig);
}

/* A round that loses its peer is over; the next one brings the rest. */
static void a_round_is_cut(void **state)
{
    struct msy_pace_round round;
    struct msy_mesh_event event = {
        .type = MSY_MESH_ROUND, .id = 1, .out_bytes = UINT32_MAX, .lsn_last = ROUND_MS};
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    fill(0);
    rig.nodes[0].peer_rate = 100000;
    rig.nodes[0].burst = 20000;
    rig_restart(&rig, 0);
    rig_run(&rig, 5000);
    rig_event(&rig, 1, &event);
    rig_run(&rig, 2000);
    assert_int_equal(msy_mesh_get_round(rig.nodes[1].mesh, 1, &round), MESHSYNC_OK);
    assert_false(round.done);
    uint64_t got = rig_changes(&rig, 1);
    assert_in_range(got, 10, VALUES - 10);
    rig_break(&rig, 0, 1, false);
    rig_run(&rig, 5000);
    assert_int_equal(msy_mesh_get_round(rig.nodes[1].mesh, 1, &round), MESHSYNC_OK);
    assert_true(round.done && round.more);
    assert_false(round_of(1, 2, UINT32_MAX).more);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* What a metered peer did not send is asked for soon when it comes back and pays no more. */
static void who_paid_comes_back(void **state)
{
    (void)state;
    pair(MESHSYNC_METERED_NOTES);
    fill(1);
    rig_run(&rig, HOUR_MS / 10);
    assert_false(rig_same(&rig, 0, 1));
    rig_restart(&rig, 1);
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 2 * MSY_WANT_BACKOFF_MS_MAX);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* ---- What a link carries, and notes ---- */

static void a_link_is_measured(void **state)
{
    struct msy_flow flow = {0};
    (void)state;
    msy_flow_count(&flow, 1000000, 1000); /* Nobody watches. */
    assert_int_equal(flow.bytes_per_s, 0);
    msy_flow_begin(&flow, 1000);
    msy_flow_count(&flow, 100000, 1100); /* Too short to tell. */
    assert_int_equal(flow.bytes_per_s, 0);
    msy_flow_count(&flow, 100000, 1200);
    assert_int_equal(flow.bytes_per_s, 1000000);
    for (uint64_t ms = 1300; ms < 5000; ms += 100) {
        msy_flow_count(&flow, 20000, ms);
    }
    assert_in_range(flow.bytes_per_s, 200000, 220000);
}

/* Bytes that node 1 sends for notes while node 0 writes so often for half a second. */
static uint64_t bytes_of_notes(uint64_t latency_ms, uint32_t per_ms)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    rig.latency_ms = latency_ms;
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_run(&rig, 12000); /* The round trip is known. */
    uint64_t before = stats_of(1).bytes_out;
    for (uint32_t i = 0; i < 500; i++) {
        for (uint32_t k = 0; k < per_ms; k++) {
            rig_put(&rig, 0, "k", "v");
        }
        rig_run(&rig, 1);
    }
    rig_run(&rig, 1000);
    assert_int_equal(rig_changes(&rig, 0), rig_changes(&rig, 1));
    uint64_t sent = stats_of(1).bytes_out - before;
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_close(&rig);
    return sent;
}

static void notes_are_gathered(void **state)
{
    (void)state;
    uint64_t few = bytes_of_notes(1, 1);
    uint64_t many = bytes_of_notes(1, 10);
    uint64_t far = bytes_of_notes(150, 1);
    (void)printf("notes in 0.5 s: %llu bytes; of ten times the changes %llu; over a link of 300 ms "
                 "%llu\n",
                 (unsigned long long)few, (unsigned long long)many, (unsigned long long)far);
    assert_true(many < few / 2);
    assert_true(far < few / 3);
}

/* ---- Foreign bytes ---- */

static void terms_are_checked(void **state)
{
    static const uint64_t wrong[][4] = {
        {4, 0, 0, 0}, {3, UINT64_MAX, 0, 0}, {3, 0, (uint64_t)HOUR_MS + 1, 0}, {3, 0, 0, 2}};
    (void)state;
    pair(MESHSYNC_METERED_NOT);
    struct msy_mesh *mesh = rig.nodes[0].mesh;
    struct msy_mesh_link *link = mesh->links[0];
    struct msy_buf buf;
    msy_buf_init(&buf, &rig.alloc, 4096);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        msy_buf_reset(&buf);
        assert_int_equal(msy_message_put_numbers(&buf, MSY_MESSAGE_TERMS, wrong[i], 4),
                         MESHSYNC_OK);
        const meshsync_bytes content = {buf.data + MSY_MESSAGE_HEAD_BYTES,
                                        buf.len - MSY_MESSAGE_HEAD_BYTES};
        assert_int_equal(msy_pace_round_on_terms(mesh, link, content), MESHSYNC_E_PROTOCOL);
        assert_int_equal(link->pace->terms.ranks, MSY_RANK_COUNT); /* Nothing changed. */
    }
    msy_buf_fini(&buf);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_notes_go),
        cmocka_unit_test(critical_changes_go),
        cmocka_unit_test(two_sessions_of_a_device_are_one_peer),
        cmocka_unit_test(rounds_go_on_where_they_ended),
        cmocka_unit_test(rounds_count_what_is_sent),
        cmocka_unit_test(rounds_send_as_well),
        cmocka_unit_test(the_most_valuable_comes_first),
        cmocka_unit_test(a_round_installs_a_snapshot),
        cmocka_unit_test(rounds_continue_an_image),
        cmocka_unit_test(rounds_end),
        cmocka_unit_test(a_round_replaces_a_silent_connection),
        cmocka_unit_test(a_round_continues_after_an_outage),
        cmocka_unit_test(a_round_is_cut),
        cmocka_unit_test(who_paid_comes_back),
        cmocka_unit_test(a_link_is_measured),
        cmocka_unit_test(notes_are_gathered),
        cmocka_unit_test(terms_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
