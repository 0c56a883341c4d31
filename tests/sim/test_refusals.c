/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a device refuses its own writes only after it has verified its revocation, and only
 * while the revocation is in effect. The device must receive nothing that was written after the
 * revocation.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "sim/access_fixture.h"

enum { SETTLE_MS = 20000, CHANGE_BYTES_MAX = 4096 };

/* Changes, each with its length in front, as a peer delivers them. */
struct delivery {
    uint8_t bytes[CHANGE_BYTES_MAX];
    size_t len;
};

static meshsync_refusal refusal_at(uint32_t node)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    assert_int_equal(meshsync_space_refusal(club_space(node), &refusal, NULL), MESHSYNC_OK);
    return refusal;
}

static void restart(uint32_t node)
{
    assert_int_equal(meshsync_sim_crash(club, node, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(club, node, NULL), MESHSYNC_OK);
}

static void tell_d(enum msy_replica_event_type type, const uint8_t *bytes, size_t len)
{
    struct msy_replica_event event = {
        .type = type, .space = club->nodes[D]->space, .bytes = msy_bytes(bytes, len)};
    struct msy_replica_effects effects;
    msy_replica_effects_init(&effects, &club->alloc);
    assert_int_equal(msy_replica_step(club->nodes[D]->replica, &event, 1,
                                      msy_sim_node_unix_ms(club->nodes[D]), NULL, NULL, &effects),
                     MESHSYNC_OK);
    msy_replica_effects_fini(&effects);
}

/* A is an administrator, and D is offline. */
static void begin(void)
{
    club_begin(2);
    club_run(SETTLE_MS);
    club_decide(F, A, ALL, 2);
    club_run(SETTLE_MS);
    club_link_groups(BIT_D, BIT_ALL, false);
}

static void append_last_change(uint32_t node, struct delivery *delivery)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint64_t lsn = 0;
    assert_int_equal(msy_store_begin(club->nodes[node]->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_true(delivery->len + 4 + record.change.len <= sizeof delivery->bytes);
    msy_put_be32(delivery->bytes + delivery->len, (uint32_t)record.change.len);
    memcpy(delivery->bytes + delivery->len + 4, record.change.data, record.change.len);
    delivery->len += 4 + record.change.len;
    msy_store_abort(txn);
}

/* Writes a removal in a new epoch, after a change that D lacks, and returns the removal. */
static struct delivery remove_device(uint32_t by, uint32_t about)
{
    struct delivery delivery = {.len = 0};
    restart(by);
    club_put(by, "secret");
    club_decide(by, about, OUT, OTHERS);
    append_last_change(by, &delivery);
    return delivery;
}

static void test_a_verified_removal_holds_until_reinstatement(void **state)
{
    (void)state;
    begin();
    (void)remove_device(A, D);
    club_run(SETTLE_MS);
    club_link_groups(BIT_D, BIT_B, true);
    club_run(2 * MINUTE_MS);
    assert_true(club_access_at(D, D).member); /* It cannot apply the removal. */
    assert_int_equal(club_try_put(D, "late", "late"), MESHSYNC_E_REFUSED);

    club_link_groups(BIT_D, BIT_ALL, false);
    restart(D);
    assert_int_equal(club_try_put(D, "late", "late"), MESHSYNC_E_REFUSED);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_REMOVED);
    assert_int_equal(refusal_at(D).direction, MESHSYNC_REFUSED_HERE);
    assert_false(club_has(D, "secret"));

    club_link_groups(BIT_D, BIT_B, true);
    club_run(2 * MINUTE_MS);
    club_decide(F, D, ALL, OTHERS);
    club_run(2 * MINUTE_MS);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_NONE);
    club_put(D, "back");
    club_run(SETTLE_MS);
    club_all_show(BIT_ALL, "back", true);
    club_all_show(BIT_ALL, "secret", true);
    meshsync_sim_free(club);
}

static void test_a_removal_by_an_ordinary_member_has_no_effect(void **state)
{
    (void)state;
    begin();
    const struct delivery removal = remove_device(B, D);
    tell_d(MSY_REPLICA_CHANGES, removal.bytes, removal.len);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_NONE);
    club_put(D, "still");
    meshsync_sim_free(club);
}

