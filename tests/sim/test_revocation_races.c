/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests revocations that are concurrent with compaction, deletes, malicious members, forks, undo,
 * guards, feeds and other revocations. Each scenario must have the same outcome on all nodes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "sim/access_fixture.h"
#include "sim/faulty_member.h"

enum { BUT_D = BIT_ALL & ~BIT_D };

static meshsync_error error;
static uint32_t told_fork; /* Nodes, as bits. */

static void hear_alarm(void *user, uint32_t node, const char *words)
{
    (void)user;
    told_fork |= strstr(words, "signed two changes") != NULL ? 1u << node : 0;
}

static int begin(void **state)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    (void)state;
    told_fork = 0;
    club_compactable = true;
    club_begin(2);
    msy_sim_hook(club, &hooks);
    club_run(MINUTE_MS);
    return 0;
}

static int end(void **state)
{
    (void)state;
    meshsync_sim_free(club);
    return 0;
}

static void part(uint32_t group)
{
    club_link_groups(group, BIT_ALL & ~group, false);
}

static void heal(void)
{
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
}

static void put(uint32_t node, const char *key, const char *text)
{
    assert_int_equal(club_try_put(node, key, text), MESHSYNC_OK);
    club_run(1000);
}

static void del(uint32_t node, const char *key)
{
    assert_int_equal(meshsync_delete(club_space(node), "reg", meshsync_bytes_of(key), NULL, &error),
                     MESHSYNC_OK);
    club_run(1000);
}

static void put_out(uint32_t by, uint32_t node)
{
    assert_int_equal(
        meshsync_access_revoke(club_space(by), club_key_of(node), MESHSYNC_REVOKE_DEVICE, &error),
        MESHSYNC_OK);
}

/* Twice, for in a simulation no call waits for answers. */
static uint64_t compact(uint32_t node)
{
    uint64_t changes = 0;
    for (uint32_t i = 0; i < 2; i++) {
        meshsync_compact_report report = {.size = sizeof report};
        assert_int_equal(meshsync_space_compact(club_space(node), NULL, &report, &error),
                         MESHSYNC_OK);
        changes += report.changes;
        club_run(MINUTE_MS);
    }
    return changes;
}

/* All of a group agree, and show just this value at the key. */
static void all_read(uint32_t group, const char *key, const char *text)
{
    const meshsync_bytes name = meshsync_bytes_of(key);
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_entry entry;
        if ((group >> i & 1) != 0) {
            assert_int_equal(meshsync_sim_get(club, i, "reg", &(meshsync_path){&name, 1}, &entry),
                             MESHSYNC_OK);
            assert_int_equal(entry.siblings_count, 1);
            assert_true(msy_bytes_equal(entry.value.bytes, meshsync_bytes_of(text)));
        }
    }
    club_all_same(group);
}

static void give(uint32_t node, const struct forged *change)
{
    assert_int_equal(forge_deliver(club, node, &change, 1).accepted, 1);
}

/* ---- With compacting ---- */

static void test_s3_one_has_compacted_and_one_has_not(void **state)
{
    (void)state;
    club_write_over(A, "key");
    put(A, "key", "honest");
    club_run(MINUTE_MS);
    assert_true(compact(A) > 0);
    part(BIT_B | BIT_C | BIT_D);
    put(D, "key", "bad");
    del(D, "key");
    assert_true(compact(B) > 0);
    put_out(F, D);
    heal();
    all_read(BUT_D, "key", "honest");
}

static void test_b3_written_over_twice_and_compacted_in_between(void **state)
{
    (void)state;
    club_write_over(A, "key");
    put(A, "key", "old");
    club_run(MINUTE_MS);
    assert_true(compact(A) > 0);
    part(BIT_B | BIT_D);
    put(D, "key", "bad");
    (void)compact(B);
    put(B, "key", "new");
    put_out(F, D);
    heal();
    assert_true(compact(C) > 0);
    all_read(BUT_D, "key", "new");
}

