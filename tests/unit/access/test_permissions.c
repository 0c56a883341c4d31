/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that permission snapshots built from a log follow access/rules.h. Covers overwritten
 * decisions, invitations of both versions, cutoffs in earlier epochs and the recovery key. Every
 * node must give the same answers, whatever was later written to the records' paths.
 */
#include "access/permissions_snapshot.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "access/permissions_cache.h"
#include "access/permissions_index.h"
#include "access/record_encoding.h"
#include "base/path_encoding.h"
#include "unit/replica/replica_kit.h"
#include "wire/msgpack_check.h"

enum { F = 0, A = 1, B = 2, R = 3, KITS = 4, OTHERS = MSY_RULES_LEVEL_OTHERS, OUT = -1 };

static struct kit kits[KITS];
static struct msy_ticket ticket;

static const uint8_t *key(int device)
{
    return msy_identity_public(kits[device].identity);
}

static void bring_all(void)
{
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < KITS * KITS; i++) {
            if (i / KITS != i % KITS) {
                assert_int_equal(kit_bring(&kits[i / KITS], &kits[i % KITS]).status, MESHSYNC_OK);
            }
        }
    }
}

/* All are in the space; R has the recovery key, and needs no ticket to be heard. */
static void begin(void)
{
    for (int i = 0; i < KITS; i++) {
        kit_open(&kits[i], (uint8_t)(i + 1), NULL);
    }
    assert_int_equal(kit_create_second(&kits[F], msy_key_name("s"), key(R)).status, MESHSYNC_OK);
    kit_ticket(&kits[F], &ticket);
    for (int i = 1; i < KITS; i++) {
        struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
        kits[i].space = kit_step(&kits[i], &event).space;
        assert_int_not_equal(kits[i].space, 0);
    }
    bring_all();
}

static void end(void)
{
    for (int i = 0; i < KITS; i++) {
        kit_close(&kits[i]);
    }
}

static void put_array(struct kit *kit, const char *word, const uint8_t name[32],
                      struct msy_buf *array)
{
    struct msy_buf payload;
    msy_buf_init(&payload, &kit->alloc, 4096);
    assert_int_equal(msy_mp_put_ext(&payload, 2, msy_buf_bytes(array)), MESHSYNC_OK);
    assert_int_equal(
        kit_put(kit, "", msy_key_name(word), msy_bytes(name, 32), msy_buf_bytes(&payload)).status,
        MESHSYNC_OK);
    msy_buf_fini(&payload);
    msy_buf_fini(array);
}

/* by says what about may do; keeps: what `by` holds of it stays as it was. */
static void decide(int by, int about, int actions, uint32_t level, bool keeps)
{
    struct kit *kit = &kits[by];
    struct msy_decision decision = {.revokes = actions == OUT,
                                    .actions = actions == OUT ? 0 : (uint32_t)actions,
                                    .level = level};
    struct msy_store_txn *txn = NULL;
    struct msy_vector vector;
    struct msy_tip tips[KITS];
    struct msy_buf items;
    struct msy_buf array;
    uint32_t count = 0;
    msy_buf_init(&items, &kit->alloc, 4096);
    msy_buf_init(&array, &kit->alloc, 4096);
    msy_vector_init(&vector, &kit->alloc);
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_vector(txn, kit->space, &vector), MESHSYNC_OK);
    for (uint32_t i = 0; i < vector.count && keeps; i++) {
        struct msy_epoch epoch;
        assert_int_equal(msy_history_epoch(txn, kit->space, &vector.tips[i].actor, &epoch),
                         MESHSYNC_OK);
        if (memcmp(epoch.device, key(about), 32) == 0) {
            tips[count++] = vector.tips[i];
        }
    }
    msy_store_abort(txn);
    assert_int_equal(msy_decision_tips(tips, count, &items, &decision.from), MESHSYNC_OK);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    put_array(kit, "access", key(about), &array);
    msy_vector_fini(&vector);
    msy_buf_fini(&items);
}

