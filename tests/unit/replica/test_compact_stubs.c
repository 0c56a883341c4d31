/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests a replica that receives stubs from a peer. A stub must stand in for its change, a different
 * change with the same sequence number must be reported as a fork, and no input from a peer may
 * break the replica.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "state/compact_live_set.h"
#include "unit/replica/replica_kit.h"

enum { HASH_BYTES = 32, BYTES_MAX = 1 << 20, MUTATIONS = 3000 };

static const uint8_t text_a[] = {0xa1, 'a'};

static struct kit ours;
static struct kit theirs;

/* A space with a member, who has all. */
static int open_pair(void **state)
{
    struct msy_ticket ticket;
    (void)state;
    kit_open(&ours, 1, NULL);
    kit_open(&theirs, 2, NULL);
    assert_int_equal(kit_create(&ours, msy_key_name("s")).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(&ours, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    kit_ticket(&ours, &ticket);
    struct msy_replica_event join = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    struct msy_replica_effect done = kit_step(&theirs, &join);
    assert_int_equal(done.status, MESHSYNC_OK);
    theirs.space = done.space;
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    return 0;
}

static int close_pair(void **state)
{
    (void)state;
    kit_close(&theirs);
    kit_close(&ours);
    return 0;
}

static struct msy_tip put(struct kit *kit, const char *key)
{
    const struct msy_replica_effect done =
        kit_put(kit, "c", msy_key_name(key), msy_bytes(NULL, 0), msy_bytes(text_a, 2));
    assert_int_equal(done.status, MESHSYNC_OK);
    return done.tip;
}

static struct msy_store_txn *reads(const struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    return txn;
}

static bool is_here(const struct kit *kit, const struct msy_tip *tip)
{
    struct msy_store_txn *txn = reads(kit);
    uint64_t lsn = 0;
    const meshsync_status status =
        msy_history_find(txn, kit->space, &tip->actor, tip->seq, tip->hash, &lsn);
    msy_store_abort(txn);
    return status == MESHSYNC_OK;
}

static uint64_t owed(const struct kit *kit, const struct msy_actor *actor)
{
    struct msy_store_txn *txn = reads(kit);
    uint64_t seq = 0;
    assert_int_equal(msy_history_pending(txn, kit->space, actor, &seq), MESHSYNC_OK);
    msy_store_abort(txn);
    return seq;
}

static struct msy_replica_effect say(struct kit *kit, enum msy_replica_event_type type,
                                     meshsync_bytes bytes)
{
    struct msy_replica_event event = {.type = type, .space = kit->space, .bytes = bytes};
    return kit_step(kit, &event);
}

/* The names of so many changes in a row; before: the one in front of them. */
static struct msy_replica_effect names(struct kit *kit, const struct msy_tip *before,
                                       const struct msy_tip *tips, uint32_t count)
{
    struct msy_buf bytes;
    msy_buf_init(&bytes, &kit->alloc, BYTES_MAX);
    (void)msy_buf_begin(&bytes);
    (void)msy_buf_append(&bytes, before->actor.id, sizeof before->actor.id);
    (void)msy_buf_append_be64(&bytes, before->seq + 1);
    (void)msy_buf_append(&bytes, before->hash, HASH_BYTES);
    (void)msy_buf_append_be32(&bytes, count);
    for (uint32_t i = 0; i < count; i++) {
        (void)msy_buf_append(&bytes, tips[i].hash, HASH_BYTES);
    }
    assert_int_equal(bytes.failed, MESHSYNC_OK);
    const struct msy_replica_effect answer = say(kit, MSY_REPLICA_STUBS, msy_buf_bytes(&bytes));
    msy_buf_fini(&bytes);
    return answer;
}

static uint32_t alarms(const struct kit *kit)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < kit->effects.count; i++) {
        count += kit->effects.items[i].type == MSY_REPLICA_ALARM ? 1 : 0;
    }
    return count;
}

