/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests who signs snapshots and when, which snapshots nodes adopt, and what sealing means for
 * revocations. Covers named, replaced, stolen, lying and unreconciled signers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "replica/machine.h"
#include "sim/access_fixture.h"

static meshsync_error error;
/* The nodes that have raised each kind of alarm, as bits. */
static struct {
    uint32_t overtaken, revoked_signer, refused, voided, forced, other;
} alarms;

static void hear_alarm(void *user, uint32_t node, const char *text)
{
    (void)user;
    uint32_t *kind = strstr(text, "sealed writes of") != NULL         ? &alarms.overtaken
                     : strstr(text, "has been revoked since") != NULL ? &alarms.revoked_signer
                     : strstr(text, "was refused") != NULL            ? &alarms.refused
                     : strstr(text, "is void") != NULL                ? &alarms.voided
                     : strstr(text, "force") != NULL                  ? &alarms.forced
                                                                      : &alarms.other;
    *kind |= strstr(text, "this device is not in") == NULL ? 1u << node : 0;
}

static void begin(int32_t version)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    memset(&alarms, 0, sizeof alarms);
    club_compactable = true;
    club_begin(version);
    msy_sim_hook(club, &hooks);
    club_run(MINUTE_MS);
}

static void end(uint32_t members)
{
    club_all_same(members);
    assert_int_equal(alarms.other, 0);
    meshsync_sim_free(club);
}

static meshsync_compact_report compact_with(uint32_t node, uint64_t flags)
{
    const meshsync_compact_options options = {
        .size = sizeof options, .dry_run = (flags & MESHSYNC_COMPACT_STATUS) != 0, .flags = flags};
    meshsync_compact_report report = {.size = sizeof report};
    assert_int_equal(meshsync_space_compact(club_space(node), &options, &report, &error),
                     MESHSYNC_OK);
    return report;
}

/* No call waits in a simulation, so the second call finds the snapshot that the first asked for. */
static uint64_t compact_twice(uint32_t node)
{
    const uint64_t changes = compact_with(node, 0).changes;
    club_run(MINUTE_MS);
    return changes + compact_with(node, 0).changes;
}

static meshsync_status grant(uint32_t device, uint64_t rights)
{
    const meshsync_grant wish = {
        .size = sizeof wish, .device = club_key_of(device), .rights = rights};
    const meshsync_status status = meshsync_access_grant(club_space(F), &wish, &error);
    club_run(MINUTE_MS);
    return status;
}

static void revoke_device(uint32_t device, meshsync_revoke what)
{
    assert_int_equal(meshsync_access_revoke(club_space(F), club_key_of(device), what, &error),
                     MESHSYNC_OK);
}

static void isolate(uint32_t group)
{
    club_link_groups(group, BIT_ALL & ~group, false);
}

static void heal(void)
{
    club_link_groups(BIT_ALL, BIT_ALL, true);
    club_run(5 * MINUTE_MS);
}

/* Overwrites one key with `count` values of 1,000 bytes. */
static void write_kilobytes(uint32_t node, uint32_t count)
{
    static char text[1001];
    memset(text, 'x', sizeof text - 1);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(club_try_put(node, "large", text), MESHSYNC_OK);
    }
    club_run(MINUTE_MS);
}

struct held {
    uint32_t count, slot;
    uint8_t cert[1024]; /* The last one. */
    size_t cert_len;
};

static struct held held_at(uint32_t node)
{
    struct held held = {.count = 0};
    struct msy_pins pins = {.slot = 0};
    struct msy_slot slot;
    assert_int_equal(msy_store_begin(club->nodes[node]->store, MSY_TXN_READ, &pins.txn),
                     MESHSYNC_OK);
    assert_int_equal(msy_space_copy(pins.txn, club->nodes[node]->space, &pins.space), MESHSYNC_OK);
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        if (msy_slot_seals(&slot)) {
            assert_true(slot.cert.bytes.len <= sizeof held.cert);
            held.count += 1;
            held.slot = pins.slot;
            held.cert_len = slot.cert.bytes.len;
            memcpy(held.cert, slot.cert.bytes.data, held.cert_len);
        }
    }
    msy_store_abort(pins.txn);
    return held;
}

