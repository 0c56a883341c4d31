/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that the replicas of a version 1 space converge no matter which of them compact, or when.
 * They write, erase, sign, discard, install, abort transfers, restart, lose their disks, restore
 * old backups and find corrupt leaves.
 *
 * A replica must always show the state that follows from all its changes, and in the end keep
 * nothing obsolete. MESHSYNC_SCHEDULES sets the number of histories, and MESHSYNC_SEED the first
 * seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/compaction.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 60, SEED_BASE = 70000, ACTIONS = 70, TICKS_MAX = 100000 };

static struct lab lab;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

/* Breaks the bytes of a leaf. False: there is none. */
static bool break_leaf(struct lab_replica *replica)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint8_t value[1 << 16];
    size_t key_len = 0;
    size_t value_len = 0;
    uint32_t left = draw(20);
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    while (msy_store_each(&row)) {
        if (row.value.len > 0 && row.value.len <= sizeof value) {
            key_len = row.key.len;
            value_len = row.value.len;
            memcpy(key, row.key.data, key_len);
            memcpy(value, row.value.data, value_len);
        }
        row.status = left == 0 ? MESHSYNC_E_END : MESHSYNC_OK;
        left -= left > 0 ? 1 : 0;
    }
    if (value_len > 0) {
        value[draw((uint32_t)value_len)] ^= (uint8_t)(1 + draw(255));
        assert_int_equal(msy_store_put(txn, MSY_TABLE_STATE, msy_bytes(key, key_len),
                                       msy_bytes(value, value_len), MSY_PUT_ANY),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    return value_len > 0;
}

/* A leaf breaks, and is rebuilt from what is left of the log. */
static void damage(uint32_t at)
{
    const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    struct lab_replica *replica = &lab.replicas[at];
    compaction_work(&lab, at, UINT32_MAX);
    if (!break_leaf(replica)) {
        return;
    }
    lab_note(&lab, "a leaf of %u breaks", at);
    msy_store_flag_space(replica->store, replica->space);
    for (uint32_t i = 0; msy_store_flagged_space(replica->store) != 0; i++) {
        assert_true(i < TICKS_MAX);
        lab_step(&lab, replica, &tick, 1, NULL, NULL);
    }
    compaction_reached.repairs += 1;
}

/* Returns the replica that acted. */
static uint32_t act(bool restores, uint32_t compacts)
{
    const uint32_t at = draw(lab.count);
    const uint32_t peer = (at + 1 + draw(lab.count - 1)) % lab.count;
    const uint32_t what = draw(100);
    if (what < 2) {
        compaction_erase(&lab, at);
    } else if (what < 5 && lab.seed % 4 == 1) {
        compaction_set_policy(&lab, at);
    } else if (what < 40) {
        for (uint32_t i = draw(4); i > 0; i--) {
            compaction_commit(&lab, at, true);
        }
    } else if (what < 72) {
        (void)compaction_pull(&lab, at, peer, draw(2) * draw(40));
    } else if (what < 72 + compacts) {
        compaction_run_some(&lab, at);
    } else if (what < 90) {
        compaction_work(&lab, at, 1 + draw(5));
    } else if (what < 92) {
        damage(at);
    } else if (restores && what < 96) {
        compaction_back_up(&lab, at);
    } else if (restores) { /* From another's backup, it becomes a clone. */
        compaction_restore(&lab, at, draw(4) == 0 ? peer : at);
    } else {
        lab_reopen(&lab, at);
    }
    return at;
}

/* Returns NULL, or what is wrong with the healed replicas. */
static const char *judge(void)
{
    lab_check_digests(&lab);
    for (uint32_t i = 0; i < lab.count; i++) {
        if (!model_set_equal(&lab.replicas[0].accepted, &lab.replicas[i].accepted)) {
            return "the replicas do not have the same changes";
        }
        if (!compaction_state_is_right(&lab, i)) {
            return "a value is lost or back";
        }
        assert_true(compaction_finish_erasures(&lab, i));
        const char *wrong = compaction_check_redaction(&lab, i, true, NULL);
        if (wrong != NULL) {
            return wrong;
        }
        if (!compaction_verifies(&lab, i)) {
            return "a replay of what is left of the log does not give the state";
        }
    }
    return NULL;
}

/* Earlier versions can be read from the watermark on. */
static void look_back(void)
{
    for (uint32_t i = 0; i < lab.count; i++) {
        const uint64_t past = lab_forgotten(&lab, i);
        struct msy_store_txn *txn = NULL;
        uint64_t last = 0;
        assert_int_equal(msy_store_begin(lab.replicas[i].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
        msy_store_abort(txn);
        if (past > 0) {
            uint8_t *erased = calloc(lab.model.ops_count, 1);
            assert_non_null(erased);
            assert_null(compaction_check_redaction(&lab, i, true, erased));
            lab.model.erased = erased;
            lab_check_without(&lab, i, past - 1 + msy_prng_below(&lab.prng, last + 2 - past), 0);
            for (uint32_t k = 0; k < LAB_COLLECTIONS; k++) {
                compaction_reached.kept_reads += lab_check_kept(&lab, i, k) ? 1 : 0;
            }
            lab.model.erased = NULL;
            free(erased);
        }
    }
}

static const char *play(uint64_t seed)
{
    const uint32_t compacts = 4 + (uint32_t)(seed % 13);
    compaction_begin(&lab, seed, 2 + (uint32_t)(seed / 3 % 4));
    for (uint32_t i = 0; i < ACTIONS; i++) {
        if (!compaction_state_is_right(&lab, act(seed % 3 == 0, compacts))) {
            return "a replica shows something else than its changes say";
        }
    }
    const char *wrong = compaction_heal(&lab) ? judge() : "the replicas never stop syncing";
    if (wrong == NULL) {
        look_back();
        wrong = compaction_check_residue(&lab);
    }
    return wrong == NULL ? judge() : wrong;
}

static void must_play(uint64_t seed)
{
    const char *wrong = play(seed);
    if (wrong != NULL) {
        lab_fail(&lab, "%s", wrong);
    }
    compaction_end(&lab);
}

static void test_all_end_equal(void **state)
{
    const struct compaction_reached *reached = &compaction_reached;
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        must_play(base + i);
    }
    compaction_report(&lab);
    assert_true(count < 200 || reached->kept_reads > 0);
    assert_true(count < SCHEDULES_DEFAULT ||
                (lab.reached.swaps > 0 && reached->joins > 0 && reached->resumed > 0 &&
                 reached->trimmed > 0 && reached->redacted_taken > 0 && reached->repairs > 0));
}

/* In this history, a download starts at a peer that has redacted a value, and ends at a peer that
 * lacks the erasure. The replica must refuse the mixed image, and download it again. */
static void test_download_resumed_without_the_erasure(void **state)
{
    const uint64_t resumed = compaction_reached.resumed;
    (void)state;
    must_play(UINT64_C(1798714289331));
    assert_true(compaction_reached.resumed > resumed);
}

static int setup(void **state)
{
    (void)state;
    compaction_open(&lab, "build/tests/laws/test_compaction");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_end_equal),
                                       cmocka_unit_test(test_download_resumed_without_the_erasure)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
