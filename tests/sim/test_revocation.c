/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests revoking devices while other nodes are offline or partitioned. All remaining members,
 * including a restarted one, must end with the same changes, rights and digest, and no node may
 * show writes made after the revocation. MESHSYNC_SEEDS sets the number of randomized meshes, and
 * MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "base/path_encoding.h"
#include "sim/access_fixture.h"
#include "sim/faulty_member.h"
#include "tries.h"
#include "wire/message.h"
#include "wire/msgpack_check.h"

/* ---- Stories ---- */

/* D is removed while B, C and R are cut off with it. It writes on, alone and through them, who do
 * not know yet; they pass that on, and learn what became of it. */
static void test_removed_while_others_slept(void **state)
{
    const uint32_t awake = BIT_F | BIT_A;
    (void)state;
    club_begin(2);
    club_put(D, "before");
    club_put(B, "kept");
    club_run(MINUTE_MS);
    club_link_groups(awake, BIT_ALL & ~awake, false);
    assert_int_equal(club_try_put(D, "kept", "lost"), MESHSYNC_OK); /* In place of B's. */
    club_put(D, "unseen");
    club_run(MINUTE_MS);
    assert_true(club_has(B, "unseen"));
    club_decide(F, D, OUT, OTHERS);
    club_run(MINUTE_MS);
    club_all_show(awake, "before", true);
    club_link_groups(BIT_D, BIT_ALL, false);
    club_put(D, "alone");
    club_link_groups(BIT_B | BIT_C | BIT_R, awake, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "before", true);
    club_all_show(BIT_ALL & ~BIT_D, "unseen", false);
    club_all_show(BIT_ALL & ~BIT_D, "kept", true); /* What it had replaced is back. */
    club_all_same(BIT_ALL & ~BIT_D);
    club_link_groups(BIT_D, BIT_ALL, true);
    club_put(A, "news");
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "alone", false);
    club_all_show(BIT_ALL & ~BIT_D, "news", true);
    assert_false(club_has(D, "news"));
    meshsync_sim_free(club);
}

static char alarm_words[256];

static void hear_alarm(void *user, uint32_t node, const char *words)
{
    (void)user;
    if (node == D) {
        (void)snprintf(alarm_words, sizeof alarm_words, "%s", words);
    }
}

/* D was away when it was removed. It learns that from the first member it meets: with the decision
 * itself, if it has all that this builds on, and else in words. */
static void test_removed_while_away(void **state)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    (void)state;
    for (uint32_t more = 0; more <= 1; more++) {
        club_begin(2);
        msy_sim_hook(club, &hooks);
        club_run(MINUTE_MS);
        club_link_groups(BIT_D, BIT_ALL, false);
        if (more != 0) {
            club_put(F, "not for D");
        }
        club_decide(F, D, OUT, OTHERS);
        club_run(MINUTE_MS);
        alarm_words[0] = 0;
        club_link_groups(BIT_D, BIT_A, true);
        club_run(5 * MINUTE_MS);
        assert_non_null(strstr(alarm_words, more != 0 ? "a member says that this device was removed"
                                                      : "this device is not in \"sim\" any more"));
        assert_int_equal(club_access_at(D, D).why,
                         more != 0 ? MSY_ACCESS_INVITED : MSY_ACCESS_REMOVED);
        assert_int_equal(club_try_put(D, "late", "late"), MESHSYNC_E_REFUSED);
        club_run(MINUTE_MS);
        assert_false(club_has(D, "not for D"));
        club_all_same(BIT_ALL & ~BIT_D);
        club_all_show(BIT_ALL & ~BIT_D, "late", false);
        meshsync_sim_free(club);
    }
}

/* Who is there hears of its removal, and is told so when it writes; then it is taken back, and what
 * it could write alone meanwhile counts again. */
static void test_taken_back(void **state)
{
    struct msy_tip tips[NODES];
    (void)state;
    club_begin(2);
    club_put(D, "before");
    club_run(MINUTE_MS);
    const uint32_t count = club_tips_of(F, D, tips);
    club_link_groups(BIT_D | BIT_C, BIT_ALL & ~(BIT_D | BIT_C), false);
    club_put(D, "meanwhile");
    club_run(MINUTE_MS);
    assert_int_equal(club_decide_from(F, D, OUT, OTHERS, tips, count), MESHSYNC_OK);
    club_link_groups(BIT_C, BIT_ALL & ~BIT_D, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "meanwhile", false);
    assert_int_equal(club_try_put(D, "told", "told"), MESHSYNC_E_REFUSED);
    assert_int_equal(club_decide_from(F, D, ALL, OTHERS, tips, count), MESHSYNC_OK);
    club_link_groups(BIT_D, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL, "meanwhile", true);
    club_put(D, "again");
    club_run(MINUTE_MS);
    club_all_show(BIT_ALL, "again", true);
    club_all_same(BIT_ALL);
    meshsync_sim_free(club);
}

