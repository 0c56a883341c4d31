/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests upgrading a version 1 space while its members write, are offline, run an older release or
 * have compacted. No data may be lost, and devices must be revocable afterwards. MESHSYNC_SEEDS
 * sets the number of randomized meshes, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "sim/access_fixture.h"
#include "sim/faulty_member.h"
#include "tries.h"
#include "wire/message.h"

static meshsync_error error;
static uint32_t told_lost;    /* Nodes that said that a decision met compacted history, as bits. */
static uint32_t told_removed; /* And that they were removed. */
static uint32_t told_else;

static void hear_alarm(void *user, uint32_t node, const char *words)
{
    (void)user;
    if (club_names_revoked_signer(words)) {
        return;
    }
    uint32_t *told = strstr(words, "history is compacted") != NULL ? &told_lost
                     : strstr(words, "this device") != NULL        ? &told_removed
                                                                   : &told_else;
    *told |= 1u << node;
}

static void begin(void)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    told_lost = 0;
    told_removed = 0;
    told_else = 0;
    club_begin(1);
    msy_sim_hook(club, &hooks);
    club_run(MINUTE_MS);
}

static meshsync_status upgrade(uint32_t node)
{
    return meshsync_space_upgrade(club_space(node), MESHSYNC_UPGRADE_ANYWAY, &error);
}

static meshsync_status put_out(uint32_t node)
{
    return meshsync_access_revoke(club_space(F), club_key_of(node), MESHSYNC_REVOKE_DEVICE, &error);
}

static void install(uint32_t node, uint64_t lacks)
{
    const meshsync_sim_protocol protocol = {.size = sizeof protocol, .lacks = lacks};
    assert_int_equal(meshsync_sim_crash(club, node, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_protocol_set(club, node, &protocol), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(club, node, &error), MESHSYNC_OK);
}

/* ---- Stories ---- */

static void test_devices_can_be_removed_afterwards(void **state)
{
    (void)state;
    begin();
    club_put(D, "before");
    club_run(MINUTE_MS);
    assert_int_equal(put_out(D), MESHSYNC_E_REFUSED);
    assert_non_null(strstr(error.message, "space upgrade"));
    assert_int_equal(upgrade(A), MESHSYNC_E_REFUSED);
    assert_non_null(strstr(error.message, "it founded the space"));
    club_link_groups(BIT_C | BIT_D, BIT_ALL, false);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    club_put(C, "crossing");
    club_put(D, "unseen");
    club_run(MINUTE_MS);
    assert_int_equal(club_version_at(A), 2);
    assert_int_equal(club_version_at(C), 1);
    assert_int_equal(upgrade(A), MESHSYNC_OK); /* There is nothing to do. */
    assert_int_equal(put_out(D), MESHSYNC_OK);
    club_run(MINUTE_MS);
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "before", true);
    club_all_show(BIT_ALL & ~BIT_D, "crossing", true);
    club_all_show(BIT_ALL & ~BIT_D, "unseen", false);
    club_all_same(BIT_ALL & ~BIT_D);
    assert_int_equal(told_removed, BIT_D); /* Though it never heard of the upgrade. */
    assert_int_equal(told_lost | told_else, 0);
    meshsync_sim_free(club);
}

/* A thief writes over a value. B, who has not heard of the upgrade, deletes the key. */
static void test_what_was_deleted_in_version_1_stays_deleted(void **state)
{
    (void)state;
    begin();
    club_put(A, "key");
    club_run(MINUTE_MS);
    club_link_groups(BIT_B | BIT_D, BIT_ALL & ~(BIT_B | BIT_D), false);
    club_put(D, "key");
    club_run(MINUTE_MS);
    assert_int_equal(meshsync_delete(club_space(B), "reg", meshsync_bytes_of("key"), NULL, &error),
                     MESHSYNC_OK);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    assert_int_equal(put_out(D), MESHSYNC_OK);
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "key", false);
    meshsync_sim_free(club);
}

static meshsync_status set_guard(uint32_t node, uint64_t keys)
{
    const meshsync_policy policy = {.size = sizeof policy, .guard_keys = keys};
    return meshsync_collection_set_policy(club_space(node), "reg", &policy, &error);
}

static void all_guard(uint64_t keys)
{
    club_run(5 * MINUTE_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_policy policy = {.size = sizeof policy};
        assert_int_equal(meshsync_collection_get_policy(club_space(i), "reg", &policy, &error),
                         MESHSYNC_OK);
        assert_int_equal(policy.guard_keys, keys);
    }
}

