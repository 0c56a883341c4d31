/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the readers of the log stay correct after compaction has discarded changes, including
 * the first changes of actors and whole epochs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "access/record_history.h"
#include "log/log.h"
#include "state/resolve_version.h"
#include "undo/causality.h"
#include "undo/undo.h"
#include "unit/replica/replica_kit.h"
#include "verify/verify.h"

enum { BYTES_MAX = 1 << 20, VERSION_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX, STEPS_MAX = 1000 };

#define OK(call) assert_int_equal((call), MESHSYNC_OK)

/* `node` compacts. `peer` is another member, which keeps all its history. */
static struct kit node, peer;

static struct msy_store_txn *begin(struct kit *kit, enum msy_txn_mode mode)
{
    struct msy_store_txn *txn = NULL;
    OK(msy_store_begin(kit->store, mode, &txn));
    return txn;
}

static struct msy_tip put(struct kit *kit, const char *key, uint8_t value)
{
    const struct msy_replica_effect done =
        kit_put(kit, "r", msy_key_name(key), msy_bytes(NULL, 0), msy_bytes(&value, 1));
    OK(done.status);
    return done.tip;
}

static struct msy_tip erase(struct kit *kit, const char *key)
{
    const struct msy_replica_effect done =
        kit_delete(kit, "r", msy_key_name(key), msy_bytes(NULL, 0));
    OK(done.status);
    return done.tip;
}

static struct msy_replica_effect bring(struct kit *to, struct kit *from)
{
    to->now_ms = from->now_ms = to->now_ms > from->now_ms ? to->now_ms : from->now_ms;
    const struct msy_replica_effect answer = kit_bring(to, from);
    OK(answer.status);
    assert_int_equal(answer.pending, 0);
    return answer;
}

static int setup(void **state)
{
    struct msy_ticket ticket;
    struct msy_replica_event join = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    (void)state;
    kit_open(&node, 1, NULL);
    kit_open(&peer, 2, NULL);
    OK(kit_create(&node, msy_key_name("s")).status);
    OK(kit_schema(&node, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status);
    kit_ticket(&node, &ticket);
    peer.space = kit_step(&peer, &join).space;
    (void)bring(&peer, &node);
    (void)put(&peer, "joined", 1);
    (void)bring(&node, &peer);
    kit_reopen(&node);
    kit_reopen(&peer);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kit_close(&peer);
    kit_close(&node);
    return 0;
}

static uint64_t last_lsn(struct kit *kit)
{
    struct msy_store_txn *txn = begin(kit, MSY_TXN_READ);
    uint64_t lsn = 0;
    OK(msy_history_last_lsn(txn, &lsn));
    msy_store_abort(txn);
    return lsn;
}

static bool always(struct msy_replica_limiter *limiter)
{
    (void)limiter;
    return true;
}

static void compact_before(struct kit *kit, uint64_t lsn)
{
    struct msy_replica_limiter limiter = {always};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = kit->space,
                                      .lsn = lsn,
                                      .ask_bytes = 1,
                                      .limiter = &limiter};
    struct msy_replica_effect done = {.space = 1};
    for (int steps = 0; done.space != 0; steps++) {
        assert_true(steps < STEPS_MAX);
        done = kit_step(kit, &event);
        assert_string_equal(done.error.message, "");
        OK(done.status);
    }
}

static void compact(struct kit *kit)
{
    compact_before(kit, last_lsn(kit) + 1);
}

static meshsync_status find(struct kit *kit, const struct msy_tip *tip, uint64_t *lsn)
{
    struct msy_store_txn *txn = begin(kit, MSY_TXN_READ);
    const meshsync_status status =
        msy_history_find(txn, kit->space, &tip->actor, tip->seq, tip->hash, lsn);
    msy_store_abort(txn);
    return status;
}

static void assert_discarded(struct kit *kit, struct msy_tip tip)
{
    uint64_t lsn = 0;
    assert_int_equal(find(kit, &tip, &lsn), MESHSYNC_E_FORGOTTEN);
}