/* In the session in which D has objected, C tells it of the next removal, and hears it no more. */
static void remove_again(void)
{
    struct msy_tip tips[NODES];
    struct forge forge;
    struct forged late;
    const struct forged *given = &late;
    club_link_groups(BIT_D, BIT_ALL & ~BIT_C, false);
    club_decide(F, D, OUT, OTHERS);
    club_link_groups(BIT_C, BIT_F, true);
    club_run(5 * MINUTE_MS);
    assert_int_equal(club_access_at(D, D).why, MSY_ACCESS_REMOVED);
    const uint32_t count = club_tips_of(C, D, tips);
    forge_init(&forge, club, D);
    forge_put(&forge, "reg", "late", "text");
    forge_finish(&forge, &late);
    assert_int_equal(forge_deliver(club, D, &given, 1).accepted, 1);
    club_run(MINUTE_MS);
    assert_int_equal(club_tips_of(C, D, tips), count);
    forge_fini(&forge);
}

/* C knows that D was removed, and then meets nobody but D, which knows better: it was taken back,
 * or who removed it had lost that right. */
static void test_news_of_a_return_come_by_who_returned(void **state)
{
    enum { TAKEN_BACK, WITHOUT_FORCE, OUT_AGAIN, CASES };
    (void)state;
    for (uint32_t i = 0; i < CASES; i++) {
        club_begin(2);
        club_decide(F, A, ALL, 2);
        club_run(MINUTE_MS);
        club_link_groups(BIT_A | BIT_C, BIT_ALL & ~(BIT_A | BIT_C), i != WITHOUT_FORCE);
        club_decide(A, D, OUT, OTHERS);
        club_run(MINUTE_MS);
        assert_int_equal(club_access_at(C, D).why, MSY_ACCESS_REMOVED);
        club_link_groups(BIT_C | BIT_A, BIT_ALL, false);
        club_decide(F, i == WITHOUT_FORCE ? A : D, ALL, OTHERS);
        club_put(F, "news");
        club_run(5 * MINUTE_MS);
        club_link_groups(BIT_C, BIT_D, true);
        club_run(5 * MINUTE_MS);
        assert_true(club_access_at(C, D).member && club_has(C, "news"));
        club_put(C, "answer");
        club_run(MINUTE_MS);
        assert_true(club_has(F, "answer"));
        if (i == OUT_AGAIN) {
            remove_again();
        }
        meshsync_sim_free(club);
    }
}

/* By the founder. */
static meshsync_status grant(uint32_t node, uint64_t rights)
{
    const meshsync_grant wish = {
        .size = sizeof wish, .device = club_key_of(node), .rights = rights};
    return meshsync_access_grant(club_space(F), &wish, NULL);
}

/* A member that is no administrator says that D is out, and was from the start. That has no force,
 * and gets none when the founder decides about D. */
static void test_a_removal_without_force_cuts_nothing_off(void **state)
{
    meshsync_error error = {0};
    (void)state;
    for (uint32_t removes = 0; removes < 2; removes++) {
        club_begin(2);
        club_put(D, "before");
        club_run(MINUTE_MS);
        assert_int_equal(club_decide_from(C, D, OUT, OTHERS, NULL, 0), MESHSYNC_OK);
        club_run(MINUTE_MS);
        assert_int_equal(removes == 1 ? meshsync_access_revoke(club_space(F), club_key_of(D),
                                                               MESHSYNC_REVOKE_DEVICE, &error)
                                      : grant(D, MESHSYNC_ROLE_READER),
                         MESHSYNC_OK);
        club_run(MINUTE_MS);
        club_all_show(BIT_ALL & ~BIT_D, "before", true);
        meshsync_sim_free(club);
    }
}

