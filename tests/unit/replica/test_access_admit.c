/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests admission by limited-use tickets. The issuer admits a device immediately, and another
 * member does so after a delay. A ticket may be restricted to the issuer's own devices, and admits
 * no device once it is used up or expired.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "replica_kit.h"

enum { KITS = 4, PATIENCE_MS = 11000 };

/* The founder of a space of version 2, and others that join it. */
static struct kit kits[KITS];

static int open_kits(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < KITS; i++) {
        kit_open(&kits[i], (uint8_t)(i + 1), NULL);
    }
    assert_int_equal(kit_create_second(&kits[0], msy_key_name("s"), NULL).status, MESHSYNC_OK);
    return 0;
}

static int close_kits(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < KITS; i++) {
        kit_close(&kits[i]);
    }
    return 0;
}

/* A ticket with an invitation of version 2, which `maker` puts on record. */
static void make_ticket(struct kit *maker, const struct msy_decision_invite *invite,
                        struct msy_ticket *ticket)
{
    struct msy_buf array;
    struct msy_buf payload;
    uint8_t key[32];
    kit_ticket(maker, ticket); /* For all that is the same. */
    msy_prng_fill(&maker->prng, ticket->invite_seed, sizeof ticket->invite_seed);
    msy_sign_public(key, ticket->invite_seed);
    msy_buf_init(&array, &maker->alloc, 512);
    msy_buf_init(&payload, &maker->alloc, 512);
    assert_int_equal(msy_decision_write_invite(invite, &array), MESHSYNC_OK);
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_buf_bytes(&array)};
    assert_int_equal(msy_value_encode(&value, &payload, NULL), MESHSYNC_OK);
    assert_int_equal(kit_put(maker, "", msy_key_name("invite"), msy_bytes(key, sizeof key),
                             msy_buf_bytes(&payload))
                         .status,
                     MESHSYNC_OK);
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
}

static void join(struct kit *kit, const struct msy_ticket *ticket)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = ticket};
    struct msy_replica_effect done = kit_step(kit, &event);
    assert_int_equal(done.status, MESHSYNC_OK);
    kit->space = done.space;
}

static struct msy_access access_of(struct kit *at, const struct kit *device)
{
    struct msy_store_txn *txn = NULL;
    struct msy_access access;
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(
        msy_access_may(txn, at->space, msy_identity_public(device->identity), NULL, &access),
        MESHSYNC_OK);
    msy_store_abort(txn);
    return access;
}

static void tick(struct kit *kit, uint64_t ms)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_TICK};
    kit->now_ms += ms;
    assert_int_equal(
        msy_replica_step(kit->machine, &event, 1, kit->now_ms, NULL, NULL, &kit->effects),
        MESHSYNC_OK);
}

static void test_the_maker_opens_for_as_many_as_it_said(void **state)
{
    const struct msy_decision_invite invite = {.uses = 2, .actions = MSY_ACTION_READ};
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &invite, &ticket);
    for (int i = 1; i < KITS; i++) {
        join(&kits[i], &ticket);
        assert_int_equal(kit_bring(&kits[0], &kits[i]).status, MESHSYNC_OK);
        struct msy_access access = access_of(&kits[0], &kits[i]);
        assert_int_equal(access.member, i < 3);
        assert_int_equal(access.actions, i < 3 ? MSY_ACTION_READ : 0);
    }
    tick(&kits[0], PATIENCE_MS);
    assert_false(access_of(&kits[0], &kits[3]).member);
    assert_int_equal(kit_bring(&kits[1], &kits[0]).status, MESHSYNC_OK);
    assert_true(access_of(&kits[1], &kits[1]).member);
    assert_int_equal(access_of(&kits[1], &kits[2]).why, MSY_ACCESS_DECIDED);
}

/* While the maker is away, another member that may invite does it, but not at once. */
static void test_another_member_opens_after_a_while(void **state)
{
    const struct msy_decision_invite all = {.actions = MSY_ACTIONS_ALL};
    const struct msy_decision_invite one = {.uses = 1, .actions = MSY_ACTIONS_ALL};
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &all, &ticket);
    join(&kits[1], &ticket);
    make_ticket(&kits[0], &one, &ticket);
    assert_int_equal(kit_bring(&kits[0], &kits[1]).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(&kits[1], &kits[0]).status, MESHSYNC_OK);
    join(&kits[2], &ticket);
    assert_int_equal(kit_bring(&kits[1], &kits[2]).status, MESHSYNC_OK);
    assert_false(access_of(&kits[1], &kits[2]).member);
    tick(&kits[1], 1000);
    assert_false(access_of(&kits[1], &kits[2]).member);
    tick(&kits[1], PATIENCE_MS);
    assert_true(access_of(&kits[1], &kits[2]).member);
    assert_int_equal(access_of(&kits[1], &kits[2]).why, MSY_ACCESS_ADMITTED);
    /* The maker hears that the ticket is used up. */
    join(&kits[3], &ticket);
    assert_int_equal(kit_bring(&kits[0], &kits[1]).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(&kits[0], &kits[3]).status, MESHSYNC_OK);
    assert_false(access_of(&kits[0], &kits[3]).member);
}