static meshsync_verify_report verify(struct kit *kit, meshsync_status expected)
{
    meshsync_verify_report report = {.size = sizeof report};
    struct msy_store_txn *txn = begin(kit, MSY_TXN_READ);
    assert_int_equal(msy_verify_space(&kit->alloc, txn, kit->space, &report, NULL), expected);
    msy_store_abort(txn);
    return report;
}

static void digest(struct kit *kit, uint8_t out[MESHSYNC_DIGEST_BYTES])
{
    struct msy_store_txn *txn = begin(kit, MSY_TXN_READ);
    struct msy_cut cut;
    uint64_t entries = 0;
    msy_cut_init(&cut, &kit->alloc);
    msy_cut_until(&cut, last_lsn(kit));
    OK(msy_cut_digest(&cut, txn, kit->space, out, &entries));
    msy_cut_fini(&cut);
    msy_store_abort(txn);
}

static void assert_converged(struct kit *a, struct kit *b)
{
    uint8_t ours[MESHSYNC_DIGEST_BYTES];
    uint8_t theirs[MESHSYNC_DIGEST_BYTES];
    digest(a, ours);
    digest(b, theirs);
    assert_memory_equal(ours, theirs, sizeof ours);
    (void)verify(a, MESHSYNC_OK);
    (void)verify(b, MESHSYNC_OK);
}

static uint32_t alarms(const struct kit *kit)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < kit->effects.count; i++) {
        count += kit->effects.items[i].type == MSY_REPLICA_ALARM ? 1 : 0;
    }
    return count;
}

/* ---- Receiving ---- */

static void test_every_discarded_change_is_a_duplicate(void **state)
{
    struct msy_tip tips[24];
    (void)state;
    for (uint8_t i = 0; i < 24; i++) {
        struct kit *writer = i % 6 < 3 ? &peer : &node;
        tips[i] = i % 4 == 3 ? erase(writer, "k") : put(writer, "k", i);
        (void)bring(writer == &peer ? &node : &peer, writer);
        if (i % 3 == 2) {
            kit_reopen(writer);
        }
    }
    compact(&node);
    const uint64_t before = last_lsn(&node);
    for (int i = 0; i < 20; i++) {
        assert_discarded(&node, tips[i]);
    }
    kit_reopen(&node);
    const struct msy_replica_effect answer = bring(&node, &peer);
    assert_int_equal(answer.accepted, 0);
    assert_int_equal(answer.duplicate, last_lsn(&peer));
    assert_int_equal(alarms(&node), 0);
    assert_int_equal(last_lsn(&node), before);
    assert_converged(&node, &peer);
}

static void test_discarded_causes_and_superseded_ops(void **state)
{
    (void)state;
    const struct msy_tip first = put(&peer, "k", 1);
    (void)put(&peer, "other", 1);
    (void)bring(&node, &peer);
    const struct msy_tip seen = put(&node, "k", 2);
    (void)bring(&peer, &node);
    (void)put(&node, "k", 3);
    compact(&node);
    assert_discarded(&node, first);
    assert_discarded(&node, seen);
    kit_reopen(&node); /* Empties the cache of device keys. */
    (void)put(&peer, "k", 4);
    assert_int_equal(bring(&node, &peer).accepted, 1);
    (void)bring(&peer, &node);
    assert_converged(&node, &peer);

    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    struct msy_store_each waiting = {.txn = txn, .table = MSY_TABLE_KILLS};
    assert_false(msy_store_each(&waiting));
    msy_store_abort(txn);
}

/* A backup starts its next epoch from a change that every other node has discarded. */
static void test_a_restored_device_continues_from_a_discarded_change(void **state)
{
    struct kit restored;
    (void)state;
    const struct msy_tip backup = put(&peer, "k", 1);
    kit_clone(&restored, &peer);
    (void)put(&peer, "k", 2);
    (void)put(&peer, "k", 3);
    (void)bring(&node, &peer);
    compact(&node);
    assert_discarded(&node, backup);
    (void)bring(&restored, &peer);
    compact(&restored);
    assert_discarded(&restored, backup);
    (void)put(&restored, "k", 4);
    assert_int_equal(bring(&node, &restored).accepted, 1);
    assert_int_equal(bring(&peer, &restored).accepted, 1);
    assert_converged(&node, &restored);
    assert_converged(&peer, &restored);
    kit_close(&restored);
}