static void test_a_name_stands_for_its_change(void **state)
{
    (void)state;
    const struct msy_tip before = put(&ours, "a");
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    const struct msy_tip tips[] = {put(&ours, "b"), put(&ours, "c")};
    const struct msy_replica_effect first = names(&theirs, &before, tips, 2);
    assert_int_equal(first.status, MESHSYNC_OK);
    assert_int_equal(first.accepted, 2);
    assert_true(is_here(&theirs, &tips[0]) && is_here(&theirs, &tips[1]));
    assert_int_equal(owed(&theirs, &before.actor), tips[1].seq);
    assert_int_equal(names(&theirs, &before, tips, 2).duplicate, 2);
    kit_reopen(&theirs);

    (void)put(&ours, "d"); /* Its causes are satisfied, and the two are doubles. */
    const struct msy_replica_effect all = kit_bring(&theirs, &ours);
    assert_int_equal(all.accepted, 1);
    assert_int_equal(all.pending + all.rejected, 0);
}

/* The last number of an actor that a node says its names rest on; 0: none. */
static uint64_t rests_on(struct kit *kit, const struct msy_actor *actor, struct msy_buf *tips)
{
    struct msy_store_txn *txn = reads(kit);
    uint64_t seq = 0;
    msy_buf_reset(tips);
    assert_int_equal(msy_names_tips(txn, kit->space, tips), MESHSYNC_OK);
    msy_store_abort(txn);
    for (size_t at = 0; at < tips->len; at += MSY_NAMES_HEAD_BYTES) {
        const uint64_t told = msy_get_be64(tips->data + at + sizeof actor->id);
        seq = memcmp(tips->data + at, actor->id, sizeof actor->id) == 0 && told > seq ? told : seq;
    }
    return seq;
}

static bool never_enough(struct msy_replica_limiter *brake)
{
    (void)brake;
    return false;
}

/* Whoever takes names waits for all that they rest on, for ever if that was lost with its store. So
 * a change that killed nothing of them is not among these, wherever it lies in the sender's log. */
static void test_names_rest_only_on_what_a_floor_has_passed(void **state)
{
    struct msy_replica_limiter brake = {never_enough};
    struct msy_buf tips;
    (void)state;
    msy_buf_init(&tips, &ours.alloc, BYTES_MAX);
    const struct msy_tip before = put(&ours, "a");
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    const struct msy_tip own = put(&theirs, "own");
    const struct msy_tip spent = put(&ours, "b");
    const struct msy_tip killer = put(&ours, "b");
    struct msy_replica_event forget = {
        .type = MSY_REPLICA_COMPACT, .space = ours.space, .lsn = UINT64_MAX, .limiter = &brake};
    assert_int_equal(kit_step(&ours, &forget).accepted, 1);
    (void)put(&ours, "at the floor");
    assert_int_equal(rests_on(&ours, &killer.actor, &tips), killer.seq);

    assert_int_equal(say(&theirs, MSY_REPLICA_STUBS, msy_buf_bytes(&tips)).status, MESHSYNC_OK);
    assert_int_equal(names(&theirs, &before, &spent, 1).accepted, 1);
    assert_int_equal(rests_on(&theirs, &killer.actor, &tips), killer.seq);
    assert_int_equal(rests_on(&theirs, &own.actor, &tips), 0);
    msy_buf_fini(&tips);
}

static void test_what_waits_for_a_change_takes_its_name(void **state)
{
    (void)state;
    const struct msy_tip before = put(&ours, "a");
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    const struct msy_tip missing = put(&ours, "b");
    const struct msy_tip last = put(&ours, "c");
    struct msy_store_txn *txn = reads(&ours);
    struct msy_record record;
    struct msy_buf bytes;
    uint64_t lsn = 0;
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    msy_buf_init(&bytes, &ours.alloc, BYTES_MAX);
    assert_int_equal(msy_buf_append_be32(&bytes, (uint32_t)record.change.len), MESHSYNC_OK);
    assert_int_equal(msy_buf_append(&bytes, record.change.data, record.change.len), MESHSYNC_OK);
    msy_store_abort(txn);
    assert_int_equal(say(&theirs, MSY_REPLICA_CHANGES, msy_buf_bytes(&bytes)).pending, 1);
    msy_buf_fini(&bytes);
    assert_false(is_here(&theirs, &last));
    assert_int_equal(names(&theirs, &before, &missing, 1).accepted, 1);
    assert_true(is_here(&theirs, &last));
}