/* D kills a value without naming it as a cause, and a checkpoint has the kill without the value. */
static void test_b4_a_liar_does_not_stop_compacting(void **state)
{
    static const uint8_t nil = 0xc0;
    struct forge forge;
    struct forged value;
    struct forged kill;
    (void)state;
    club_write_over(B, "often");
    club_run(MINUTE_MS);
    part(BIT_A);
    put(A, "key", "hidden");
    forge_last_local(club, A, &value);
    forge_init(&forge, club, D);
    forge_kill(&forge, &value.tip, 0);
    forge_op(&forge, "reg", MSY_OP_ERASE, "key", NULL, msy_bytes(&nil, 1));
    forge_finish(&forge, &kill);
    give(B, &kill);
    club_run(MINUTE_MS);
    assert_true(compact(B) > 0);
    heal();
    club_write_over(B, "often");
    club_run(5 * MINUTE_MS);
    assert_true(compact(B) > 0 && compact(A) > 0);
    club_all_show(BIT_ALL, "key", false);
    club_all_same(BIT_ALL);
    club_same(F, club_newcomer(B, 2));
    forge_fini(&forge);
}

static void test_b19_a_reader_compacts(void **state)
{
    (void)state;
    club_decide(F, C, MESHSYNC_ROLE_READER, OTHERS);
    club_write_over(B, "key");
    club_run(MINUTE_MS);
    assert_true(compact(C) >= 3);
    club_all_same(BIT_ALL);
}