/* Opens two copies of `peer` that are in the same epoch, like clones of a running process. Their
 * random numbers are the same, so their first changes are identical. */
static struct msy_tip clone_running(struct kit twins[2])
{
    kit_clone(&twins[0], &peer);
    kit_clone(&twins[1], &peer);
    (void)put(&twins[0], "k", 0);
    return put(&twins[1], "k", 0);
}

/* A fork in a compacted store makes the node check its state against a replay of the log. */
static void finish_repair(void)
{
    struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    assert_int_equal(msy_store_flagged_space(node.store), node.space);
    for (int steps = 0; msy_store_flagged_space(node.store) != 0; steps++) {
        assert_true(steps < STEPS_MAX);
        node.now_ms += 1000;
        OK(msy_replica_step(node.machine, &tick, 1, node.now_ms, NULL, NULL, &node.effects));
        assert_int_equal(alarms(&node), 0);
    }
}

static void test_a_fork_below_the_floor_raises_an_alarm(void **state)
{
    struct kit twins[2];
    (void)state;
    (void)clone_running(twins);
    for (uint8_t i = 1; i <= 3; i++) {
        (void)put(&twins[0], "k", i);
    }
    (void)bring(&node, &twins[0]);
    compact(&node);
    (void)put(&twins[1], "lost", 1);
    (void)put(&twins[1], "lost", 2);
    assert_int_equal(bring(&node, &twins[1]).accepted, 0);
    assert_int_equal(alarms(&node), 1);
    assert_converged(&node, &twins[0]);

    /* Above the floor the branch is accepted, so nothing that builds on it waits forever. */
    (void)put(&twins[1], "kept", 1);
    (void)put(&twins[1], "kept", 2);
    assert_int_equal(bring(&node, &twins[1]).accepted, 2);
    assert_int_equal(bring(&node, &twins[1]).accepted, 0);
    finish_repair();
    (void)verify(&node, MESHSYNC_OK);
    compact(&node);
    (void)verify(&node, MESHSYNC_OK);
    kit_close(&twins[0]);
    kit_close(&twins[1]);
}

static void test_a_fork_just_above_the_floor_keeps_both_branches(void **state)
{
    struct kit twins[2];
    (void)state;
    const struct msy_tip common = clone_running(twins);
    (void)put(&twins[0], "k", 1);
    (void)bring(&node, &twins[0]);
    compact(&node);
    assert_discarded(&node, common);
    (void)put(&twins[1], "k", 2);
    assert_int_equal(bring(&node, &twins[1]).accepted, 1);
    assert_int_equal(alarms(&node), 1);
    finish_repair();
    (void)bring(&peer, &twins[1]);
    (void)bring(&peer, &twins[0]);
    assert_converged(&node, &peer);
    (void)erase(&peer, "k");
    (void)bring(&node, &peer);
    compact(&node);
    assert_converged(&node, &peer);
    kit_close(&twins[0]);
    kit_close(&twins[1]);
}

/* ---- Damage ---- */

static void test_a_lost_record_is_not_mistaken_for_a_discarded_one(void **state)
{
    uint8_t key[8];
    uint64_t lsn = 0;
    struct msy_record record;
    (void)state;
    OK(find(&node, (struct msy_tip[]){put(&node, "k", 1)}, &lsn));
    const uint64_t discarded = lsn;
    const struct msy_tip live = put(&node, "live", 1);
    (void)put(&node, "k", 2);
    compact(&node);
    (void)put(&node, "k", 3);
    const uint64_t recent = last_lsn(&node);
    (void)put(&node, "k", 4);
    OK(find(&node, &live, &lsn));

    struct msy_store_txn *txn = begin(&node, MSY_TXN_WRITE);
    OK(msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, recent)));
    assert_int_equal(msy_history_follow(txn, node.space, discarded, &record), MESHSYNC_E_FORGOTTEN);
    assert_int_equal(msy_history_follow(txn, node.space, recent, &record),
                     MESHSYNC_E_STORE_CORRUPT);
    msy_store_abort(txn);

    txn = begin(&node, MSY_TXN_WRITE);
    OK(msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn)));
    OK(msy_store_commit(txn));
    const meshsync_verify_report report = verify(&node, MESHSYNC_E_STORE_CORRUPT);
    assert_int_equal(report.damaged_changes, 1);
    assert_int_equal(report.first_damaged_lsn, lsn);
}

