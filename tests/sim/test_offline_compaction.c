/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests nodes that are offline while others compact. No deleted value may reappear, and no write
 * that the others had not seen may be lost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "sim/access_fixture.h"

static meshsync_error error;

static void remove_key(uint32_t node, const char *key)
{
    assert_int_equal(meshsync_delete(club_space(node), "reg", meshsync_bytes_of(key), NULL, &error),
                     MESHSYNC_OK);
}

/* As a user does it: what peers lack is kept for 14 days. */
static uint64_t compact(uint32_t node)
{
    meshsync_compact_report report = {.size = sizeof report};
    assert_int_equal(meshsync_space_compact(club_space(node), NULL, &report, &error), MESHSYNC_OK);
    return report.changes;
}

static void link_to(uint32_t from, uint32_t to, bool up)
{
    const meshsync_sim_pair pair = {from, to};
    assert_int_equal(up ? meshsync_sim_heal(club, pair) : meshsync_sim_cut(club, pair),
                     MESHSYNC_OK);
    assert_int_equal(up ? meshsync_sim_dial(club, pair) : MESHSYNC_OK, MESHSYNC_OK);
}

/* The value stays whole in the log, as the first of its actor. The delete is a name. */
static void test_a_newcomer_changes_to_a_peer_that_forgot_a_delete(void **state)
{
    (void)state;
    club_begin(1);
    club_put(A, "key");
    club_run(MINUTE_MS);
    club_link_groups(BIT_B, BIT_ALL, false);
    remove_key(A, "key");
    club_put(A, "other");
    club_run(MINUTE_MS);
    assert_int_equal(msy_sim_compact(club, C, UINT64_MAX, &error), MESHSYNC_OK);
    const uint32_t late = club_newcomer(B, 1);
    assert_true(club_has(late, "key"));
    link_to(late, B, false);
    link_to(late, C, true);
    club_run(5 * MINUTE_MS);
    assert_false(club_has(late, "key"));
    club_same(C, late);
    meshsync_sim_free(club);
}

static void test_two_sides_compact_while_they_are_apart(void **state)
{
    const uint32_t left = BIT_F | BIT_A | BIT_B;
    (void)state;
    club_begin(1);
    club_put(A, "of the left");
    club_put(C, "of the right");
    club_run(MINUTE_MS);
    club_link_groups(left, BIT_ALL & ~left, false);
    remove_key(A, "of the right");
    club_write_over(A, "both");
    remove_key(C, "of the left");
    club_write_over(C, "both");
    club_put(C, "new");
    club_run(MINUTE_MS);
    club_days_pass(15);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(compact(i) >= 4);
    }
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(10 * MINUTE_MS);
    club_all_show(BIT_ALL, "of the left", false);
    club_all_show(BIT_ALL, "of the right", false);
    club_all_show(BIT_ALL, "both", true);
    club_all_show(BIT_ALL, "new", true);
    club_all_same(BIT_ALL);
    meshsync_sim_free(club);
}

/* Only D has what C wrote, and C is lost. The others compact without either. */
static void test_a_sleeper_brings_the_change_of_a_lost_device(void **state)
{
    const uint32_t rest = BIT_ALL & ~(BIT_C | BIT_D);
    (void)state;
    club_begin(1);
    club_write_over(A, "key");
    club_run(MINUTE_MS);
    club_link_groups(BIT_C | BIT_D, rest, false);
    club_put(C, "acknowledged");
    club_run(MINUTE_MS);
    club_link_groups(BIT_C, BIT_ALL, false);
    club_write_over(A, "key");
    club_run(MINUTE_MS);
    club_days_pass(15);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true((rest >> i & 1) == 0 || compact(i) >= 8);
    }
    club_link_groups(BIT_D, rest, true);
    club_run(10 * MINUTE_MS);
    club_all_show(rest | BIT_D, "acknowledged", true);
    club_all_same(rest | BIT_D);
    meshsync_sim_free(club);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_newcomer_changes_to_a_peer_that_forgot_a_delete),
        cmocka_unit_test(test_two_sides_compact_while_they_are_apart),
        cmocka_unit_test(test_a_sleeper_brings_the_change_of_a_lost_device),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