/* In a space that began with version 2 only administrators set policies. */
static void test_members_keep_the_right_to_policies(void **state)
{
    (void)state;
    begin();
    assert_int_equal(set_guard(A, 10), MESHSYNC_OK);
    all_guard(10);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    all_guard(10);
    assert_int_equal(set_guard(B, 20), MESHSYNC_OK);
    all_guard(20);
    club_link_groups(BIT_B, BIT_ALL, false);
    club_decide(F, B, MESHSYNC_ROLE_WRITER, OTHERS);
    assert_int_equal(set_guard(B, 30), MESHSYNC_OK);
    club_link_groups(BIT_B, BIT_ALL, true);
    all_guard(20);
    assert_int_equal(set_guard(B, 40), MESHSYNC_E_REFUSED);
    club_all_same(BIT_ALL);
    meshsync_sim_free(club);
}

/* D runs a release that is refused. It keeps the upgrade from being the default, and loses neither
 * its writes nor its access. */
static void test_an_old_member_is_heard_once_upgraded(void **state)
{
    (void)state;
    begin();
    install(D, MSY_FEATURES_REQUIRED);
    club_run(MINUTE_MS);
    assert_int_equal(meshsync_space_upgrade(club_space(F), MESHSYNC_UPGRADE_IF_READY, &error),
                     MESHSYNC_E_STATE);
    assert_non_null(strstr(error.message, "would stop syncing"));
    assert_int_equal(club_version_at(F), 1);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    club_put(A, "new");
    club_run(MINUTE_MS);
    club_put(A, "newer");
    club_put(D, "old");
    club_run(MINUTE_MS);
    assert_false(club_has(A, "old"));
    assert_int_equal(club_version_at(D), 1);
    assert_false(club_has(D, "newer"));
    install(D, 0);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL, "newer", true);
    club_all_show(BIT_ALL, "old", true);
    club_all_same(BIT_ALL);
    assert_int_equal(told_lost | told_removed | told_else, 0);
    meshsync_sim_free(club);
}

/* A member signs an upgrade. It waits, and means nothing when the founder's has come. */
static void test_only_the_founder_upgrades(void **state)
{
    static const uint8_t record[] = {0xc7, 3, 2, 0x92, 1, 2};
    struct forge forge;
    struct forged change;
    const struct forged *given = &change;
    (void)state;
    begin();
    forge_init(&forge, club, D);
    forge_op(&forge, "", MSY_OP_VALUE, "upgrade", NULL, msy_bytes(record, sizeof record));
    forge.header.version = 2;
    forge_finish(&forge, &change);
    assert_int_equal(forge_deliver(club, A, &given, 1).pending, 1);
    club_run(MINUTE_MS);
    assert_int_equal(club_version_at(A), 1);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_int_equal(forge_deliver(club, B, &given, 1).duplicate, 1);
    assert_int_equal(club_access_at(B, D).level, OTHERS);
    club_all_same(BIT_ALL);
    forge_fini(&forge);
    meshsync_sim_free(club);
}

/* Old nodes would refuse it, and all that builds on it. */
static void test_version_1_takes_no_other_change_of_version_2(void **state)
{
    struct forge forge;
    struct forged change;
    const struct forged *given = &change;
    (void)state;
    begin();
    forge_init(&forge, club, F);
    forge_put(&forge, "reg", "upgrade", "early");
    forge.header.version = 2;
    forge_finish(&forge, &change);
    assert_int_equal(forge_deliver(club, A, &given, 1).accepted, 0);
    club_run(MINUTE_MS);
    club_all_show(BIT_ALL, "upgrade", false);
    assert_int_equal(club_version_at(A), 1);
    forge_fini(&forge);
    meshsync_sim_free(club);
}

/* ---- Spaces that were compacted ---- */

static void forget(uint32_t group)
{
    for (uint32_t i = 0; i < NODES; i++) {
        if ((group >> i & 1) != 0) {
            assert_int_equal(msy_sim_compact(club, i, UINT64_MAX, &error), MESHSYNC_OK);
        }
    }
}

/* All had compacted. A removal brings back what the device had replaced, and newcomers get the
 * snapshots from any member, even a reader. */