/* The words of the last step's alarm; "": it had none. */
static const char *alarm_of(const struct kit *kit)
{
    for (uint32_t i = 0; i < kit->effects.count; i++) {
        if (kit->effects.items[i].type == MSY_REPLICA_ALARM) {
            return kit->effects.items[i].error.message;
        }
    }
    return "";
}

static void test_a_ticket_used_on_both_sides_of_a_partition(void **state)
{
    const struct msy_decision_invite all = {.actions = MSY_ACTIONS_ALL};
    const struct msy_decision_invite one = {.uses = 1, .actions = MSY_ACTIONS_ALL};
    struct msy_ticket ticket;
    char id[17];
    (void)state;
    make_ticket(&kits[0], &all, &ticket);
    join(&kits[1], &ticket);
    make_ticket(&kits[0], &one, &ticket);
    assert_int_equal(kit_bring(&kits[0], &kits[1]).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(&kits[1], &kits[0]).status, MESHSYNC_OK);
    for (int side = 0; side < 2; side++) {
        join(&kits[2 + side], &ticket);
        assert_int_equal(kit_bring(&kits[side], &kits[2 + side]).status, MESHSYNC_OK);
        assert_string_equal(alarm_of(&kits[side]), "");
        tick(&kits[side], PATIENCE_MS);
        assert_string_equal(alarm_of(&kits[side]), "");
    }
    for (int side = 0; side < 2; side++) { /* Each hears of the other's guest, and who opened. */
        assert_int_equal(kit_bring(&kits[side], &kits[1 - side]).status, MESHSYNC_OK);
        const char *words = alarm_of(&kits[side]);
        assert_non_null(strstr(words, "a ticket for 1 has admitted 2"));
        meshsync_hex_format(msy_identity_public(kits[3 - side].identity), 8, id);
        assert_non_null(strstr(words, id));
        meshsync_hex_format(msy_identity_public(kits[1 - side].identity), 8, id);
        assert_non_null(strstr(words, id));
    }
    kit_reopen(&kits[0]);
    make_ticket(&kits[0], &one, &ticket);
    assert_string_equal(alarm_of(&kits[0]), ""); /* It is said once. */
}

static void test_a_ticket_for_devices_of_ones_own(void **state)
{
    const struct msy_decision_invite all = {.actions = MSY_ACTIONS_ALL};
    const struct msy_decision_invite own = {.uses = 1, .actions = MSY_ACTIONS_ALL, .own = true};
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &all, &ticket);
    join(&kits[1], &ticket);
    make_ticket(&kits[0], &own, &ticket);
    assert_int_equal(kit_bring(&kits[0], &kits[1]).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(&kits[1], &kits[0]).status, MESHSYNC_OK);
    join(&kits[2], &ticket);
    assert_int_equal(kit_bring(&kits[1], &kits[2]).status, MESHSYNC_OK);
    tick(&kits[1], PATIENCE_MS);
    assert_false(access_of(&kits[1], &kits[2]).member); /* Somebody else's device. */
    assert_int_equal(kit_bring(&kits[0], &kits[2]).status, MESHSYNC_OK);
    assert_true(access_of(&kits[0], &kits[2]).member);
}

static void test_a_ticket_that_is_over(void **state)
{
    struct msy_decision_invite invite = {.uses = 5, .actions = MSY_ACTIONS_ALL};
    struct msy_ticket ticket;
    (void)state;
    invite.expires_ms = kits[0].now_ms + 5000;
    make_ticket(&kits[0], &invite, &ticket);
    join(&kits[1], &ticket);
    assert_int_equal(kit_bring(&kits[0], &kits[1]).status, MESHSYNC_OK);
    assert_true(access_of(&kits[0], &kits[1]).member);
    join(&kits[2], &ticket);
    kits[0].now_ms += 6000;
    assert_int_equal(kit_bring(&kits[0], &kits[2]).status, MESHSYNC_OK);
    assert_false(access_of(&kits[0], &kits[2]).member);
}

/* ---- Any member can write over decisions, or delete them. That must open no door. ---- */

