/* SPDX-License-Identifier: Apache-2.0 */
/* Tests every transition of the state diagram in lib/network/sync/compare_transitions.c. Each table
 * row is one transition. The test fails if a transition has no row, or a row has no transition. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "peer/channel.h"
#include "peer/space_table.h"
#include "sync/compare.h"
#include "sync/compare_sketch.h"
#include "sync/compare_vector_hash.h"
#include "unit/mesh/rig.h"
#include "wire/message_sketch.h"

static struct rig rig;

/* Who learns, and who is the peer: one accepted the link, the other dialled it. */
enum { ACCEPTED = 0, DIALLED = 1 };

static struct msy_mesh_link *link_of(uint32_t node)
{
    return rig.nodes[node].mesh->links[0];
}

static struct msy_channel *channel_of(uint32_t node)
{
    return msy_channel_find(link_of(node), rig.nodes[node].space);
}

/* --- what the peer does ---------------------------------------------------------------------- */

/* Writes a message of the peer, so that it goes with its next step. */
typedef void (*peer_fn)(uint32_t peer);

static void tells_its_vector(uint32_t peer)
{
    struct msy_mesh_space *space = msy_space_find(rig.nodes[peer].mesh, rig.nodes[peer].space);
    assert_int_equal(msy_message_put_tips(&link_of(peer)->plain, MSY_MESSAGE_VECTOR,
                                          channel_of(peer)->ours, 0, space->vector.tips,
                                          space->vector.count),
                     MESHSYNC_OK);
}

static void tells_a_part(uint32_t peer)
{
    struct msy_mesh_space *space = msy_space_find(rig.nodes[peer].mesh, rig.nodes[peer].space);
    assert_int_equal(msy_message_put_tips(&link_of(peer)->plain, MSY_MESSAGE_VECTOR,
                                          channel_of(peer)->ours, 1, space->vector.tips, 1),
                     MESHSYNC_OK);
}

static void shows_digest(uint32_t peer, uint8_t change)
{
    struct msy_mesh *mesh = rig.nodes[peer].mesh;
    struct msy_mesh_space *space = msy_space_find(mesh, rig.nodes[peer].space);
    uint8_t digest[MSY_CLOCK_BYTES];
    assert_int_equal(msy_clock_digest(mesh, link_of(peer), &space->vector, digest), MESHSYNC_OK);
    digest[0] ^= change;
    assert_int_equal(msy_message_put_clock(&link_of(peer)->plain, channel_of(peer)->ours, digest),
                     MESHSYNC_OK);
}

static void shows_our_digest(uint32_t peer)
{
    shows_digest(peer, 0);
}

static void shows_another_digest(uint32_t peer)
{
    shows_digest(peer, 1);
}

/* The same, where nothing can be compared by sketches. */
static void shows_another_of_few(uint32_t peer)
{
    rig.nodes[1 - peer].mesh->offer.sketch_tips_min = 1000;
    shows_digest(peer, 1);
}

/* What changed since a vector that nobody had. */
static void speaks_of_no_vector(uint32_t peer)
{
    static const uint8_t digest[MSY_CLOCK_BYTES] = {9};
    static const uint8_t all[MSY_BASE_ID_BYTES] = {0};
    const struct msy_since since = {
        .channel = channel_of(peer)->ours, .digest = digest, .all = {all, sizeof all}};
    assert_int_equal(msy_message_put_since(&link_of(peer)->plain, &since), MESHSYNC_OK);
}

/* Symbols of a vector that is too large for any sketch. */
static void sends_symbols_in_vain(uint32_t peer)
{
    struct msy_mesh *mesh = rig.nodes[1 - peer].mesh;
    struct msy_channel *channel = channel_of(1 - peer);
    uint8_t symbols[64 * MSY_SKETCH_SYMBOL_BYTES];
    memset(symbols, 0xA5, sizeof symbols);
    assert_int_equal(
        msy_sketch_seek(mesh, link_of(1 - peer), channel, msy_space_find(mesh, channel->space)),
        MESHSYNC_OK);
    link_of(1 - peer)->plain.len = 0; /* The peer is not asked: it answers all the same. */
    const struct msy_sketch_part part = {
        .channel = channel_of(peer)->ours,
        .tips = 2,
        .symbols = {symbols, MSY_SKETCH_FIRST_MIN * MSY_SKETCH_SYMBOL_BYTES}};
    assert_int_equal(msy_message_put_sketch(&link_of(peer)->plain, &part), MESHSYNC_OK);
}

static void sends_symbols_after_a_part(uint32_t peer)
{
    msy_learn_move(channel_of(1 - peer), MSY_LEARN_NEW);
    sends_symbols_in_vain(peer);
    msy_learn_move(channel_of(1 - peer), MSY_LEARN_PARTIAL);
}