static void assert_all_hold_one_of(uint32_t group, uint32_t signer)
{
    for (uint32_t i = 0; i < NODES; i++) {
        const struct held held = held_at(i);
        struct msy_cert cert;
        if ((group >> i & 1) != 0) {
            assert_int_equal(held.count, 1);
            assert_int_equal(msy_cert_parse(msy_bytes(held.cert, held.cert_len), &cert),
                             MESHSYNC_OK);
            assert_memory_equal(cert.signer, club_key_of(signer), sizeof cert.signer);
        }
    }
}

static void sign_as(void *user, meshsync_bytes message, uint8_t signature[MSY_SIGN_BYTES])
{
    msy_identity_sign(((struct msy_sim_node *)user)->identity, message, signature);
}

/* Offers `cert` to `node`, with the signature of `signer`. */
static enum msy_offer_result offer(uint32_t node, struct msy_cert cert, uint32_t signer)
{
    struct msy_buf bytes;
    memcpy(cert.signer, club_key_of(signer), sizeof cert.signer);
    msy_buf_init(&bytes, &club->alloc, MSY_CERT_BYTES_MAX);
    assert_int_equal(msy_cert_write(&cert, sign_as, club->nodes[signer], &bytes), MESHSYNC_OK);
    struct msy_replica_event event = {.type = MSY_REPLICA_OFFER,
                                      .space = club->nodes[node]->space,
                                      .bytes = msy_buf_bytes(&bytes)};
    assert_int_equal(msy_sim_writer_now(club->nodes[node], &event, NULL, &error), MESHSYNC_OK);
    msy_buf_fini(&bytes);
    const struct msy_replica_effects *effects = &club->nodes[node]->replica_effects;
    enum msy_offer_result result = 0;
    for (uint32_t i = 0; i < effects->count; i++) {
        result = effects->items[i].type == MSY_REPLICA_RECEIVED ? effects->items[i].offer : result;
    }
    club_run(MINUTE_MS);
    return result;
}

/* ---- Who signs, and when ---- */

static void test_only_an_administrator_of_version_3_names_a_signer(void **state)
{
    const meshsync_invite wish = {.size = sizeof wish,
                                  .rights = MESHSYNC_ROLE_MEMBER | MESHSYNC_ACTION_SIGN};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    (void)state;
    begin(2);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_E_REFUSED);
    assert_non_null(strstr(error.message, "version 3"));
    assert_int_equal(meshsync_space_upgrade_to(club_space(A), 3, MESHSYNC_UPGRADE_ANYWAY, &error),
                     MESHSYNC_E_REFUSED);
    assert_int_equal(meshsync_space_upgrade_to(club_space(F), 3, MESHSYNC_UPGRADE_IF_READY, &error),
                     MESHSYNC_OK);
    assert_int_equal(meshsync_invite_create(club_space(F), &wish, ticket, &error),
                     MESHSYNC_E_INVALID);
    assert_int_equal(grant(A, MESHSYNC_ROLE_READER), MESHSYNC_OK);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    assert_int_equal(club_version_at(B), 3);
    assert_true(club_access_at(B, A).signer);
    assert_int_equal(club_access_at(B, A).actions, MESHSYNC_ROLE_READER);
    club_decide(B, C, ALL | MESHSYNC_ACTION_SIGN, OTHERS); /* B is no administrator. */
    assert_int_equal(grant(A, MESHSYNC_ROLE_WRITER), MESHSYNC_OK);
    assert_false(club_access_at(D, A).signer || club_access_at(D, C).signer);
    const uint32_t newcomer = club_newcomer(B, 2); /* Its ticket is older than the upgrade. */
    assert_int_equal(club_version_at(newcomer), 3);
    end(BIT_ALL);
}

static void test_a_named_signer_needs_no_founder(void **state)
{
    (void)state;
    begin(3);
    isolate(BIT_F);
    write_kilobytes(B, 30);
    assert_int_equal(compact_twice(B), 0);
    meshsync_compact_report report = compact_with(C, MESHSYNC_COMPACT_STATUS);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_ADMINISTRATOR);
    assert_memory_equal(report.device, club_key_of(F), sizeof report.device);
    heal();
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    assert_int_equal(compact_with(C, MESHSYNC_COMPACT_STATUS).held_by, MESHSYNC_HELD_BY_NOTHING);

    isolate(BIT_F);
    write_kilobytes(B, 30);
    assert_true(compact_twice(B) >= 58);
    assert_all_hold_one_of(BIT_ALL & ~BIT_F, A);
    assert_true(compact_with(B, 0).permanent_bytes > 0);

    isolate(BIT_A);
    write_kilobytes(B, 30);
    assert_int_equal(compact_twice(B), 0);
    report = compact_with(B, MESHSYNC_COMPACT_STATUS);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_SIGNER);
    assert_memory_equal(report.device, club_key_of(A), sizeof report.device);
    heal();
    end(BIT_ALL);
}