static void test_compacted_before(void **state)
{
    (void)state;
    begin();
    club_write_over(A, "kept");
    club_run(MINUTE_MS);
    forget(BIT_ALL);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    club_decide(F, C, MESHSYNC_ROLE_READER, OTHERS);
    club_run(MINUTE_MS);
    club_link_groups(BIT_F, BIT_ALL, false);
    assert_int_equal(meshsync_delete(club_space(D), "reg", meshsync_bytes_of("kept"), NULL, &error),
                     MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_false(club_has(B, "kept"));
    assert_int_equal(put_out(D), MESHSYNC_OK);
    club_link_groups(BIT_F, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "kept", true);
    club_same(F, club_newcomer(B, 1));
    club_same(F, club_newcomer(B, 2));
    const uint32_t late = club_newcomer(C, 1);
    club_same(F, late);
    assert_int_equal(meshsync_sim_heal(club, (meshsync_sim_pair){late, A}), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_heal(club, (meshsync_sim_pair){A, late}), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_dial(club, (meshsync_sim_pair){late, A}), MESHSYNC_OK);
    club_run(5 * MINUTE_MS);
    club_same(F, late);
    assert_int_equal(told_lost | told_else, 0);
    meshsync_sim_free(club);
}

/* B compacts what D wrote, while the founder upgrades and removes D. B's snapshot seals D's
 * changes, so they count on every node. */
static void test_compacted_meanwhile(void **state)
{
    (void)state;
    begin();
    club_write_over(A, "replaced");
    club_put(A, "last");
    club_run(MINUTE_MS);
    club_link_groups(BIT_B | BIT_D, BIT_ALL & ~(BIT_B | BIT_D), false);
    club_write_over(D, "replaced");
    club_run(MINUTE_MS);
    forget(BIT_B);
    assert_int_equal(upgrade(F), MESHSYNC_OK);
    assert_int_equal(put_out(D), MESHSYNC_OK);
    club_link_groups(BIT_B, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
    assert_int_equal(told_lost, 0);
    club_same(F, B);
    club_put(B, "goes on");
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_D, "goes on", true);
    meshsync_sim_free(club);
}

/* ---- Drawn meshes ---- */

enum { MESHES_DEFAULT = 20, MESHES_SEED = 700, MESH_STEPS = 120, MESH_QUIET_MINUTES = 15 };

/* In every other mesh nodes compact. There all sync once before the first decision, as the manual
 * says. */
static void play(bool compacts)
{
    club_compactable = compacts;
    const uint64_t upgrade_at = meshsync_sim_draw(club, MESH_STEPS * 2 / 3);
    for (uint32_t k = 0; k < MESH_STEPS; k++) {
        const uint32_t node = (uint32_t)meshsync_sim_draw(club, NODES);
        if (compacts && k % 4 == 0) {
            forget(1u << node);
        }
        if (k == upgrade_at) {
            assert_int_equal(upgrade(F), MESHSYNC_OK);
            if (compacts) {
                club_link_groups(BIT_ALL, BIT_ALL, true);
                club_run(MESH_QUIET_MINUTES * MINUTE_MS);
            }
            club_decide(F, A, ALL, 2);
        }
        club_act();
    }
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(MESH_QUIET_MINUTES * MINUTE_MS);
}

/* Returns the number of devices that are revoked at the end. */
static uint32_t run_mesh(uint64_t seed)
{
    club_seed = seed;
    begin();
    play(seed % 2 == 0);
    const uint32_t out = club_members_same(F);
    assert_int_equal(told_lost | told_else, 0);
    meshsync_sim_free(club);
    club_seed = 0;
    return out;
}

static void test_a_snapshot_arrives_after_its_signers_revocation(void **state)
{
    (void)state;
    assert_int_not_equal(run_mesh(1798972532018), 0);
}

static void test_drawn_meshes(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", MESHES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", MESHES_SEED);
    uint32_t out = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        out += run_mesh(base + i + 1);
    }
    print_message("%llu meshes, %u devices were out at the end\n", (unsigned long long)count, out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_devices_can_be_removed_afterwards),
        cmocka_unit_test(test_what_was_deleted_in_version_1_stays_deleted),
        cmocka_unit_test(test_members_keep_the_right_to_policies),
        cmocka_unit_test(test_an_old_member_is_heard_once_upgraded),
        cmocka_unit_test(test_only_the_founder_upgrades),
        cmocka_unit_test(test_version_1_takes_no_other_change_of_version_2),
        cmocka_unit_test(test_compacted_before),
        cmocka_unit_test(test_compacted_meanwhile),
        cmocka_unit_test(test_a_snapshot_arrives_after_its_signers_revocation),
        cmocka_unit_test_teardown(test_drawn_meshes, club_tell_seed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