static void test_b29_nobody_waits_for_the_recovery_key(void **state)
{
    (void)state;
    club_decide(R, D, MESHSYNC_ROLE_READER, OTHERS);
    club_write_over(B, "key");
    club_run(MINUTE_MS);
    assert_int_equal(meshsync_sim_crash(club, R, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_true(compact(B) >= 3);
}

/* Each side has an administrator, who removes a member of the other side. */
static void test_b36_two_sides_remove_and_compact_for_weeks(void **state)
{
    const uint32_t left = BIT_A | BIT_C;
    const uint32_t stay = BIT_ALL & ~(BIT_C | BIT_D);
    (void)state;
    club_decide(F, A, ALL, 2);
    club_decide(F, B, ALL, 2);
    club_write_over(F, "c");
    put(F, "c", "first");
    put(F, "d", "first");
    club_run(MINUTE_MS);
    assert_true(compact(A) > 0);
    part(left);
    put_out(A, D);
    put_out(B, C);
    club_write_over(C, "c");
    club_write_over(D, "d");
    club_write_over(A, "a");
    club_days_pass(21);
    (void)compact(A);
    (void)compact(B);
    heal();
    assert_true(compact(A) > 0 && compact(B) > 0);
    all_read(stay, "c", "first");
    all_read(stay, "d", "first");
    all_read(stay, "a", "a");
}

static void test_b45_phones_that_never_return_hold_nothing(void **state)
{
    (void)state;
    club_write_over(B, "key");
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(meshsync_sim_crash(club, club_newcomer(B, 2), MESHSYNC_SIM_KILL),
                         MESHSYNC_OK);
    }
    assert_true(compact(B) >= 3);
    club_write_over(B, "key");
    club_days_pass(15);
    assert_true(compact(B) >= 3);
}

/* ---- With deletes, liars and forks ---- */

static void test_s4_what_was_deleted_stays_deleted(void **state)
{
    (void)state;
    put(A, "key", "old");
    club_run(MINUTE_MS);
    part(BIT_B | BIT_D);
    put(D, "key", "bad");
    del(B, "key");
    put_out(F, D);
    heal();
    club_all_show(BUT_D, "key", false);
    club_all_same(BUT_D);
}

/* A gets the kill first, C the value. */
static void test_s5_a_kill_that_hides_its_cause(void **state)
{
    static const uint8_t nil = 0xc0;
    struct forge forge;
    struct forged value;
    struct forged kill;
    (void)state;
    club_link_groups(BIT_ALL, BIT_ALL, false);
    put(B, "key", "seen");
    forge_last_local(club, B, &value);
    forge_init(&forge, club, D);
    forge_kill(&forge, &value.tip, 0);
    forge_op(&forge, "reg", MSY_OP_ERASE, "key", NULL, msy_bytes(&nil, 1));
    forge_finish(&forge, &kill);
    give(A, &kill);
    give(A, &value);
    give(C, &value);
    assert_true(club_has(C, "key"));
    give(C, &kill);
    club_all_show(BIT_A | BIT_C, "key", false);
    heal();
    club_all_show(BIT_ALL, "key", false);
    club_all_same(BIT_ALL);
    forge_fini(&forge);
}

static void test_s6_both_sides_build_on_a_fork(void **state)
{
    struct forge forge;
    struct forged first;
    struct forged sides[2];
    (void)state;
    part(BIT_A | BIT_C);
    forge_init(&forge, club, D);
    forge_put(&forge, "reg", "first", "first");
    forge_finish(&forge, &first);
    for (uint32_t i = 0; i < 2; i++) {
        const uint32_t node = i == 0 ? A : B;
        forge_fork(&forge, &first);
        forge_put(&forge, "reg", i == 0 ? "left" : "right", "told");
        forge_finish(&forge, &sides[i]);
        give(node, &first);
        give(node, &sides[i]);
        put(node, i == 0 ? "a" : "b", "built");
    }
    heal();
    assert_int_equal(told_fork & (BIT_A | BIT_B), BIT_A | BIT_B);
    all_read(BIT_ALL, "left", "told");
    all_read(BIT_ALL, "right", "told");
    all_read(BIT_ALL, "a", "built");
    all_read(BIT_ALL, "b", "built");
    forge_fini(&forge);
}

/* ---- With other decisions, and with undo ---- */

/* A and B remove each other, and A removes D. C takes back what D wrote. The founder has seen none
 * of this, and removes A. The news come in each order of these three. */
static void test_s21_removals_and_an_undo_cross(void **state)
{
    static const uint32_t groups[] = {BIT_A, BIT_B, BIT_C | BIT_D};
    for (uint32_t order = 0; order < 6; order++) {
        meshsync_undo_selection chosen = {.size = sizeof chosen};
        if (order > 0) {
            (void)end(state);
            (void)begin(state);
        }
        club_decide(F, A, ALL, 2);
        club_decide(F, B, ALL, 2);
        put(F, "key", "honest");
        club_run(MINUTE_MS);
        club_link_groups(BIT_ALL, BIT_ALL, false);
        club_link_groups(BIT_C, BIT_D, true);
        club_decide(A, B, OUT, OTHERS);
        club_decide(B, A, OUT, OTHERS);
        club_decide(A, D, OUT, OTHERS);
        put(D, "key", "bad");
        club_run(MINUTE_MS);
        chosen.device = club_key_of(D);
        assert_int_equal(meshsync_undo(club_space(C), &chosen, NULL, &error), MESHSYNC_OK);
        put(D, "later", "counts");
        put_out(F, A);
        for (uint32_t i = 0; i < 3; i++) {
            club_link_groups(BIT_R, groups[(order + i * (order < 3 ? 1 : 2)) % 3], true);
            club_run(2 * MINUTE_MS);
        }
        heal();
        assert_false(club_access_at(R, A).member);
        assert_int_equal(club_access_at(R, B).level, 2);
        assert_true(club_access_at(R, D).member); /* Its removal went with its author. */
        all_read(BIT_ALL & ~BIT_A, "key", "honest");
        all_read(BIT_ALL & ~BIT_A, "later", "counts");
    }
}

static void test_b14_an_undo_brings_no_member_back(void **state)
{
    const meshsync_undo_selection all = {.size = sizeof all, .to = "week"};
    (void)state;
    put(A, "key", "old");
    club_run(MINUTE_MS);
    assert_int_equal(meshsync_tag_create(club_space(F), "week", NULL, NULL, NULL, &error),
                     MESHSYNC_OK);
    part(BIT_B | BIT_D);
    put(D, "bad", "bad");
    del(B, "bad");
    put(A, "key", "new");
    put_out(F, D);
    heal();
    assert_int_equal(meshsync_undo(club_space(F), &all, NULL, &error), MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_false(club_access_at(C, D).member);
    club_all_show(BUT_D, "bad", false);
    all_read(BUT_D, "key", "old");
}

/* ---- With policies and feeds ---- */

static void guard(void)
{
    const meshsync_policy policy = {.size = sizeof policy, .guard_keys = 2, .guard_percent = 10};
    assert_int_equal(meshsync_collection_set_policy(club_space(F), "reg", &policy, &error),
                     MESHSYNC_OK);
}

static void test_b6_no_guard_delays_a_removal(void **state)
{
    char key[8];
    (void)state;
    guard();
    club_run(MINUTE_MS);
    part(BIT_B | BIT_D);
    for (uint32_t i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        put(D, key, "bad");
    }
    assert_true(club_has(B, "k0"));
    put_out(F, D);
    heal();
    club_all_show(BUT_D, "k0", false);
    club_all_same(BUT_D);
}

static void test_b15_a_new_schema_drops_no_policy(void **state)
{
    meshsync_policy policy = {.size = sizeof policy};
    (void)state;
    part(BIT_B);
    guard();
    club_run(1000);
    assert_int_equal(
        meshsync_collection_set_priority(club_space(B), "reg", MESHSYNC_PRIORITY_BULK, &error),
        MESHSYNC_OK);
    heal();
    assert_int_equal(meshsync_collection_get_policy(club_space(B), "reg", &policy, &error),
                     MESHSYNC_OK);
    assert_int_equal(policy.guard_keys, 2);
    club_all_same(BIT_ALL);
}

/* Pushes leave out the first bytes of a change, which have its version. */
static void test_b16_a_decision_is_pushed_like_any_change(void **state)
{
    meshsync_sim_stats before = {.size = sizeof before};
    meshsync_sim_stats after = {.size = sizeof after};
    (void)state;
    put(F, "key", "first");
    assert_int_equal(meshsync_sim_get_stats(club, &before), MESHSYNC_OK);
    club_decide(F, D, MESHSYNC_ROLE_READER, OTHERS);
    club_run(1000);
    assert_int_equal(meshsync_sim_get_stats(club, &after), MESHSYNC_OK);
    assert_int_equal(club_access_at(C, D).actions, MESHSYNC_ROLE_READER);
    assert_int_equal(after.connections, before.connections);
}

static void test_b21_a_feed_is_told_to_read_again(void **state)
{
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    (void)state;
    part(BIT_B | BIT_D);
    put(D, "key", "bad");
    assert_int_equal(meshsync_space_cursor(club_space(B), &options.from, &error), MESHSYNC_OK);
    put_out(F, D);
    heal();
    assert_int_equal(meshsync_feed_open(club_space(B), &options, &feed, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_feed_next(feed, 0, &event, &error), MESHSYNC_OK);
    assert_int_equal(event.type, MESHSYNC_EVENT_OVERFLOW);
    meshsync_feed_close(feed);
    assert_false(club_has(B, "key"));
}

#define SCENARIO(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENARIO(test_s3_one_has_compacted_and_one_has_not),
        SCENARIO(test_b3_written_over_twice_and_compacted_in_between),
        SCENARIO(test_b4_a_liar_does_not_stop_compacting),
        SCENARIO(test_b19_a_reader_compacts),
        SCENARIO(test_b29_nobody_waits_for_the_recovery_key),
        SCENARIO(test_b36_two_sides_remove_and_compact_for_weeks),
        SCENARIO(test_b45_phones_that_never_return_hold_nothing),
        SCENARIO(test_s4_what_was_deleted_stays_deleted),
        SCENARIO(test_s5_a_kill_that_hides_its_cause),
        SCENARIO(test_s6_both_sides_build_on_a_fork),
        SCENARIO(test_s21_removals_and_an_undo_cross),
        SCENARIO(test_b14_an_undo_brings_no_member_back),
        SCENARIO(test_b6_no_guard_delays_a_removal),
        SCENARIO(test_b15_a_new_schema_drops_no_policy),
        SCENARIO(test_b16_a_decision_is_pushed_like_any_change),
        SCENARIO(test_b21_a_feed_is_told_to_read_again)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