static void test_only_a_named_signer_signs_unasked_and_an_idle_mesh_signs_nothing(void **state)
{
    (void)state;
    begin(3);
    write_kilobytes(B, 100);
    assert_int_equal(held_at(F).count, 0);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    assert_all_hold_one_of(BIT_ALL, A);
    const struct held first = held_at(A);
    write_kilobytes(B, 30); /* Less than 64 KiB. */
    club_days_pass(3);
    assert_memory_equal(held_at(A).cert, first.cert, sizeof first.cert);
    write_kilobytes(B, 40);
    assert_all_hold_one_of(BIT_ALL, A);
    const struct held second = held_at(A);
    assert_memory_not_equal(second.cert, first.cert, sizeof first.cert);
    for (uint32_t day = 0; day < 3; day++) {
        club_days_pass(1);
        for (uint32_t i = 0; i < NODES; i++) {
            assert_int_equal(compact_with(i, 0).held_by, MESHSYNC_HELD_BY_NOTHING);
        }
    }
    club_run(MINUTE_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_memory_equal(held_at(i).cert, second.cert, sizeof second.cert);
        assert_false(msy_replica_has_work(club->nodes[i]->replica));
    }
    end(BIT_ALL);
}

static void test_two_signers_merge_their_snapshots_after_a_partition(void **state)
{
    (void)state;
    begin(3);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    assert_int_equal(grant(B, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    isolate(BIT_B | BIT_C);
    club_write_over(C, "left");
    club_write_over(D, "right");
    (void)compact_with(A, 0);
    (void)compact_with(B, 0);
    heal();
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(held_at(i).count, 1);
    }
    assert_true(compact_with(R, 0).changes >= 8);
    end(BIT_ALL);
}

static void test_a_signer_seals_an_erasure_while_the_founder_is_away(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("key");
    const meshsync_path path = {.parts = &key, .parts_count = 1};
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "reg", .paths = &path, .paths_count = 1};
    meshsync_erase_report report = {.size = sizeof report};
    (void)state;
    begin(3);
    club_decide(F, A, ALL, 2);
    club_run(MINUTE_MS);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    club_write_over(B, "key");
    isolate(BIT_F);
    assert_int_equal(meshsync_erase(club_space(A), &erasure, &report, &error), MESHSYNC_OK);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_int_equal(report.values, 5);
    club_run(MINUTE_MS);
    assert_int_equal(club->nodes[C]->replica->erased, 5);
    heal();
    end(BIT_ALL);
}

/* ---- Sealing ---- */

static void test_a_restored_founder_cannot_exclude_what_it_has_sealed(void **state)
{
    (void)state;
    for (uint32_t discards = 0; discards < 2; discards++) {
        begin(2);
        club_put(A, "door");
        club_run(MINUTE_MS);
        assert_int_equal(meshsync_sim_backup(club, F), MESHSYNC_OK);
        assert_int_equal(
            meshsync_delete(club_space(D), "reg", meshsync_bytes_of("door"), NULL, &error),
            MESHSYNC_OK);
        club_write_over(D, "level");
        (void)compact_with(B, 0);
        club_run(MINUTE_MS);
        for (uint32_t i = 0; discards == 1 && i < NODES; i++) {
            assert_true(compact_with(i, 0).changes >= 4);
        }
        isolate(BIT_F);
        club_put(D, "unsealed");
        assert_int_equal(meshsync_sim_restore(club, F, &error), MESHSYNC_OK);
        revoke_device(D, MESHSYNC_REVOKE_DEVICE);
        heal();
        club_all_show(BIT_ALL & ~BIT_D, "door", false);
        club_all_show(BIT_ALL & ~BIT_D, "level", true);
        club_all_show(BIT_ALL & ~BIT_D, "unsealed", false);
        assert_int_equal(alarms.overtaken & ~(uint32_t)BIT_D, BIT_ALL & ~BIT_D);
        end(BIT_ALL & ~BIT_D);
    }
}

