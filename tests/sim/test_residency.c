/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a space with a required label sends no change to a device that lacks the label, even
 * if that device ignores the requirement, and that the labelled devices converge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "sim/access_fixture.h"

enum { PROMPT_MS = 1000, SETTLE_MS = 20000, SEEDS = 6, STEPS = 40 };

/* A to D join and dial each other. D has removed the label from its ticket. */
static void begin(void)
{
    club_prepare(3);
    memcpy(club->space_terms.label, "eu", 3);
    assert_int_equal(meshsync_sim_space_create(club, F, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_collection_create(club, F, &club_collection, NULL), MESHSYNC_OK);
    club_put(F, "secret");
    for (uint32_t i = A; i <= D; i++) {
        if (i == D) {
            club->tickets[0].label[0] = 0;
        }
        assert_int_equal(meshsync_sim_space_join(club, i, NULL), MESHSYNC_OK);
        for (uint32_t k = 0; k < i; k++) {
            assert_int_equal(meshsync_sim_dial(club, (meshsync_sim_pair){i, k}), MESHSYNC_OK);
        }
    }
    club_run(SETTLE_MS);
}

static meshsync_status grant(uint32_t by, uint32_t device, const char *label)
{
    const meshsync_grant wish = {.size = sizeof wish,
                                 .device = club_key_of(device),
                                 .rights = MESHSYNC_ROLE_MEMBER,
                                 .label = label};
    return meshsync_access_grant(club_space(by), &wish, NULL);
}

static void assert_nothing_received(uint32_t node)
{
    struct msy_tip tips[NODES];
    assert_int_equal(club_tips_of(node, F, tips), 0);
    assert_false(club_has(node, "early"));
}

static void test_only_a_grant_with_the_label_admits(void **state)
{
    (void)state;
    begin();
    assert_int_equal(meshsync_sim_collection_create(club, A, &club_collection, NULL), MESHSYNC_OK);
    club_put(A, "early");
    assert_int_equal(grant(F, A, NULL), MESHSYNC_E_REFUSED);
    assert_int_equal(grant(F, A, "us"), MESHSYNC_E_INVALID);
    club_run(10 * MINUTE_MS);
    assert_false(club_has(A, "secret"));
    assert_int_equal(grant(F, A, "eu"), MESHSYNC_OK);
    club_run(PROMPT_MS);
    assert_true(club_has(A, "secret"));
    assert_true(club_has(F, "early"));
    assert_int_equal(club_decide_from(A, B, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
    club_run(SETTLE_MS);
    for (uint32_t i = B; i <= D; i++) {
        assert_nothing_received(i);
    }
    club_decide(F, A, ALL, OTHERS); /* A decision without the label removes the device. */
    club_put(F, "later");
    club_run(SETTLE_MS);
    assert_false(club_has(A, "later"));
    assert_int_equal(club_access_at(F, A).why, MSY_ACCESS_REMOVED);
    meshsync_sim_free(club);
}

static void test_an_edited_ticket_does_not_lift_the_requirement(void **state)
{
    meshsync_space_info info = {.size = sizeof info};
    (void)state;
    begin();
    assert_int_equal(grant(F, D, "eu"), MESHSYNC_OK);
    club_run(SETTLE_MS);
    assert_true(club_has(D, "secret"));
    assert_int_equal(meshsync_space_get_info(club_space(D), &info, NULL), MESHSYNC_OK);
    assert_string_equal(info.label, "eu");
    for (uint32_t i = A; i <= C; i++) {
        assert_nothing_received(i);
    }
    meshsync_sim_free(club);
}

static void act(void)
{
    const uint32_t node = (uint32_t)meshsync_sim_draw(club, D + 1);
    const uint32_t side = (uint32_t)meshsync_sim_draw(club, BIT_ALL);
    const uint32_t subject = A + node % 2;
    switch (meshsync_sim_draw(club, 6)) {
    case 0: assert_int_equal(grant(F, subject, "eu"), MESHSYNC_OK); break;
    case 1:
        if (club_access_at(F, subject).member) {
            club_decide(F, subject, OUT, OTHERS);
        }
        break;
    case 2: club_link_groups(side, BIT_ALL & ~side, false); break;
    case 3: club_link_groups(side, BIT_ALL, true); break;
    case 4:
        assert_int_equal(meshsync_sim_crash(club, node, MESHSYNC_SIM_POWER), MESHSYNC_OK);
        assert_int_equal(meshsync_sim_restart(club, node, NULL), MESHSYNC_OK);
        break;
    default:
        if (club_has(subject, "secret")) {
            (void)club_try_put(subject, "early", "x"); /* A revoked device is refused. */
        }
    }
    club_run(meshsync_sim_draw(club, 3000));
}

static void test_random_grants_partitions_and_crashes(void **state)
{
    (void)state;
    for (club_seed = 1; club_seed <= SEEDS; club_seed++) {
        begin();
        for (uint32_t i = 0; i < STEPS; i++) {
            act();
        }
        assert_int_equal(grant(F, A, "eu"), MESHSYNC_OK);
        assert_int_equal(grant(F, B, "eu"), MESHSYNC_OK);
        club_link_groups(BIT_ALL, BIT_ALL, true);
        club_run(3 * MINUTE_MS);
        club_all_same(BIT_F | BIT_A | BIT_B);
        assert_nothing_received(C);
        assert_nothing_received(D);
        meshsync_sim_free(club);
    }
    club_seed = 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_grant_with_the_label_admits),
        cmocka_unit_test(test_an_edited_ticket_does_not_lift_the_requirement),
        cmocka_unit_test_teardown(test_random_grants_partitions_and_crashes, club_tell_seed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