static void overwrite(struct kit *by, const char *word, const struct kit *about,
                      const struct msy_decision *decision)
{
    struct msy_buf array;
    struct msy_buf payload;
    msy_buf_init(&array, &by->alloc, 512);
    msy_buf_init(&payload, &by->alloc, 512);
    assert_int_equal(decision != NULL ? msy_decision_write(decision, &array)
                                      : msy_buf_append_u8(&array, 0x90),
                     MESHSYNC_OK);
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_buf_bytes(&array)};
    assert_int_equal(msy_value_encode(&value, &payload, NULL), MESHSYNC_OK);
    assert_int_equal(kit_put(by, "", msy_key_name(word),
                             msy_bytes(msy_identity_public(about->identity), 32),
                             msy_buf_bytes(&payload))
                         .status,
                     MESHSYNC_OK);
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
}

static void meet(struct kit *one, struct kit *other)
{
    assert_int_equal(kit_bring(one, other).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(other, one).status, MESHSYNC_OK);
}

static void test_a_used_ticket_stays_used(void **state)
{
    const struct msy_decision_invite one = {.uses = 1, .actions = MSY_ACTIONS_ALL};
    const struct msy_decision reader = {.actions = MSY_ACTION_READ,
                                        .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &one, &ticket);
    join(&kits[1], &ticket);
    meet(&kits[0], &kits[1]);
    overwrite(&kits[0], "access", &kits[1], &reader);
    meet(&kits[0], &kits[1]);
    overwrite(&kits[1], "access", &kits[1], NULL);
    join(&kits[2], &ticket);
    meet(&kits[1], &kits[2]);
    meet(&kits[0], &kits[1]);
    assert_int_equal(access_of(&kits[0], &kits[1]).actions, MSY_ACTION_READ);
    assert_false(access_of(&kits[0], &kits[2]).member);
}

static void test_a_removed_device_is_not_let_in_again(void **state)
{
    const struct msy_decision_invite some = {.uses = 5, .actions = MSY_ACTIONS_ALL};
    const struct msy_decision out = {.revokes = true, .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &some, &ticket);
    for (int i = 1; i <= 2; i++) {
        join(&kits[i], &ticket);
        meet(&kits[0], &kits[i]);
    }
    overwrite(&kits[0], "access", &kits[1], &out);
    meet(&kits[0], &kits[2]);
    const uint8_t *removed = msy_identity_public(kits[1].identity);
    assert_int_equal(
        kit_delete(&kits[2], "", msy_key_name("access"), msy_bytes(removed, 32)).status,
        MESHSYNC_OK);
    meet(&kits[0], &kits[2]);
    tick(&kits[0], PATIENCE_MS);
    assert_int_equal(access_of(&kits[0], &kits[1]).why, MSY_ACCESS_REMOVED);
}

/* Else who is removed with all that it invited could take others along. */
static void test_nobody_claims_to_have_invited_a_device(void **state)
{
    const struct msy_decision_invite all = {.actions = MSY_ACTIONS_ALL};
    struct msy_decision claim = {
        .has_invite = true, .actions = MSY_ACTIONS_ALL, .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_query_origin coming;
    struct msy_store_txn *txn = NULL;
    struct msy_ticket ticket;
    (void)state;
    make_ticket(&kits[0], &all, &ticket);
    for (int i = 1; i <= 2; i++) {
        join(&kits[i], &ticket);
        meet(&kits[0], &kits[i]);
    }
    make_ticket(&kits[2], &all, &ticket);
    msy_sign_public(claim.invite, ticket.invite_seed);
    overwrite(&kits[2], "access", &kits[1], &claim);
    overwrite(&kits[2], "member", &kits[1], NULL);
    meet(&kits[0], &kits[2]);
    assert_int_equal(msy_store_begin(kits[0].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(
        msy_query_origin(txn, kits[0].space, msy_identity_public(kits[1].identity), &coming),
        MESHSYNC_OK);
    msy_store_abort(txn);
    assert_memory_equal(coming.inviter, msy_identity_public(kits[0].identity), 32);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_maker_opens_for_as_many_as_it_said, open_kits,
                                        close_kits),
        cmocka_unit_test_setup_teardown(test_another_member_opens_after_a_while, open_kits,
                                        close_kits),
        cmocka_unit_test_setup_teardown(test_a_ticket_for_devices_of_ones_own, open_kits,
                                        close_kits),
        cmocka_unit_test_setup_teardown(test_a_ticket_used_on_both_sides_of_a_partition, open_kits,
                                        close_kits),
        cmocka_unit_test_setup_teardown(test_a_ticket_that_is_over, open_kits, close_kits),
        cmocka_unit_test_setup_teardown(test_a_used_ticket_stays_used, open_kits, close_kits),
        cmocka_unit_test_setup_teardown(test_a_removed_device_is_not_let_in_again, open_kits,
                                        close_kits),
        cmocka_unit_test_setup_teardown(test_nobody_claims_to_have_invited_a_device, open_kits,
                                        close_kits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