static void test_sealing_gives_no_force_to_an_access_decision(void **state)
{
    (void)state;
    begin(3);
    club_decide(F, D, ALL, 2);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    isolate(BIT_F);
    club_put(D, "sealed");
    club_decide(D, C, MESHSYNC_ROLE_READER, OTHERS);
    club_run(MINUTE_MS);
    (void)compact_twice(A);
    assert_int_equal(club_access_at(B, C).actions, MESHSYNC_ROLE_READER);
    revoke_device(D, MESHSYNC_REVOKE_DEVICE);
    heal();
    club_all_show(BIT_ALL & ~BIT_D, "sealed", true);
    assert_int_equal(club_access_at(B, C).actions, ALL);
    assert_int_equal(club_access_at(F, C).actions, ALL);
    end(BIT_ALL & ~BIT_D);
}

/* ---- Which snapshots are valid ---- */

static void test_a_replaced_signer_strands_nobody(void **state)
{
    (void)state;
    begin(3);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    isolate(BIT_A | BIT_B);
    write_kilobytes(B, 30);
    assert_true(compact_twice(B) >= 28);
    assert_int_equal(meshsync_access_replace(club_space(F), club_key_of(A), club_key_of(C), &error),
                     MESHSYNC_OK);
    club_run(MINUTE_MS);
    assert_true(club_access_at(D, C).signer);
    club_link_groups(BIT_A, BIT_ALL, false);
    club_link_groups(BIT_B, BIT_ALL & ~BIT_A, true);
    club_run(5 * MINUTE_MS);
    club_all_show(BIT_ALL & ~BIT_A, "large", true);
    assert_true(alarms.revoked_signer != 0);
    assert_int_equal(alarms.refused | alarms.voided, 0);
    club_write_over(D, "key");
    assert_true(compact_twice(C) >= 4);
    assert_all_hold_one_of(BIT_ALL & ~BIT_A, C);
    end(BIT_ALL & ~BIT_A);
}

static void test_the_later_snapshots_of_a_stolen_signer_are_void(void **state)
{
    meshsync_space_info info = {.size = sizeof info};
    struct msy_cert cert;
    (void)state;
    begin(3);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    club_write_over(C, "key");
    (void)compact_twice(A);
    isolate(BIT_D); /* It holds an honest snapshot that the founder has replaced. */
    club_write_over(C, "key");
    (void)compact_twice(A);
    isolate(BIT_A | BIT_B);
    club_put(A, "stolen");
    (void)compact_twice(A);
    const struct held forged = held_at(B);
    meshsync_space *victim = club_space(B);
    revoke_device(A, MESHSYNC_REVOKE_STOLEN);
    club_run(MINUTE_MS);
    assert_int_equal(msy_cert_parse(msy_bytes(forged.cert, forged.cert_len), &cert), MESHSYNC_OK);
    assert_int_equal(offer(C, cert, A), MSY_OFFER_REFUSED);
    heal();
    club_all_show(BIT_F | BIT_C | BIT_D | BIT_R, "stolen", false);
    assert_all_hold_one_of(BIT_F | BIT_C | BIT_D | BIT_R, A);
    assert_int_equal(alarms.voided & ~(uint32_t)BIT_A, BIT_B);
    assert_int_equal(meshsync_space_get_info(victim, &info, &error), MESHSYNC_OK);
    assert_int_equal(info.left, 1);
    assert_int_equal(compact_with(B, MESHSYNC_COMPACT_STATUS).held_by, MESHSYNC_HELD_BY_STOLEN);
    end(BIT_F | BIT_C | BIT_D | BIT_R);
}