static void test_verification_compares_pins_with_the_log(void **state)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_slot slot;
    uint64_t lsn = 0;
    (void)state;
    (void)put(&node, "other", 1);
    const struct msy_tip pinned = put(&node, "k", 1);
    (void)put(&node, "other", 2);
    compact(&node);
    (void)put(&node, "k", 2);
    OK(find(&node, &pinned, &lsn));
    for (int damage = 0; damage < 2; damage++) {
        meshsync_verify_report report = {.size = sizeof report};
        struct msy_pins pins = {.txn = begin(&node, MSY_TXN_WRITE), .space = node.space};
        OK(msy_pins_next_slot(&pins, &slot));
        OK(damage == 0 ? msy_history_discard(pins.txn, node.space, lsn, &pinned, true)
                       : msy_pins_del(&pins, msy_image_change_key(key, MSY_IMAGE_CHANGE, &pinned)));
        assert_int_equal(msy_verify_space(&node.alloc, pins.txn, node.space, &report, NULL),
                         MESHSYNC_E_STORE_CORRUPT);
        assert_int_equal(report.damaged_indexes, 1);
        assert_int_equal(report.damaged_changes + report.damaged_leaves, 0);
        msy_store_abort(pins.txn);
    }
}

/* ---- Versions and cuts ---- */

static meshsync_status resolve(const char *version, uint64_t *lsn)
{
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    struct msy_cut cut;
    msy_cut_init(&cut, &node.alloc);
    const meshsync_status status = msy_resolve_version(txn, node.space, version, &cut, NULL);
    *lsn = cut.last;
    msy_cut_fini(&cut);
    msy_store_abort(txn);
    return status;
}

static meshsync_status resolve_tips(const struct msy_tip *tips, uint32_t count, uint64_t *lsn)
{
    char version[VERSION_BYTES];
    meshsync_token token;
    OK(msy_token_make(tips, count, &token));
    meshsync_token_format(&token, version);
    return resolve(version, lsn);
}

static void test_a_token_may_name_a_discarded_change(void **state)
{
    uint64_t lsn = 0;
    (void)state;
    struct msy_tip tips[2] = {put(&peer, "k", 1)};
    (void)put(&peer, "k", 2);
    (void)bring(&node, &peer);
    compact(&node);
    assert_discarded(&node, tips[0]);
    tips[1] = put(&node, "k", 3);
    assert_int_equal(resolve_tips(tips, 1, &lsn), MESHSYNC_E_FORGOTTEN);
    OK(resolve_tips(tips, 2, &lsn));
    assert_int_equal(lsn, last_lsn(&node));
}

/* Encodes the tips of the log up to `last`. */
static void write_cut(uint64_t last, struct msy_buf *out)
{
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    msy_buf_init(out, &node.alloc, BYTES_MAX);
    OK(msy_cut_write(txn, node.space, last, out));
    msy_store_abort(txn);
}

static meshsync_status find_cut(struct msy_buf *encoded, uint64_t *last)
{
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    struct msy_decision_list tips;
    struct msy_cursor cursor;
    struct msy_cut cut;
    uint64_t missing = 0;
    msy_cursor_init(&cursor, msy_buf_bytes(encoded));
    assert_true(msy_cut_parse_tips(&cursor, &tips));
    msy_cut_init(&cut, &node.alloc);
    const meshsync_status status = msy_cut_find(&cut, txn, node.space, &tips, &missing);
    assert_int_equal(missing, 0);
    *last = cut.last;
    msy_cut_fini(&cut);
    msy_buf_fini(encoded);
    msy_store_abort(txn);
    return status;
}