/* A changed program can let a device in by a decision alone. */
static void test_a_device_without_a_ticket_goes_with_who_let_it_in(void **state)
{
    meshsync_error error = {0};
    uint32_t made = 0;
    (void)state;
    club_begin(2);
    assert_int_equal(meshsync_sim_node_add(club, &made, &error), MESHSYNC_OK);
    assert_int_equal(club_decide_from(D, made, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_true(club_access_at(F, made).member);
    assert_int_equal(
        meshsync_access_revoke(club_space(F), club_key_of(D), MESHSYNC_REVOKE_INVITED, &error),
        MESHSYNC_OK);
    assert_false(club_access_at(F, made).member);
    meshsync_sim_free(club);
}

/* Two administrators remove D, each with what it has. Taking D back lets all count again. */
static void test_taken_back_after_two_removals(void **state)
{
    meshsync_error error = {0};
    (void)state;
    club_begin(2);
    club_decide(F, A, ALL, 2);
    club_run(MINUTE_MS);
    club_link_groups(BIT_A, BIT_ALL, false);
    club_put(D, "seen by one");
    assert_int_equal(meshsync_sim_crash(club, D, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(club, D, &error), MESHSYNC_OK);
    club_put(D, "in another epoch");
    club_run(MINUTE_MS);
    club_decide(A, D, OUT, OTHERS);
    club_decide(F, D, OUT, OTHERS);
    club_link_groups(BIT_A, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "seen by one", false);
    assert_int_equal(grant(D, MESHSYNC_ROLE_WRITER), MESHSYNC_OK);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL, "seen by one", true);
    club_all_show(BIT_ALL, "in another epoch", true);
    club_all_same(BIT_ALL);
    meshsync_sim_free(club);
}

/* A and B administer on one level, and remove each other: both stay until somebody above
 * decides. */
static void test_equals_and_the_recovery_key(void **state)
{
    (void)state;
    club_begin(2);
    club_decide(F, A, ALL, 2);
    club_decide(F, B, ALL, 2);
    club_run(MINUTE_MS);
    club_link_groups(BIT_A | BIT_C, BIT_ALL & ~(BIT_A | BIT_C), false);
    club_decide(A, B, OUT, OTHERS);
    club_decide(B, A, OUT, OTHERS);
    club_decide(A, D, OUT, OTHERS);
    club_decide(B, F, OUT, OTHERS);
    club_run(MINUTE_MS);
    club_put(A, "a");
    club_put(B, "b");
    club_put(D, "d");
    club_link_groups(BIT_A | BIT_C, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "a", true);
    club_all_show(BIT_ALL & ~BIT_D, "b", true);
    club_all_show(BIT_ALL & ~BIT_D, "d", false);
    club_all_same(BIT_ALL & ~BIT_D);
    club_decide(R, F, OUT, OTHERS); /* Somebody has the founder's device. */
    club_run(MINUTE_MS);
    assert_int_equal(club_try_put(F, "thief", "thief"), MESHSYNC_E_REFUSED);
    assert_int_equal(club_access_at(C, F).why, MSY_ACCESS_REMOVED);
    assert_int_equal(club_access_at(C, A).level, 2); /* What the founder had decided stands. */
    club_all_same(BIT_ALL & ~BIT_D & ~BIT_F);
    meshsync_sim_free(club);
}

/* D signs a second change number 2 after its removal, which names what came before the cut as its
 * past: that is none of what the decision left as it was. */
static void test_a_fork_behind_the_cut(void **state)
{
    static const char *const keys[] = {"one", "two", "three"};
    struct forge forge;
    struct forged changes[5];
    struct forged stricter;
    struct msy_tip tips[NODES];
    const struct forged *given[5];
    (void)state;
    club_begin(2);
    club_run(MINUTE_MS);
    const uint32_t count = club_tips_of(F, D, tips); /* By which it joined. */
    forge_init(&forge, club, D);
    for (uint32_t i = 0; i < 5; i++) {
        given[i] = &changes[i];
        if (i == 3) {
            forge_fork(&forge, &changes[0]);
        }
        forge_put(&forge, "reg", i < 3 ? keys[i] : "fork", "text");
        forge_finish(&forge, &changes[i]);
    }
    assert_int_equal(forge_deliver(club, A, given, 3).accepted, 3);
    club_run(MINUTE_MS);
    club_decide(F, D, OUT, OTHERS);
    club_run(MINUTE_MS);
    club_link_groups(BIT_C, BIT_ALL, false);
    assert_int_equal(forge_deliver(club, F, given + 3, 2).accepted, 2);
    club_run(MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "fork", false);
    for (uint32_t i = 0; i < 3; i++) {
        club_all_show(BIT_ALL & ~BIT_D, keys[i], true);
    }
    tips[count] = changes[0].tip;
    /* Another cut. C hears of it and of the fork at once: its chains get new names meanwhile. */
    assert_int_equal(club_decide_from(F, D, OUT, OTHERS, tips, count + 1), MESHSYNC_OK);
    forge_last_local(club, F, &stricter);
    given[2] = given[3];
    given[3] = given[4];
    given[4] = &stricter;
    assert_int_equal(forge_deliver(club, C, given + 2, 3).accepted, 3);
    club_run(MINUTE_MS);
    for (uint32_t i = 0; i < 3; i++) {
        club_all_show(BIT_ALL & ~BIT_D, keys[i], i == 0);
    }
    club_link_groups(BIT_C, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_same(BIT_ALL & ~BIT_D);
    forge_fini(&forge);
    meshsync_sim_free(club);
}

/* C comes in by a ticket of A, and writes. */
static void begin_with_a_guest(void)
{
    static const uint8_t invitation[] = {0x94, 1, 0, 0, 0};
    meshsync_sim_options options;
    meshsync_error error = {0};
    struct msy_buf array;
    uint8_t invite[32];
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = C + 1;
    assert_int_equal(meshsync_sim_new(&options, &club, &error), MESHSYNC_OK);
    club->space_version = 2;
    assert_int_equal(meshsync_sim_space_create(club, F, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_collection_create(club, F, &club_collection, &error),
                     MESHSYNC_OK);
    for (uint32_t i = 1; i <= C; i++) {
        if (i == C) {
            club->tickets[0].invite_seed[0] ^= 1;
            msy_sign_public(invite, club->tickets[0].invite_seed);
            msy_buf_init(&array, &club->alloc, 64);
            assert_int_equal(msy_buf_append(&array, invitation, sizeof invitation), MESHSYNC_OK);
            assert_int_equal(club_commit_record(A, "invite", invite, &array), MESHSYNC_OK);
            msy_buf_fini(&array);
        }
        assert_int_equal(meshsync_sim_space_join(club, i, &error), MESHSYNC_OK);
        for (uint32_t k = 0; k < i; k++) {
            assert_int_equal(meshsync_sim_dial(club, (meshsync_sim_pair){i, k}), MESHSYNC_OK);
        }
        club_run(MINUTE_MS);
    }
    club_put(C, "guest");
    club_run(MINUTE_MS);
    assert_true(club_has(B, "guest"));
}

/* A is no administrator. It ends its ticket, and says that this was before C came. */
static void test_an_inviter_puts_no_guest_out(void **state)
{
    const struct msy_decision_invite ended = {.expires_ms = 1, .actions = ALL};
    struct msy_buf array;
    uint8_t invite[32];
    (void)state;
    begin_with_a_guest();
    msy_sign_public(invite, club->tickets[0].invite_seed);
    msy_buf_init(&array, &club->alloc, 256);
    assert_int_equal(msy_decision_write_invite(&ended, &array), MESHSYNC_OK);
    assert_int_equal(club_commit_record(A, "invite", invite, &array), MESHSYNC_OK);
    msy_buf_fini(&array);
    club_run(MINUTE_MS);
    assert_true(club_access_at(F, C).member && club_has(F, "guest"));
    const uint32_t late = club_newcomer(B, 2);
    assert_false(club_access_at(F, late).member); /* The ticket has ended all the same. */
    meshsync_sim_free(club);
}

/* The clock of the guest is some seconds ahead, so its record is stamped after the withdrawal. */
static void test_a_ticket_is_withdrawn_right_after_its_use(void **state)
{
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_error error = {0};
    uint32_t made = 0;
    (void)state;
    club_begin(2);
    assert_int_equal(meshsync_sim_node_add(club, &made, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_clock_jump(club, made, 30000), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_space_join(club, made, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_dial(club, (meshsync_sim_pair){made, F}), MESHSYNC_OK);
    club_run(5000);
    assert_true(club_access_at(F, made).member);
    assert_int_equal(meshsync_invite_next(club_space(F), &invite, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_invite_withdraw(club_space(F), invite.id, &error), MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_true(club_access_at(F, made).member);
    assert_false(club_access_at(F, club_newcomer(B, 2)).member);
    meshsync_sim_free(club);
}

/* The ticket ends with A's right to invite. What C wrote before a decision about it stays. */
static void test_a_decision_keeps_what_a_guest_had_written(void **state)
{
    enum { WITH_INVITED, NARROWED, REMOVED, INVITER_NARROWED, CASES };
    meshsync_error error = {0};
    (void)state;
    for (uint32_t i = 0; i < CASES; i++) {
        begin_with_a_guest();
        if (i != WITH_INVITED) {
            club_decide(F, C, i == REMOVED ? OUT : MESHSYNC_ROLE_WRITER, OTHERS);
        }
        const meshsync_revoke who =
            i == WITH_INVITED ? MESHSYNC_REVOKE_INVITED : MESHSYNC_REVOKE_DEVICE;
        assert_int_equal(i == INVITER_NARROWED
                             ? grant(A, MESHSYNC_ROLE_WRITER)
                             : meshsync_access_revoke(club_space(F), club_key_of(A), who, &error),
                         MESHSYNC_OK);
        club_run(MINUTE_MS);
        assert_int_equal(club_access_at(B, C).member, i == NARROWED || i == INVITER_NARROWED);
        assert_true(club_has(F, "guest") && club_has(B, "guest"));
        meshsync_sim_free(club);
    }
}

/* C joined by an invitation of A. When A is removed C is out, too, until somebody lets it in. */
static void test_a_removed_inviter(void **state)
{
    (void)state;
    begin_with_a_guest();
    club_decide(F, A, OUT, OTHERS);
    club_run(MINUTE_MS);
    assert_false(club_has(B, "guest"));
    assert_int_equal(club_access_at(B, C).why, MSY_ACCESS_CLOSED);
    assert_int_equal(club_try_put(C, "more", "more"), MESHSYNC_E_REFUSED);
    club_decide(B, C, ALL, OTHERS); /* No administrator: it leaves nothing as it was. */
    club_run(MINUTE_MS);
    assert_int_equal(club_access_at(F, C).why, MSY_ACCESS_CLOSED);
    assert_int_equal(club_decide_from(B, C, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
    club_run(5 * MINUTE_MS);
    assert_int_equal(club_access_at(F, C).why, MSY_ACCESS_ADMITTED);
    assert_true(club_has(B, "guest"));
    club_put(C, "back");
    club_run(MINUTE_MS);
    assert_true(club_has(F, "back"));
    meshsync_sim_free(club);
}

/* ---- Drawn meshes ---- */

enum { MESHES_DEFAULT = 20, MESHES_SEED = 500, MESH_STEPS = 80, MESH_QUIET_MINUTES = 15 };

/* Nobody knows beforehand who is in at the end: whoever the recovery key's node says. */
static void test_drawn_meshes(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", MESHES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", MESHES_SEED);
    uint32_t out = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        club_seed = base + i + 1;
        club_begin(2);
        club_decide(F, A, ALL, 2);
        club_run(MINUTE_MS);
        for (uint32_t k = 0; k < MESH_STEPS; k++) {
            club_act();
        }
        club_link_groups(BIT_ALL, BIT_ALL, true);
        club_run(MESH_QUIET_MINUTES * MINUTE_MS);
        out += club_members_same(R);
        meshsync_sim_free(club);
    }
    club_seed = 0;
    print_message("%llu meshes, %u devices were out at the end\n", (unsigned long long)count, out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_removed_while_others_slept),
        cmocka_unit_test(test_removed_while_away),
        cmocka_unit_test(test_taken_back),
        cmocka_unit_test(test_news_of_a_return_come_by_who_returned),
        cmocka_unit_test(test_a_removal_without_force_cuts_nothing_off),
        cmocka_unit_test(test_a_device_without_a_ticket_goes_with_who_let_it_in),
        cmocka_unit_test(test_taken_back_after_two_removals),
        cmocka_unit_test(test_equals_and_the_recovery_key),
        cmocka_unit_test(test_a_fork_behind_the_cut),
        cmocka_unit_test(test_a_removed_inviter),
        cmocka_unit_test(test_an_inviter_puts_no_guest_out),
        cmocka_unit_test(test_a_ticket_is_withdrawn_right_after_its_use),
        cmocka_unit_test(test_a_decision_keeps_what_a_guest_had_written),
        cmocka_unit_test_teardown(test_drawn_meshes, club_tell_seed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