/* Nothing: time passes. */
static void is_silent(uint32_t peer)
{
    channel_of(1 - peer)->compare->learn.waiting_ms = 0;
    struct msy_mesh_link *link = link_of(1 - peer);
    msy_mesh_link_wake(rig.nodes[1 - peer].mesh, link, &link->heartbeat_at_ms, 0);
}

/* It has another vector than it seemed to have. */
static void has_another_vector(uint32_t peer)
{
    static const uint8_t hashes[2][32] = {{1}, {2}};
    struct msy_channel *channel = channel_of(1 - peer);
    channel->compare->learn.assumed = true;
    channel->compare->digest_ms = 0;
    assert_int_equal(msy_message_put_hashes(&link_of(peer)->plain, MSY_MESSAGE_DIGEST,
                                            channel_of(peer)->ours, hashes, 2),
                     MESHSYNC_OK);
}

static void leaves_the_space(uint32_t peer)
{
    uint8_t id[MSY_BLIND_BYTES];
    const struct msy_open open = {.channel = channel_of(peer)->ours, .grant = false, .id = id};
    const struct msy_mesh_link *link = link_of(1 - peer);
    for (uint32_t i = 0; i < link->expected_count; i++) {
        memcpy(id, link->expected[i].id, sizeof id);
    }
    assert_int_equal(msy_message_put_open(&link_of(peer)->plain, &open), MESHSYNC_OK);
}

/* --- arrows ---------------------------------------------------------------------------------- */

static const struct arrow {
    enum msy_learn_state from, to;
    peer_fn peer;
    uint32_t who; /* Learns. */
} arrows[] = {
    {MSY_LEARN_NEW, MSY_LEARN_SINCE, shows_another_digest, ACCEPTED},
    {MSY_LEARN_NEW, MSY_LEARN_WAITS, shows_another_digest, DIALLED},
    {MSY_LEARN_NEW, MSY_LEARN_SEEKS, speaks_of_no_vector, ACCEPTED},
    {MSY_LEARN_NEW, MSY_LEARN_ASKED, shows_another_of_few, ACCEPTED},
    {MSY_LEARN_NEW, MSY_LEARN_PARTIAL, tells_a_part, ACCEPTED},
    {MSY_LEARN_NEW, MSY_LEARN_KNOWN, shows_our_digest, ACCEPTED},
    {MSY_LEARN_SINCE, MSY_LEARN_NEW, leaves_the_space, ACCEPTED},
    {MSY_LEARN_SINCE, MSY_LEARN_WAITS, shows_another_digest, DIALLED},
    {MSY_LEARN_SINCE, MSY_LEARN_SEEKS, shows_another_digest, ACCEPTED},
    {MSY_LEARN_SINCE, MSY_LEARN_ASKED, shows_another_of_few, ACCEPTED},
    {MSY_LEARN_SINCE, MSY_LEARN_PARTIAL, tells_a_part, ACCEPTED},
    {MSY_LEARN_SINCE, MSY_LEARN_KNOWN, tells_its_vector, ACCEPTED},
    {MSY_LEARN_WAITS, MSY_LEARN_NEW, leaves_the_space, DIALLED},
    {MSY_LEARN_WAITS, MSY_LEARN_SINCE, shows_another_digest, DIALLED},
    {MSY_LEARN_WAITS, MSY_LEARN_SEEKS, speaks_of_no_vector, ACCEPTED},
    {MSY_LEARN_WAITS, MSY_LEARN_ASKED, is_silent, DIALLED},
    {MSY_LEARN_WAITS, MSY_LEARN_PARTIAL, tells_a_part, DIALLED},
    {MSY_LEARN_WAITS, MSY_LEARN_KNOWN, shows_our_digest, DIALLED},
    {MSY_LEARN_SEEKS, MSY_LEARN_NEW, leaves_the_space, ACCEPTED},
    {MSY_LEARN_SEEKS, MSY_LEARN_ASKED, sends_symbols_in_vain, ACCEPTED},
    {MSY_LEARN_SEEKS, MSY_LEARN_PARTIAL, tells_a_part, ACCEPTED},
    {MSY_LEARN_SEEKS, MSY_LEARN_KNOWN, tells_its_vector, ACCEPTED},
    {MSY_LEARN_ASKED, MSY_LEARN_NEW, leaves_the_space, ACCEPTED},
    {MSY_LEARN_ASKED, MSY_LEARN_PARTIAL, tells_a_part, ACCEPTED},
    {MSY_LEARN_ASKED, MSY_LEARN_KNOWN, tells_its_vector, ACCEPTED},
    {MSY_LEARN_PARTIAL, MSY_LEARN_NEW, leaves_the_space, ACCEPTED},
    {MSY_LEARN_PARTIAL, MSY_LEARN_ASKED, sends_symbols_after_a_part, ACCEPTED},
    {MSY_LEARN_PARTIAL, MSY_LEARN_KNOWN, tells_its_vector, ACCEPTED},
    {MSY_LEARN_KNOWN, MSY_LEARN_NEW, leaves_the_space, ACCEPTED},
    {MSY_LEARN_KNOWN, MSY_LEARN_ASKED, has_another_vector, ACCEPTED},
};