static void test_a_cut_may_end_with_a_discarded_change(void **state)
{
    struct msy_buf older, before, after;
    uint64_t last = 0;
    (void)state;
    (void)put(&node, "k", 1);
    write_cut(last_lsn(&node), &older);
    const struct msy_tip end = erase(&node, "k");
    const uint64_t lsn = last_lsn(&node);
    (void)put(&node, "later", 1);
    write_cut(lsn, &before);
    compact_before(&node, lsn + 1);
    assert_discarded(&node, end);
    write_cut(lsn, &after);
    assert_true(msy_bytes_equal(msy_buf_bytes(&before), msy_buf_bytes(&after)));
    msy_buf_fini(&after);
    OK(find_cut(&before, &last));
    assert_int_equal(last, lsn);
    assert_int_equal(find_cut(&older, &last), MESHSYNC_E_FORGOTTEN);
}

/* The cutoff of an access decision stops before a change whose timestamp is in the future. */
static void test_a_cutoff_may_name_a_discarded_change(void **state)
{
    uint8_t hlc[8];
    struct msy_query query;
    (void)state;
    (void)put(&peer, "k", 1);
    const struct msy_tip good = put(&peer, "k", 2);
    msy_put_be64(hlc, (peer.now_ms + 1) << 16);
    (void)put(&peer, "k", 3);
    (void)bring(&node, &peer);
    compact(&node);
    assert_discarded(&node, good);
    struct msy_store_txn *txn = begin(&node, MSY_TXN_WRITE);
    OK(msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), msy_bytes(hlc, sizeof hlc),
                     MSY_PUT_ANY));
    msy_query_init(&query, &node.alloc);
    OK(msy_query_cutoff(&query, txn, node.space, NULL, msy_identity_public(peer.identity)));
    assert_int_equal(query.from_count, 1);
    assert_memory_equal(&query.from[0], &good, sizeof good);
    msy_query_fini(&query);
    msy_store_abort(txn);
}

/* ---- Feeds and undo ---- */

static meshsync_cursor cursor_now(void)
{
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    meshsync_cursor cursor;
    OK(msy_feed_end(txn, node.space, &cursor));
    msy_store_abort(txn);
    return cursor;
}

static int overflows_after(meshsync_cursor from)
{
    const meshsync_feed_options options = {.size = sizeof options, .from = from};
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    struct msy_feed_reader feed;
    meshsync_event event;
    meshsync_status status = msy_feed_init(&feed, &node.alloc, txn, node.space, &options, NULL);
    int count = 0;
    while (status == MESHSYNC_OK && (status = msy_feed_read(&feed, txn, &event, NULL)) == 0) {
        count += event.type == MESHSYNC_EVENT_OVERFLOW ? 1 : 0;
    }
    assert_int_equal(status, MESHSYNC_E_END);
    msy_feed_fini(&feed);
    msy_store_abort(txn);
    return count;
}

/* Leaves a hole, as if another space had made and discarded `count` changes. */
static void skip_lsns(uint64_t count)
{
    uint8_t value[8];
    msy_put_be64(value, last_lsn(&node) + count);
    struct msy_store_txn *txn = begin(&node, MSY_TXN_WRITE);
    OK(msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_LSN),
                     msy_bytes(value, sizeof value), MSY_PUT_ANY));
    OK(msy_store_commit(txn));
    kit_reopen(&node);
}

static void test_a_feed_overflows_only_for_its_own_discarded_changes(void **state)
{
    (void)state;
    (void)put(&node, "k", 1);
    const meshsync_cursor lagging = cursor_now();
    const struct msy_tip deletion = erase(&node, "k");
    const meshsync_cursor current = cursor_now();
    skip_lsns(10);
    (void)put(&node, "other", 1);
    compact(&node);
    assert_discarded(&node, deletion);
    assert_int_equal(overflows_after(lagging), 1);
    assert_int_equal(overflows_after(current), 0);
    assert_int_equal(overflows_after((meshsync_cursor){.len = 0}), 0);
}

