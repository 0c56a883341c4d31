/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a state which differs from its log is rebuilt from the log. After a random history,
 * leaves are deleted, altered and invented, and digests are corrupted, all with valid checksums.
 * The repair runs in steps of any size and in several passes while changes arrive. MESHSYNC_REPAIRS
 * sets the number of histories, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/naive_compaction.h"
#include "laws/schedule.h"
#include "leaf/control.h"
#include "leaf/digest_sums.h"
#include "replica/machine.h"
#include "tries.h"
#include "verify/verify.h"

enum { REPAIRS_DEFAULT = 300, SEED_BASE = 70000, TICKS_MAX = 100000 };

static struct msy_prng prng;
static uint64_t damaged, rounds, ticks_most;
/* Changes cannot be taken before it is mended: a member may be forgotten, or a path be none. */
static bool holds_up;
static bool forgets; /* What is spent, before the damage. */

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&prng, bound);
}

/* The index-th row of a table, copied; false: there are not so many. */
struct row {
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t key_len;
    uint8_t value[16384];
    size_t value_len;
};

static bool row_at(struct msy_store_txn *txn, enum msy_table table, uint32_t index, struct row *row)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    assert_int_equal(msy_store_iter_open(txn, table, &iter), MESHSYNC_OK);
    meshsync_status status = msy_store_seek(iter, msy_bytes(NULL, 0), &key, &value);
    for (uint32_t i = 0; i < index && status == MESHSYNC_OK; i++) {
        status = msy_store_next(iter, &key, &value);
    }
    if (status == MESHSYNC_OK) {
        assert_true(value.len <= sizeof row->value);
        memcpy(row->key, key.data, key.len);
        memcpy(row->value, value.data, value.len);
        row->key_len = key.len;
        row->value_len = value.len;
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_OK;
}

static void put(struct msy_store_txn *txn, enum msy_table table, const struct row *row,
                meshsync_bytes value)
{
    assert_int_equal(
        msy_store_put(txn, table, msy_bytes(row->key, row->key_len), value, MSY_PUT_ANY),
        MESHSYNC_OK);
}

/* Spoils one leaf so that its checksum says nothing of it. */
static void damage_leaf(struct msy_store_txn *txn, uint32_t entries)
{
    static struct row row;
    struct msy_leaf leaf;
    struct msy_buf value;
    if (!row_at(txn, MSY_TABLE_STATE, draw(entries), &row)) {
        return;
    }
    uint32_t control = 0;
    assert_int_equal(msy_control_number(txn, msy_get_be32(row.key), msy_bytes(NULL, 0), &control),
                     MESHSYNC_OK);
    holds_up = holds_up || msy_get_be32(row.key + 4) == control;
    msy_leaf_init(&leaf, &schedule_lab.alloc);
    msy_buf_init(&value, &schedule_lab.alloc, 1 << 20);
    assert_int_equal(
        msy_leaf_read(&leaf, msy_bytes(row.key, row.key_len), msy_bytes(row.value, row.value_len)),
        MESHSYNC_OK);
    uint32_t how = draw(4);
    if (how == 0) {
        assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, msy_bytes(row.key, row.key_len)),
                         MESHSYNC_OK);
    } else {
        if (how == 1 && leaf.entries_count > 0) {
            msy_leaf_remove(&leaf, draw(leaf.entries_count));
        } else if (how == 2) {
            msy_leaf_add_delta(&leaf, 1 + draw(9));
        } else { /* A leaf that nobody wrote. */
            holds_up = true;
            row.key[row.key_len - 1] ^= 0x40;
        }
        assert_int_equal(msy_leaf_write(&leaf, msy_bytes(row.key, row.key_len), &value),
                         MESHSYNC_OK);
        put(txn, MSY_TABLE_STATE, &row, msy_buf_bytes(&value));
    }
    damaged += 1;
    msy_buf_fini(&value);
    msy_leaf_fini(&leaf);
}

static void damage_digest(struct msy_store_txn *txn, uint32_t entries)
{
    static struct row row;
    if (row_at(txn, MSY_TABLE_DIGEST, draw(entries), &row)) {
        row.value[draw((uint32_t)row.value_len)] ^= (uint8_t)(1 + draw(255));
        put(txn, MSY_TABLE_DIGEST, &row, msy_bytes(row.value, row.value_len));
        damaged += 1;
    }
}