static struct msy_tip last_of(int device)
{
    struct msy_store_txn *txn = NULL;
    struct msy_vector vector;
    struct msy_epoch epoch;
    struct msy_tip tip = {.seq = 0};
    msy_vector_init(&vector, &kits[device].alloc);
    assert_int_equal(msy_store_begin(kits[device].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_vector(txn, kits[device].space, &vector), MESHSYNC_OK);
    for (uint32_t i = 0; i < vector.count; i++) {
        assert_int_equal(msy_history_epoch(txn, kits[device].space, &vector.tips[i].actor, &epoch),
                         MESHSYNC_OK);
        tip = memcmp(epoch.device, key(device), 32) == 0 ? vector.tips[i] : tip;
    }
    msy_store_abort(txn);
    msy_vector_fini(&vector);
    assert_int_not_equal(tip.seq, 0);
    return tip;
}

static struct msy_perms *judge_of(int node)
{
    struct msy_perms *judge = NULL;
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kits[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_perms_new(&kits[node].alloc, txn, kits[node].space, NULL, NULL, &judge),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    return judge;
}

static struct msy_access ask(int node, int device)
{
    struct msy_access access;
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kits[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_access_may(txn, kits[node].space, key(device), NULL, &access),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    return access;
}

/* All nodes give this answer about a device. */
static void all_say(int device, bool member, enum msy_access_why why)
{
    for (int i = 0; i < KITS; i++) {
        struct msy_access access = ask(i, device);
        assert_int_equal(access.member, member);
        assert_int_equal(access.why, why);
        assert_true((access.actions != 0) == member);
    }
}

static bool counted(int node, int device, struct msy_tip tip)
{
    struct msy_perms *judge = judge_of(node);
    bool member = msy_perms_at(judge, key(device), &tip.actor, tip.seq).member;
    msy_perms_free(judge);
    return member;
}

static void test_a_removal_and_its_cut(void **state)
{
    static const uint8_t nil[] = {0xc0};
    (void)state;
    begin();
    all_say(F, true, MSY_ACCESS_FOUNDER);
    all_say(A, true, MSY_ACCESS_INVITED);
    all_say(R, true, MSY_ACCESS_RECOVERY);
    struct msy_tip first = last_of(A);
    kit_reopen(&kits[A]); /* The cut lies in an earlier epoch than what comes next. */
    (void)kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(nil, 1));
    struct msy_tip seen = last_of(A);
    assert_false(msy_actor_equal(&first.actor, &seen.actor));
    bring_all();
    (void)kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(nil, 1));
    struct msy_tip unseen = last_of(A);
    kit_reopen(&kits[A]);
    (void)kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(nil, 1));
    struct msy_tip later = last_of(A);
    decide(F, A, OUT, OTHERS, true);
    bring_all();
    all_say(A, false, MSY_ACCESS_REMOVED);
    for (int i = 0; i < KITS; i++) {
        assert_true(counted(i, A, first));
        assert_true(counted(i, A, seen));
        assert_false(counted(i, A, unseen));
        assert_false(counted(i, A, later));
    }
    const struct msy_replica_effect refused =
        kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(nil, 1));
    assert_int_equal(refused.status, MESHSYNC_E_REFUSED);
    assert_non_null(strstr(refused.error.message, "this device was removed from \"theirs\" by "));
    assert_non_null(strstr(refused.error.message, " on 2023-11-14; its local data stays readable"));
    /* Whoever writes over a decision, or deletes it, changes nothing. */
    (void)kit_put(&kits[B], "", msy_key_name("access"), msy_bytes(key(A), 32), msy_bytes(nil, 1));
    bring_all();
    all_say(A, false, MSY_ACCESS_REMOVED);
    decide(F, A, MSY_ACTIONS_ALL, OTHERS, false); /* It kills the first, which is dead already. */
    end();
}