static meshsync_status select_undo(const struct kit *by, uint64_t since_ms, uint64_t *changes)
{
    const struct msy_undo_filter filter = {
        .device = msy_identity_public(by->identity), .since_ms = since_ms, .until_ms = UINT64_MAX};
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    static struct msy_undo undo;
    msy_undo_init(&undo, &node.alloc, node.space);
    const meshsync_status status = msy_undo_select(&undo, txn, &filter, NULL);
    *changes = undo.report.changes;
    msy_undo_fini(&undo);
    msy_store_abort(txn);
    return status;
}

static void test_undo_refuses_to_skip_a_discarded_change(void **state)
{
    uint64_t changes = 0;
    (void)state;
    (void)put(&node, "old", 1);
    (void)bring(&peer, &node);
    const uint64_t since_ms = peer.now_ms + 1;
    const struct msy_tip mistake = erase(&peer, "old");
    (void)bring(&node, &peer);
    (void)put(&node, "marker", 1);
    const uint64_t watermark = last_lsn(&node) + 1;
    (void)bring(&peer, &node);
    const uint64_t later_ms = peer.now_ms + 1;
    (void)put(&peer, "new", 1);
    (void)bring(&node, &peer);
    compact_before(&node, watermark);
    assert_discarded(&node, mistake);
    assert_int_equal(select_undo(&peer, since_ms, &changes), MESHSYNC_E_FORGOTTEN);
    OK(select_undo(&peer, later_ms, &changes));
    assert_int_equal(changes, 1);
}

/* This test cannot finish if a reader spends time or memory on each LSN. */
static void test_readers_skip_a_huge_hole(void **state)
{
    char version[VERSION_BYTES];
    struct msy_causality causality;
    uint64_t number = 0;
    bool follows = false;
    (void)state;
    (void)put(&node, "k", 1);
    (void)put(&node, "k", 2);
    compact(&node);
    const meshsync_cursor cursor = cursor_now();
    const uint64_t since_ms = node.now_ms + 1;
    (void)put(&node, "k", 3);
    const uint64_t before = last_lsn(&node);
    (void)snprintf(version, sizeof version, "time:%llu", (unsigned long long)node.now_ms);
    skip_lsns(UINT64_C(1) << 37);
    (void)put(&node, "k", 4);
    const uint64_t after = last_lsn(&node);
    assert_int_equal(after, before + (UINT64_C(1) << 37) + 1);

    OK(resolve(version, &number));
    assert_in_range(number, before, after - 1);
    OK(select_undo(&node, since_ms, &number));
    assert_int_equal(number, 2);
    assert_int_equal(overflows_after(cursor), 0);
    struct msy_store_txn *txn = begin(&node, MSY_TXN_READ);
    OK(msy_causality_init(&causality, &node.alloc, txn, node.space, before));
    OK(msy_causality_follows(&causality, after, before, &follows));
    assert_true(follows);
    msy_causality_fini(&causality);
    msy_store_abort(txn);
    compact(&node);
    (void)verify(&node, MESHSYNC_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_every_discarded_change_is_a_duplicate),
        TEST(test_discarded_causes_and_superseded_ops),
        TEST(test_a_restored_device_continues_from_a_discarded_change),
        TEST(test_a_fork_below_the_floor_raises_an_alarm),
        TEST(test_a_fork_just_above_the_floor_keeps_both_branches),
        TEST(test_a_lost_record_is_not_mistaken_for_a_discarded_one),
        TEST(test_verification_compares_pins_with_the_log),
        TEST(test_a_token_may_name_a_discarded_change),
        TEST(test_a_cut_may_end_with_a_discarded_change),
        TEST(test_a_cutoff_may_name_a_discarded_change),
        TEST(test_a_feed_overflows_only_for_its_own_discarded_changes),
        TEST(test_undo_refuses_to_skip_a_discarded_change),
        TEST(test_readers_skip_a_huge_hole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