/* A peer presents the genuine removal of C with D's key in the place of C's. */
static void test_an_altered_removal_has_no_effect(void **state)
{
    (void)state;
    begin();
    struct delivery removal = remove_device(F, C);
    uint8_t *key = memmem(removal.bytes, removal.len, club_key_of(C), 32);
    assert_non_null(key);
    memcpy(key, club_key_of(D), 32);
    tell_d(MSY_REPLICA_CHANGES, removal.bytes, removal.len);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_NONE);
    club_put(D, "still");
    meshsync_sim_free(club);
}

/* A has been removed itself, which D does not know yet. Nobody else ever gets A's removal of D. */
static void test_a_removal_ends_with_the_rank_of_its_signer(void **state)
{
    (void)state;
    begin();
    club_link_groups(BIT_A, BIT_ALL, false);
    club_decide(F, A, OUT, OTHERS);
    const struct delivery removal = remove_device(A, D);
    tell_d(MSY_REPLICA_CHANGES, removal.bytes, removal.len);
    assert_int_equal(club_try_put(D, "early", "early"), MESHSYNC_E_REFUSED);
    club_link_groups(BIT_D, BIT_F, true);
    club_run(2 * MINUTE_MS);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_NONE);
    club_put(D, "still");
    meshsync_sim_free(club);
}

static void test_a_report_only_warns(void **state)
{
    const uint8_t report[33] = {MESHSYNC_REFUSAL_REMOVED, 0xab};
    (void)state;
    begin();
    tell_d(MSY_REPLICA_REFUSAL, report, sizeof report);
    restart(D);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_REMOVED);
    assert_int_equal(refusal_at(D).direction, MESHSYNC_REFUSED_BY_PEER);
    assert_non_null(strstr(refusal_at(D).message, "according to peer ab00"));
    club_put(D, "still");
    club_link_groups(BIT_D, BIT_B, true);
    club_run(2 * MINUTE_MS);
    assert_int_equal(refusal_at(D).reason, MESHSYNC_REFUSAL_NONE);
    club_all_show(BIT_ALL, "still", true);
    meshsync_sim_free(club);
}

/* B is in session with D when it receives D's removal, a value and another decision at once. */
static void test_nothing_after_a_removal_is_pushed(void **state)
{
    (void)state;
    begin();
    struct delivery all = {.len = 0};
    club_link_groups(BIT_B, BIT_ALL, false);
    club_link_groups(BIT_B, BIT_D, true);
    restart(D); /* In a new session it has not asked B to stop pushing the changes of F. */
    club_put(B, "in session");
    club_run(2 * MINUTE_MS);
    assert_true(club_has(D, "in session"));
    club_decide(F, D, OUT, OTHERS);
    append_last_change(F, &all);
    club_put(F, "secret");
    append_last_change(F, &all);
    club_decide(F, C, MSY_ACTION_READ, OTHERS);
    append_last_change(F, &all);
    struct msy_replica_event event = {.type = MSY_REPLICA_CHANGES,
                                      .space = club->nodes[B]->space,
                                      .bytes = msy_bytes(all.bytes, all.len)};
    assert_int_equal(msy_sim_writer_now(club->nodes[B], &event, NULL, NULL), MESHSYNC_OK);
    club_run(SETTLE_MS);
    assert_true(club_has(B, "secret"));
    assert_false(club_has(D, "secret"));
    assert_int_equal(club_try_put(D, "late", "late"), MESHSYNC_E_REFUSED);
    meshsync_sim_free(club);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_verified_removal_holds_until_reinstatement),
        cmocka_unit_test(test_a_removal_by_an_ordinary_member_has_no_effect),
        cmocka_unit_test(test_an_altered_removal_has_no_effect),
        cmocka_unit_test(test_a_removal_ends_with_the_rank_of_its_signer),
        cmocka_unit_test(test_a_report_only_warns),
        cmocka_unit_test(test_nothing_after_a_removal_is_pushed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