enum { ARROWS = sizeof arrows / sizeof *arrows };

/* Two members whose vectors are equal and known to each other. */
static void open_two(void)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_join(&rig, DIALLED);
    for (uint32_t i = 0; i < 2; i++) {
        rig.nodes[i].sketch_tips_min = 2;
        rig_restart(&rig, i);
    }
    rig_dial(&rig, DIALLED, ACCEPTED);
    assert_true(rig_settle(&rig, 5000));
    rig_put(&rig, 0, "a", "0");
    rig_put(&rig, 1, "b", "1");
    assert_true(rig_settle(&rig, 5000));
    for (uint32_t i = 0; i < 60; i++) {
        rig_run(&rig, 1000); /* Until they have told each other that they agree. */
    }
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(channel_of(ACCEPTED)->compare->learn.state, MSY_LEARN_KNOWN);
    assert_int_equal(channel_of(DIALLED)->compare->learn.state, MSY_LEARN_KNOWN);
}

/* The peer was shown our digest, and nothing was tried yet. */
static void put_into(uint32_t node, enum msy_learn_state state, bool since_asked)
{
    struct msy_mesh *mesh = rig.nodes[node].mesh;
    struct msy_channel *channel = channel_of(node);
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    struct msy_compare_channel *compare = channel->compare;
    msy_learn_move(channel, MSY_LEARN_NEW);
    msy_learn_move(channel, state);
    compare->learn.waited = false;
    compare->learn.since_asked = since_asked;
    compare->show.since_none = true;
    compare->show.state = MSY_SHOW_DIGEST;
    assert_int_equal(msy_clock_digest(mesh, link_of(node), &space->vector, compare->show.clock),
                     MESHSYNC_OK);
}

static void each_arrow_has_its_cause(void **state)
{
    (void)state;
    uint32_t bad = 0;
    for (uint32_t i = 0; i < ARROWS; i++) {
        const struct arrow *arrow = &arrows[i];
        struct msy_mesh_event tick = {.type = MSY_MESH_TICK};
        open_two();
        put_into(arrow->who, arrow->from, arrow->to != MSY_LEARN_SINCE);
        arrow->peer(1 - arrow->who);
        rig_event(&rig, 1 - arrow->who, &tick);
        rig_run(&rig, rig.latency_ms); /* It came; no answer to what it led to has. */
        rig_event(&rig, arrow->who, &tick);
        if (channel_of(arrow->who)->compare->learn.state != arrow->to) {
            print_message("arrow %u: %d to %d led to %d\n", i, (int)arrow->from, (int)arrow->to,
                          (int)channel_of(arrow->who)->compare->learn.state);
            bad += 1;
        }
        rig_close(&rig);
    }
    assert_int_equal(bad, 0);
}

static bool has_row(uint32_t from, uint32_t to)
{
    for (uint32_t i = 0; i < ARROWS; i++) {
        if ((uint32_t)arrows[i].from == from && (uint32_t)arrows[i].to == to) {
            return true;
        }
    }
    return false;
}

static void every_arrow_has_a_row(void **state)
{
    (void)state;
    for (uint32_t from = 0; from < MSY_LEARN_STATE_COUNT; from++) {
        for (uint32_t to = 0; to < MSY_LEARN_STATE_COUNT; to++) {
            assert_int_equal(has_row(from, to),
                             msy_learn_may((enum msy_learn_state)from, (enum msy_learn_state)to));
        }
    }
}

/* Whatever the state was, both know each other's vector in the end. */
static void every_state_ends_in_knowing(void **state)
{
    (void)state;
    for (uint32_t from = MSY_LEARN_NEW; from < MSY_LEARN_STATE_COUNT; from++) {
        open_two();
        put_into(ACCEPTED, (enum msy_learn_state)from, false);
        rig_break(&rig, ACCEPTED, DIALLED, false);
        rig_put(&rig, DIALLED, "c", "later");
        for (uint32_t i = 0; i < 100 && !rig_same(&rig, 0, 1); i++) {
            rig_run(&rig, 1000);
        }
        assert_true(rig_settle(&rig, 10000));
        assert_true(rig_same(&rig, 0, 1));
        assert_true(channel_of(ACCEPTED)->vector_known && channel_of(DIALLED)->vector_known);
        rig_close(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_arrow_has_a_row),
        cmocka_unit_test(each_arrow_has_its_cause),
        cmocka_unit_test(every_state_ends_in_knowing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