static void damage(struct lab_replica *replica)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_stats stats;
    uint32_t count = 1 + draw(6);
    holds_up = false;
    assert_int_equal(msy_store_get_stats(replica->store, &stats), MESHSYNC_OK);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    for (uint32_t i = 0; i < count; i++) {
        damage_leaf(txn, (uint32_t)stats.entries[MSY_TABLE_STATE]);
    }
    if (draw(2) == 0) {
        damage_digest(txn, (uint32_t)stats.entries[MSY_TABLE_DIGEST]);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

static uint32_t forget(const struct lab_replica *replica)
{
    const uint64_t last = replica->machine->lsn_last;
    const struct spent_job job = {.alloc = &schedule_lab.alloc,
                                  .store = replica->store,
                                  .space = replica->space,
                                  .until = 1 + draw((uint32_t)last + 1),
                                  .prng = &prng,
                                  .percent = 100};
    return spent_forget(&job);
}

static bool is_sound(struct lab_replica *replica)
{
    meshsync_verify_report report = {.size = sizeof report};
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status =
        msy_verify_space(&schedule_lab.alloc, txn, replica->space, &report, NULL);
    msy_store_abort(txn);
    assert_int_equal(report.damaged_changes, 0);
    return status == MESHSYNC_OK;
}

/* Ticks until the doubt has ended; changes of others come in between. */
static void repair(struct lab_replica *replica, uint32_t index, bool busy)
{
    const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    uint32_t *changes = schedule_lab.scratch;
    uint64_t ticks = 0;
    replica->machine->repair_slice_max = 1 + draw(draw(2) == 0 ? 20 : 1000);
    replica->machine->repair_pass_max = 1 + draw(60);
    msy_store_flag_space(replica->store, replica->space);
    while (msy_store_flagged_space(replica->store) != 0) {
        assert_int_equal(msy_replica_step(replica->machine, &tick, 1, schedule_lab.now_ms, NULL,
                                          NULL, &schedule_lab.effects),
                         MESHSYNC_OK);
        ticks += 1;
        assert_true(ticks < TICKS_MAX);
        if (busy && draw(10) == 0 && lab_missing(&schedule_lab, index, changes) > 0) {
            lab_deliver(&schedule_lab, index, changes, 1, LAB_SINGLY);
        }
    }
    ticks_most = ticks > ticks_most ? ticks : ticks_most;
}

static void test_a_wrong_state_becomes_right(void **state)
{
    uint64_t count = number_of("MESHSYNC_REPAIRS", REPAIRS_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        msy_prng_init(&prng, base + i);
        uint32_t index = draw(schedule_lab.count);
        struct lab_replica *replica = &schedule_lab.replicas[index];
        for (uint32_t k = draw(2) * 5; k > 0; k--) {
            schedule_commit((index + 1) % schedule_lab.count);
        }
        if (forgets) {
            spent_write_over(&schedule_lab, index, &prng);
            (void)forget(replica);
        }
        damage(replica);
        repair(replica, index, !holds_up);
        rounds += 1;
        /* What was written upon a wrong leaf may have damaged its digest: found anew. */
        if (!holds_up && !is_sound(replica)) {
            repair(replica, index, false);
            rounds += 1;
        }
        if (!is_sound(replica)) {
            lab_fail(&schedule_lab, "a repair beside which nothing was written left a wrong state");
        }
        uint32_t *changes = schedule_lab.scratch;
        uint32_t missing = lab_missing(&schedule_lab, index, changes);
        if (missing > 0) {
            lab_deliver(&schedule_lab, index, changes, missing, LAB_TOGETHER);
        }
        lab_check(&schedule_lab, index);
        lab_check_verify(&schedule_lab, index);
        lab_end(&schedule_lab);
    }
    print_message(
        "%llu histories from seed %llu: %llu leaves and digests were damaged, and right again "
        "after %llu repairs of at most %llu ticks\n",
        (unsigned long long)count, (unsigned long long)base, (unsigned long long)damaged,
        (unsigned long long)rounds, (unsigned long long)ticks_most);
    assert_true(damaged >= count);
}

/* The log says what the state is, also where some of its changes do not count. */
static void test_with_changes_that_do_not_count(void **state)
{
    schedule_excludes = 15;
    test_a_wrong_state_becomes_right(state);
}

/* Also where some of them are forgotten: nothing that they had killed comes back. */
static void test_with_forgotten_changes(void **state)
{
    forgets = true;
    test_a_wrong_state_becomes_right(state);
}

/* What was replayed before a change was forgotten does not bring back what it had killed. */
static void test_forgetting_during_a_repair(void **state)
{
    const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    uint64_t count = number_of("MESHSYNC_REPAIRS", REPAIRS_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t forgotten = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        msy_prng_init(&prng, base + i);
        const uint32_t index = draw(schedule_lab.count);
        struct lab_replica *replica = &schedule_lab.replicas[index];
        spent_write_over(&schedule_lab, index, &prng);
        replica->machine->repair_slice_max = 1 + draw(40);
        replica->machine->repair_pass_max = 1 + draw(60);
        msy_store_flag_space(replica->store, replica->space);
        for (uint32_t ticks = 0; msy_store_flagged_space(replica->store) != 0; ticks++) {
            assert_int_equal(msy_replica_step(replica->machine, &tick, 1, schedule_lab.now_ms, NULL,
                                              NULL, &schedule_lab.effects),
                             MESHSYNC_OK);
            assert_true(ticks < TICKS_MAX);
            forgotten += ticks < 100 && draw(10) == 0 ? forget(replica) : 0;
        }
        assert_int_equal(replica->machine->stats.state_repaired, 0);
        lab_check(&schedule_lab, index);
        lab_check_verify(&schedule_lab, index);
        lab_end(&schedule_lab);
    }
    print_message("%llu histories from seed %llu: %llu changes were forgotten meanwhile\n",
                  (unsigned long long)count, (unsigned long long)base,
                  (unsigned long long)forgotten);
    assert_true(count < 100 || forgotten > count / 10); /* Most histories forget nothing. */
}

/* Adds to the number of live dots that a collection's digest states, and returns what it was. */
static uint64_t miscount(const struct lab_replica *replica, uint32_t collection, uint64_t more)
{
    static struct msy_lthash sum;
    struct msy_store_txn *txn = NULL;
    uint64_t entries = 0;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    const meshsync_status status = msy_sums_read(txn, replica->space, collection, &entries, &sum);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    assert_int_equal(msy_sums_write(txn, replica->space, collection, entries + more, &sum),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    return entries;
}

static bool has_collection(const struct lab_replica *replica, uint32_t collection)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes name;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    const meshsync_status status = msy_control_name(txn, replica->space, collection, &name);
    msy_store_abort(txn);
    return status == MESHSYNC_OK;
}

/* Also that of a collection in which nothing lives, so that the replay has no sum for it. */
static void test_every_wrong_digest_is_found(void **state)
{
    uint32_t empty = 0;
    (void)state;
    for (uint64_t seed = SEED_BASE; seed < SEED_BASE + 20; seed++) {
        schedule_play(seed);
        struct lab_replica *replica = &schedule_lab.replicas[0];
        for (uint32_t collection = 1; has_collection(replica, collection); collection++) {
            empty += miscount(replica, collection, 1) == 0 ? 1 : 0;
            assert_false(is_sound(replica));
            (void)miscount(replica, collection, UINT64_MAX);
            assert_true(is_sound(replica));
        }
        lab_end(&schedule_lab);
    }
    assert_true(empty > 0);
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_repair");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&schedule_lab);
    return 0;
}

/* Also after a failure, so that the next test shows only its own. */
static int as_before(void **state)
{
    (void)state;
    schedule_excludes = 0;
    forgets = false;
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_wrong_state_becomes_right),
        cmocka_unit_test_teardown(test_with_changes_that_do_not_count, as_before),
        cmocka_unit_test_teardown(test_with_forgotten_changes, as_before),
        cmocka_unit_test(test_forgetting_during_a_repair),
        cmocka_unit_test(test_every_wrong_digest_is_found)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