static void test_a_false_digest_and_an_unauthorized_signer_are_refused(void **state)
{
    struct msy_cert cert;
    (void)state;
    begin(3);
    club_write_over(B, "key");
    isolate(BIT_F);
    (void)compact_with(F, 0);
    const struct held honest = held_at(F);
    assert_int_equal(msy_cert_parse(msy_bytes(honest.cert, honest.cert_len), &cert), MESHSYNC_OK);
    assert_int_equal(offer(C, cert, D), MSY_OFFER_REFUSED);
    cert.digest[0] ^= 1;
    assert_int_equal(offer(B, cert, F), MSY_OFFER_ADOPTING);
    assert_int_equal(offer(B, cert, F), MSY_OFFER_REFUSED);
    assert_int_equal(alarms.refused, BIT_B | BIT_C);
    assert_int_equal(held_at(B).count + held_at(C).count, 0);
    cert.digest[0] ^= 1;
    assert_int_equal(offer(B, cert, F), MSY_OFFER_ADOPTING);
    assert_int_equal(offer(B, cert, F), MSY_OFFER_HELD);
    end(BIT_ALL);
}

static void test_a_strict_space_accepts_no_snapshot(void **state)
{
    struct msy_cert cert = {.flags = 0};
    struct msy_tip tips[NODES];
    uint8_t tip[MSY_CERT_TIP_BYTES];
    (void)state;
    club_compactable = false;
    club_begin(3);
    assert_int_equal(grant(A, MESHSYNC_ACTION_SIGN), MESHSYNC_OK);
    write_kilobytes(B, 100);
    assert_int_equal(held_at(A).count, 0);
    assert_int_equal(club_tips_of(B, F, tips), 1);
    msy_tip_pack(tip, &tips[0]);
    cert.tips = msy_bytes(tip, sizeof tip);
    memcpy(cert.space, club->nodes[B]->replica->spaces[0].row.id, sizeof cert.space);
    assert_int_equal(offer(B, cert, F), MSY_OFFER_REFUSED);
    meshsync_sim_free(club);
}

/* ---- Unreconciled stores of release 0.2 ---- */

static void mark_unreconciled(uint32_t node)
{
    const struct msy_actor actor = {{1}};
    struct msy_store_txn *txn = NULL;
    msy_sim_writer_flush(club->nodes[node]);
    assert_int_equal(msy_store_begin(club->nodes[node]->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_watermark_set_pending(txn, club->nodes[node]->space, &actor, 1),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    msy_store_memory_land(club->nodes[node]->store);
}

static void test_an_unreconciled_signer_signs_only_by_force(void **state)
{
    (void)state;
    begin(2);
    club_write_over(B, "key");
    mark_unreconciled(F);
    assert_int_equal(compact_twice(B) + compact_twice(F), 0);
    for (uint32_t node = F; node <= B; node++) {
        const meshsync_compact_report report = compact_with(node, MESHSYNC_COMPACT_STATUS);
        assert_int_equal(report.held_by, MESHSYNC_HELD_BY_UNRECONCILED);
        assert_memory_equal(report.device, club_key_of(F), sizeof report.device);
    }
    assert_true(compact_with(F, MESHSYNC_COMPACT_FORCE).changes >= 4);
    club_run(5 * MINUTE_MS);
    assert_all_hold_one_of(BIT_ALL, F);
    assert_int_equal(alarms.forced, BIT_ALL & ~BIT_F);
    assert_int_equal(compact_with(F, MESHSYNC_COMPACT_STATUS).held_by, MESHSYNC_HELD_BY_NOTHING);
    end(BIT_ALL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_an_administrator_of_version_3_names_a_signer),
        cmocka_unit_test(test_a_named_signer_needs_no_founder),
        cmocka_unit_test(test_only_a_named_signer_signs_unasked_and_an_idle_mesh_signs_nothing),
        cmocka_unit_test(test_two_signers_merge_their_snapshots_after_a_partition),
        cmocka_unit_test(test_a_signer_seals_an_erasure_while_the_founder_is_away),
        cmocka_unit_test(test_a_restored_founder_cannot_exclude_what_it_has_sealed),
        cmocka_unit_test(test_sealing_gives_no_force_to_an_access_decision),
        cmocka_unit_test(test_a_replaced_signer_strands_nobody),
        cmocka_unit_test(test_the_later_snapshots_of_a_stolen_signer_are_void),
        cmocka_unit_test(test_a_false_digest_and_an_unauthorized_signer_are_refused),
        cmocka_unit_test(test_a_strict_space_accepts_no_snapshot),
        cmocka_unit_test(test_an_unreconciled_signer_signs_only_by_force),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