static void test_a_name_without_what_was_before_is_left_out(void **state)
{
    (void)state;
    const struct msy_tip before = put(&ours, "a");
    const struct msy_tip tip = put(&ours, "b");
    const struct msy_replica_effect answer = names(&theirs, &before, &tip, 1);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(answer.pending, 1);
    assert_false(is_here(&theirs, &tip));
    assert_int_equal(owed(&theirs, &tip.actor), 0);
}

/* Somebody names a change that its author never made, or lost: both are kept, and told. */
static void test_another_change_with_the_number_of_a_name(void **state)
{
    (void)state;
    const struct msy_tip before = put(&ours, "a");
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    struct msy_tip false_name = before;
    false_name.seq += 1;
    memset(false_name.hash, 'x', sizeof false_name.hash);
    assert_int_equal(names(&theirs, &before, &false_name, 1).accepted, 1);
    assert_int_equal(alarms(&theirs), 0);
    const struct msy_tip real = put(&ours, "b");
    assert_int_equal(real.seq, false_name.seq);
    assert_int_equal(kit_bring(&theirs, &ours).accepted, 1);
    assert_int_equal(alarms(&theirs), 1);
    assert_true(is_here(&theirs, &real) && is_here(&theirs, &false_name));
    const struct msy_tip later = put(&ours, "c"); /* The real chain goes on. */
    assert_int_equal(kit_bring(&theirs, &ours).accepted, 1);
    assert_true(is_here(&theirs, &later));
    (void)put(&theirs, "d");
    kit_reopen(&theirs);
    (void)put(&theirs, "e");

    memset(false_name.hash, 'y', sizeof false_name.hash); /* The other way round. */
    false_name.seq = later.seq;
    assert_int_equal(names(&theirs, &real, &false_name, 1).accepted, 1);
    assert_int_equal(alarms(&theirs), 1);
}

/* A machine that was cloned alive: the next commit begins another epoch. */
static void test_a_name_in_our_running_epoch(void **state)
{
    (void)state;
    const struct msy_tip last = put(&ours, "a");
    struct msy_tip next = last;
    next.seq += 1;
    memset(next.hash, 'x', sizeof next.hash);
    assert_int_equal(names(&ours, &last, &next, 1).accepted, 1);
    assert_int_equal(alarms(&ours), 1);
    const struct msy_tip other = put(&ours, "b");
    assert_int_equal(other.seq, 1);
    assert_false(msy_actor_equal(&other.actor, &last.actor));
}

static void test_malformed_events(void **state)
{
    uint8_t bytes[200];
    (void)state;
    const struct msy_tip last = put(&ours, "a");
    memset(bytes, 0, sizeof bytes);
    memcpy(bytes, last.actor.id, 16);
    for (size_t len = 1; len < MSY_NAMES_HEAD_BYTES; len++) {
        assert_int_equal(say(&ours, MSY_REPLICA_STUBS, msy_bytes(bytes, len)).status,
                         MESHSYNC_E_PROTOCOL);
    }
    bytes[23] = 1; /* The first change of an actor. */
    bytes[59] = 1;
    assert_int_equal(say(&ours, MSY_REPLICA_STUBS, msy_bytes(bytes, 92)).status,
                     MESHSYNC_E_PROTOCOL);
    bytes[23] = 2;
    memset(bytes + 56, 0xff, 4); /* More than there are. */
    assert_int_equal(say(&ours, MSY_REPLICA_STUBS, msy_bytes(bytes, 92)).status,
                     MESHSYNC_E_PROTOCOL);
    memset(bytes + 16, 0xff, 8); /* No number of a change. */
    memset(bytes + 56, 0, 4);
    assert_int_equal(say(&ours, MSY_REPLICA_STUBS, msy_bytes(bytes, 60)).status,
                     MESHSYNC_E_PROTOCOL);
    memset(bytes, 0, sizeof bytes);
    for (size_t len = 1; len < 30; len++) { /* No dot, and none of this space. */
        assert_int_equal(say(&ours, MSY_REPLICA_SUPERSEDED, msy_bytes(bytes, len)).status,
                         MESHSYNC_E_PROTOCOL);
    }
    assert_int_equal(say(&ours, MSY_REPLICA_RECONCILED, msy_bytes(bytes, 23)).status,
                     MESHSYNC_E_PROTOCOL);
    assert_int_equal(say(&ours, MSY_REPLICA_RECONCILED, msy_bytes(bytes, 48)).status, MESHSYNC_OK);
}