/* The founder comes first, then whoever a record speaks of, and the recovery key. */
static void test_who_is_listed(void **state)
{
    uint8_t device[32] = {0};
    uint8_t before[32] = {0};
    static const uint8_t let_in[32] = {0x80};
    struct msy_store_txn *txn = NULL;
    struct msy_buf array;
    const struct msy_decision decision = {.actions = MSY_ACTIONS_ALL, .level = OTHERS};
    uint32_t count = 0;
    bool found = false;
    bool recovery = false;
    (void)state;
    begin();
    msy_buf_init(&array, &kits[F].alloc, 4096);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    put_array(&kits[F], "access", let_in, &array);
    decide(F, A, MSY_ACTIONS_ALL, 2, true);
    assert_int_equal(msy_store_begin(kits[F].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    while (msy_access_next(txn, kits[F].space, device) == MESHSYNC_OK) {
        assert_true(count != 0 || memcmp(device, key(F), 32) == 0);
        assert_true(count < 2 || memcmp(device, before, 32) > 0);
        found = found || memcmp(device, let_in, 32) == 0;
        recovery = recovery || memcmp(device, key(R), 32) == 0;
        memcpy(before, device, 32);
        count += 1;
    }
    msy_store_abort(txn);
    assert_true(found && recovery);
    assert_int_equal(count, KITS + 1);
    end();
}

/* Who may only read is told what he may not, and by whom. */
static void test_refusals(void **state)
{
    static const uint8_t nil[] = {0xc0};
    static const struct {
        int actions;
        const char *words;
    } told[] = {{MSY_ACTION_READ, "you may not change collections in \"theirs\": decided by "},
                {MSY_ACTION_READ | MSY_ACTION_WRITE, NULL}};
    (void)state;
    begin();
    for (uint32_t i = 0; i < sizeof told / sizeof *told; i++) {
        decide(F, A, told[i].actions, OTHERS, false);
        bring_all();
        const struct msy_replica_effect put =
            kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(nil, 1));
        assert_int_equal(put.status, told[i].words != NULL ? MESHSYNC_E_REFUSED : MESHSYNC_OK);
        assert_true(told[i].words == NULL || strstr(put.error.message, told[i].words) != NULL);
        const struct msy_replica_effect invites =
            kit_put(&kits[A], "", msy_key_name("invite"), msy_bytes(key(B), 32), msy_bytes(nil, 1));
        assert_int_equal(invites.status, MESHSYNC_E_REFUSED);
        assert_non_null(strstr(invites.error.message, "you may not invite others in \"theirs\""));
    }
    end();
}

static void test_levels(void **state)
{
    (void)state;
    begin();
    decide(B, A, OUT, OTHERS, true); /* Who administers nothing decides nothing. */
    bring_all();
    all_say(A, true, MSY_ACCESS_INVITED);
    decide(F, A, MSY_ACTIONS_ALL, 2, true);
    decide(F, B, MSY_ACTIONS_ALL, 2, true);
    bring_all();
    all_say(A, true, MSY_ACCESS_DECIDED);
    assert_int_equal(ask(B, A).level, 2);
    decide(A, B, OUT, OTHERS, true);
    decide(B, A, OUT, OTHERS, true);
    decide(A, F, OUT, OTHERS, true);
    bring_all();
    all_say(A, true, MSY_ACCESS_DECIDED);
    all_say(B, true, MSY_ACCESS_DECIDED);
    all_say(F, true, MSY_ACCESS_FOUNDER);
    decide(R, F, OUT, OTHERS, true);
    bring_all();
    all_say(F, false, MSY_ACCESS_REMOVED);
    all_say(A, true, MSY_ACCESS_DECIDED); /* What it had decided stands. */
    end();
}

/* Who came by an invitation of somebody who is gone is out, and so is who comes later. */
static void test_a_removed_inviter(void **state)
{
    struct msy_ticket theirs;
    struct msy_store_txn *txn = NULL;
    struct msy_perms_cache judges;
    struct kit late;
    uint8_t proof[64];
    uint8_t invite[32];
    (void)state;
    begin();
    kit_ticket(&kits[A], &theirs);
    bring_all();
    kit_open(&late, 9, NULL);
    msy_ticket_prove(&theirs, msy_identity_public(late.identity), proof);
    msy_sign_public(invite, theirs.invite_seed);
    const struct msy_join_claim claim = {.device = msy_identity_public(late.identity),
                                         .invite = invite,
                                         .proof = proof,
                                         .at_ms = kits[F].now_ms};
    msy_perms_cache_init(&judges, &kits[F].alloc, NULL);
    for (int removed = 0; removed <= 1; removed++) {
        bool may = false;
        assert_int_equal(msy_store_begin(kits[F].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        assert_int_equal(msy_perms_cache_may_join(&judges, txn, kits[F].space, &claim, &may),
                         MESHSYNC_OK);
        assert_int_equal(may, removed == 0);
        msy_store_abort(txn);
        decide(F, A, OUT, OTHERS, true);
    }
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &theirs};
    late.space = kit_step(&late, &event).space;
    assert_int_equal(kit_bring(&kits[F], &late).accepted, 1);
    struct msy_access access;
    assert_int_equal(msy_store_begin(kits[F].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_perms_cache_may(&judges, txn, kits[F].space, claim.device, &access),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    assert_false(access.member);
    assert_int_equal(access.why, MSY_ACCESS_CLOSED);
    msy_perms_cache_fini(&judges);
    kit_close(&late);
    end();
}

/* A ticket for readers, which ends. */
static void test_invitations_of_version_2(void **state)
{
    struct msy_buf array;
    struct msy_ticket theirs = {0};
    uint8_t invite[32];
    (void)state;
    begin();
    theirs = ticket;
    theirs.invite_seed[0] ^= 1;
    msy_sign_public(invite, theirs.invite_seed);
    for (uint32_t late = 0; late <= 1; late++) {
        struct kit reader;
        const struct msy_decision_invite how = {.actions = MSY_ACTION_READ,
                                                .expires_ms = kits[F].now_ms + 1000};
        msy_buf_init(&array, &kits[F].alloc, 4096);
        assert_int_equal(msy_decision_write_invite(&how, &array), MESHSYNC_OK);
        put_array(&kits[F], "invite", invite, &array);
        kit_open(&reader, (uint8_t)(20 + late), NULL);
        reader.now_ms = kits[F].now_ms + late * 5000;
        struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &theirs};
        reader.space = kit_step(&reader, &event).space;
        assert_int_equal(kit_bring(&kits[F], &reader).accepted, late == 0);
        struct msy_perms *judge = judge_of(F);
        struct msy_rules_answer answer = msy_perms_now(judge, msy_identity_public(reader.identity));
        assert_int_equal(answer.member, late == 0);
        assert_int_equal(answer.actions, late == 0 ? MSY_ACTION_READ : 0);
        msy_perms_free(judge);
        kit_close(&reader);
    }
    end();
}

/* The cache of signatures counts how often a proof is asked for. */
static void test_a_later_judge_checks_no_proof_again(void **state)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms *later = NULL;
    struct msy_perms *fresh = NULL;
    (void)state;
    begin();
    struct kit *kit = &kits[F];
    struct msy_perms *earlier = judge_of(F);
    struct msy_sig_cache *verified = msy_sig_cache_new(&kit->alloc, 1024);
    decide(F, A, OUT, OTHERS, true);
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_perms_new(&kit->alloc, txn, kit->space, verified, NULL, &fresh),
                     MESHSYNC_OK);
    assert_int_equal(msy_perms_new(&kit->alloc, txn, kit->space, verified, earlier, &later),
                     MESHSYNC_OK);
    assert_int_equal(msy_sig_cache_hits(verified), 0);
    for (int i = 0; i < KITS; i++) {
        assert_true(msy_perms_same(later, fresh, key(i)));
        assert_int_equal(msy_perms_now(later, key(i)).member, i != A);
    }
    msy_perms_free(fresh);
    assert_int_equal(msy_perms_new(&kit->alloc, txn, kit->space, verified, NULL, &fresh),
                     MESHSYNC_OK);
    assert_true(msy_sig_cache_hits(verified) > 0);
    msy_store_abort(txn);
    msy_perms_free(fresh);
    msy_perms_free(later);
    msy_perms_free(earlier);
    msy_sig_cache_free(verified);
    end();
}

/* A judge reads only what came since an earlier one. Threads share theirs, so that one may be of a
 * newer transaction. */
static void test_a_judge_is_of_its_own_transaction(void **state)
{
    struct msy_store_txn *old = NULL;
    struct msy_perms *judge = NULL;
    (void)state;
    begin();
    struct kit *kit = &kits[F];
    struct msy_store *copy = NULL;
    decide(F, A, MSY_ACTION_READ, OTHERS, true);
    assert_int_equal(msy_store_memory_clone(kit->store, &copy), MESHSYNC_OK);
    decide(F, A, OUT, OTHERS, true);
    struct msy_perms *newer = judge_of(F);
    assert_false(msy_perms_now(newer, key(A)).member);
    assert_int_equal(msy_store_begin(copy, MSY_TXN_READ, &old), MESHSYNC_OK);
    assert_int_equal(msy_perms_new(&kit->alloc, old, kit->space, NULL, newer, &judge), MESHSYNC_OK);
    assert_int_equal(msy_perms_now(judge, key(A)).actions, MSY_ACTION_READ);
    msy_store_abort(old);
    msy_store_close(copy);
    msy_perms_free(judge);
    msy_perms_free(newer);
    end();
}

static meshsync_bytes index_key(uint8_t bytes[5], int node)
{
    msy_put_be32(bytes, kits[node].space);
    bytes[4] = MSY_NAME_ROW_ACCESS_INDEX;
    return msy_bytes(bytes, 5);
}

static void copy_index(int node, struct msy_buf *copy)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row;
    uint8_t bytes[5];
    msy_buf_init(copy, &kits[node].alloc, UINT32_MAX);
    assert_int_equal(msy_store_begin(kits[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_NAMES, index_key(bytes, node), &row),
                     MESHSYNC_OK);
    assert_int_equal(msy_buf_append(copy, row.data, row.len), MESHSYNC_OK);
    msy_store_abort(txn);
}

/* Builds the founder's snapshot with a given index. Returns true if that verifies join proofs. */
static bool reads_the_log(meshsync_bytes index, const struct msy_tip *tips, int count)
{
    struct msy_sig_cache *verified = msy_sig_cache_new(&kits[F].alloc, 64);
    struct msy_store_txn *txn = NULL;
    uint8_t bytes[5];
    assert_int_equal(msy_store_begin(kits[F].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_put(txn, MSY_TABLE_NAMES, index_key(bytes, F), index, MSY_PUT_ANY),
                     MESHSYNC_OK);
    for (int round = 0; round < 2; round++) {
        struct msy_perms *perms = NULL;
        assert_int_equal(msy_perms_new(&kits[F].alloc, txn, kits[F].space, verified, NULL, &perms),
                         MESHSYNC_OK);
        for (int i = 0; i < count; i++) {
            assert_int_equal(msy_perms_at(perms, key(A), &tips[i].actor, tips[i].seq).actions,
                             i % 2 ? 7 : 11);
        }
        assert_false(msy_perms_now(perms, key(A)).member);
        msy_perms_free(perms);
    }
    msy_store_abort(txn);
    const bool verifies = msy_sig_cache_hits(verified) > 0;
    msy_sig_cache_free(verified);
    return verifies;
}

static void test_the_index_never_changes_an_answer(void **state)
{
    enum { GRANTS = 40 };
    static const uint8_t one[] = {1};
    struct msy_tip tips[GRANTS];
    struct msy_buf stale, current, foreign;
    (void)state;
    begin();
    decide(F, B, MSY_ACTIONS_ALL, 2, true);
    for (int i = 0; i < GRANTS; i++) {
        decide(F, A, i % 2 ? 7 : 11, OTHERS, true);
        assert_int_equal(
            kit_put(&kits[A], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(one, 1)).status,
            MESHSYNC_OK);
        tips[i] = last_of(A);
        bring_all();
        if (i == GRANTS - 12) {
            copy_index(F, &stale);
        }
    }
    decide(B, A, OUT, OTHERS,
           true); /* The grant follows it in one log, but does not supersede it. */
    decide(F, A, MSY_ACTIONS_ALL, OTHERS, true);
    bring_all();
    all_say(A, false, MSY_ACCESS_REMOVED);
    copy_index(F, &current);
    copy_index(A, &foreign);
    assert_in_range(current.len, 1, GRANTS * 300);
    assert_false(reads_the_log(msy_buf_bytes(&current), tips, GRANTS));
    assert_false(reads_the_log(msy_buf_bytes(&stale), tips, GRANTS));
    assert_true(reads_the_log(msy_buf_bytes(&foreign), tips, GRANTS));
    for (size_t len = 1; len < current.len; len += 397) {
        assert_true(reads_the_log(msy_bytes(current.data, len), tips, GRANTS));
    }
    msy_buf_fini(&stale);
    msy_buf_fini(&current);
    msy_buf_fini(&foreign);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_removal_and_its_cut),
        cmocka_unit_test(test_who_is_listed),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_levels),
        cmocka_unit_test(test_the_index_never_changes_an_answer),
        cmocka_unit_test(test_a_later_judge_checks_no_proof_again),
        cmocka_unit_test(test_a_judge_is_of_its_own_transaction),
        cmocka_unit_test(test_a_removed_inviter),
        cmocka_unit_test(test_invitations_of_version_2),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