/* Whatever stands in an answer to a roll call, it is judged or refused. */
static void test_damaged_answers(void **state)
{
    struct msy_buf bufs[4];
    struct msy_prng prng;
    uint32_t refused = 0;
    (void)state;
    msy_prng_init(&prng, 5);
    for (uint32_t i = 0; i < 4; i++) {
        msy_buf_init(&bufs[i], &ours.alloc, BYTES_MAX);
    }
    struct msy_buf *answer = &bufs[3];
    const struct msy_living_pass pass = {.owed = &bufs[0], .dead = &bufs[1], .ask = &bufs[2]};
    for (char key[2] = "a"; key[0] < 'z'; key[0]++) {
        (void)put(&ours, key);
    }
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    for (uint32_t i = 0; i < MUTATIONS; i++) {
        struct msy_store_txn *txn = reads(&ours);
        msy_buf_reset(answer);
        assert_int_equal(msy_living_write(txn, ours.space, msy_bytes(NULL, 0), i % 100, answer),
                         MESHSYNC_OK);
        msy_store_abort(txn);
        if (i > 0) {
            answer->data[msy_prng_below(&prng, answer->len)] ^=
                (uint8_t)(1 + msy_prng_below(&prng, 255));
            answer->len -= msy_prng_below(&prng, 2) * msy_prng_below(&prng, answer->len);
        }
        txn = reads(&theirs);
        msy_buf_reset(pass.dead);
        msy_buf_reset(pass.ask);
        const meshsync_status status =
            msy_living_compare(txn, theirs.space, msy_buf_bytes(answer), &pass);
        msy_store_abort(txn);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_PROTOCOL ||
                    status == MESHSYNC_E_BUSY);
        assert_true(i > 0 || (status == MESHSYNC_OK && pass.dead->len == 0));
        refused += status == MESHSYNC_OK ? 0 : 1;
    }
    assert_true(refused > MUTATIONS / 2);
    for (uint32_t i = 0; i < 4; i++) {
        msy_buf_fini(&bufs[i]);
    }
}

/* Nobody forgets there, so nobody is believed: not even by a newcomer that cannot know yet. */
static void test_a_space_that_began_with_version_2_takes_none(void **state)
{
    struct msy_ticket ticket;
    (void)state;
    kit_open(&ours, 1, NULL);
    kit_open(&theirs, 2, NULL);
    const struct msy_tip founded = kit_create_second(&ours, msy_key_name("s"), NULL).tip;
    struct msy_tip made_up = {.actor = founded.actor, .seq = 2, .hash = {7}};
    assert_int_equal(names(&ours, &founded, &made_up, 1).status, MESHSYNC_E_PROTOCOL);
    assert_int_equal(say(&ours, MSY_REPLICA_SUPERSEDED, msy_bytes(NULL, 0)).status,
                     MESHSYNC_E_PROTOCOL);
    kit_ticket(&ours, &ticket);
    struct msy_replica_event join = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    const struct msy_replica_effect joined = kit_step(&theirs, &join);
    theirs.space = joined.space;
    made_up.actor = joined.tip.actor;
    assert_int_equal(names(&theirs, &joined.tip, &made_up, 1).accepted, 0);
    assert_false(is_here(&theirs, &made_up));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_space_that_began_with_version_2_takes_none, close_pair),
        cmocka_unit_test_setup_teardown(test_a_name_stands_for_its_change, open_pair, close_pair),
        cmocka_unit_test_setup_teardown(test_names_rest_only_on_what_a_floor_has_passed, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(test_what_waits_for_a_change_takes_its_name, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(test_a_name_without_what_was_before_is_left_out, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(test_another_change_with_the_number_of_a_name, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(test_a_name_in_our_running_epoch, open_pair, close_pair),
        cmocka_unit_test_setup_teardown(test_malformed_events, open_pair, close_pair),
        cmocka_unit_test_setup_teardown(test_damaged_answers, open_pair, close_pair)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
