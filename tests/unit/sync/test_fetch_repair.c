/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a corrupt log record is fetched from a peer and restored byte for byte, and that no
 * other change is accepted in its place.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "replica/machine.h"
#include "sync/fetch.h"
#include "unit/mesh/rig.h"

enum { SETTLE_MS = 120000, WAIT_MS = 20000, RECORD_BYTES_MAX = 4096, LSNS_MAX = 64 };

static struct rig rig;

struct copy {
    uint8_t bytes[RECORD_BYTES_MAX];
    size_t len;
};

static struct copy record_of(uint32_t node, uint64_t lsn)
{
    struct copy copy = {.len = 0};
    uint8_t key[8];
    meshsync_bytes value;
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value), MESHSYNC_OK);
    assert_true(value.len <= sizeof copy.bytes);
    memcpy(copy.bytes, value.data, value.len);
    copy.len = value.len;
    msy_store_abort(txn);
    return copy;
}

static void write_row(uint32_t node, enum msy_table table, meshsync_bytes key, meshsync_bytes value)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_put(txn, table, key, value, MSY_PUT_ANY), MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

static void spoil(uint32_t node, uint64_t lsn, size_t at, uint8_t bits)
{
    uint8_t key[8];
    struct copy copy = record_of(node, lsn);
    copy.bytes[at % copy.len] ^= bits;
    write_row(node, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_bytes(copy.bytes, copy.len));
}

static meshsync_status read_record(uint32_t node, uint64_t lsn)
{
    struct msy_record record;
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status = msy_history_record(txn, lsn, &record);
    msy_store_abort(txn);
    return status;
}

static uint64_t damaged_count(uint32_t node)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    return msy_store_damaged(rig.nodes[node].store, lsns);
}

static uint64_t mended(uint32_t node)
{
    struct msy_replica_stats stats;
    msy_replica_get_stats(rig.nodes[node].replica, &stats);
    return stats.records_repaired;
}

static bool is_same(const struct copy *a, const struct copy *b)
{
    return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
}

/* Two nodes that have written the same paths many times, in several epochs. */
static void begin(uint32_t nodes)
{
    char value[32];
    rig_open(&rig, nodes);
    rig_found(&rig);
    for (uint32_t i = 1; i < nodes; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < 12; i++) {
        (void)snprintf(value, sizeof value, "value %u", i);
        rig_put(&rig, i % 2, i % 3 == 0 ? "often" : value, value);
        rig_run(&rig, 50);
        if (i == 6) {
            assert_true(rig_settle(&rig, SETTLE_MS));
            rig_restart(&rig, 0);
            rig_restart(&rig, 1);
            for (uint32_t k = 1; k < nodes; k++) {
                rig_dial(&rig, k, 0);
            }
            assert_true(rig_settle(&rig, SETTLE_MS));
        }
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
}

/* Every record of the log, each with damage in another place: head, hash, change, trailer, seal. */
static void any_record_comes_back(void **state)
{
    (void)state;
    begin(2);
    uint64_t last = rig_changes(&rig, 0);
    assert_in_range(last, 10, LSNS_MAX);
    for (uint64_t lsn = 1; lsn <= last; lsn++) {
        struct copy before = record_of(0, lsn);
        const size_t places[] = {
            0, 1, 3, 10, 38, 60, before.len / 2, before.len - 5, before.len - 1};
        for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
            uint64_t had = mended(0);
            /* That it was committed here is told by nothing else. */
            spoil(0, lsn, places[i], places[i] == 1 ? 0x80 : 0x04);
            assert_int_equal(read_record(0, lsn), MESHSYNC_E_STORE_CORRUPT);
            assert_int_equal(damaged_count(0), 1);
            rig_run(&rig, WAIT_MS);
            struct copy after = record_of(0, lsn);
            assert_true(is_same(&before, &after));
            assert_int_equal(mended(0), had + 1);
            assert_int_equal(read_record(0, lsn), MESHSYNC_OK);
            assert_int_equal(damaged_count(0), 0);
        }
    }
    assert_int_equal(rig_changes(&rig, 0), last);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* All at once, more than are remembered at one time: each is found when it is read again. */
static void all_records_come_back(void **state)
{
    struct copy before[LSNS_MAX];
    (void)state;
    begin(3);
    uint64_t last = rig_changes(&rig, 0);
    assert_in_range(last, MSY_STORE_DAMAGED_MAX, LSNS_MAX - 1);
    for (uint64_t lsn = 1; lsn <= last; lsn++) {
        before[lsn] = record_of(0, lsn);
        spoil(0, lsn, 70 + (size_t)lsn, 0x10);
    }
    for (int round = 0; round < 20; round++) {
        for (uint64_t lsn = 1; lsn <= last; lsn++) {
            (void)read_record(0, lsn);
        }
        rig_run(&rig, WAIT_MS);
    }
    for (uint64_t lsn = 1; lsn <= last; lsn++) {
        struct copy after = record_of(0, lsn);
        assert_true(is_same(&before[lsn], &after));
    }
    assert_int_equal(damaged_count(0), 0);
    assert_int_equal(mended(0), last);
    rig_close(&rig);
}

/* What a peer is owed from a damaged record comes to it once the record is mended by a third. */
static void serving_finds_it_and_goes_on(void **state)
{
    (void)state;
    begin(2);
    struct copy before = record_of(0, 5);
    spoil(0, 5, 80, 0x01);
    uint32_t late = rig_add(&rig);
    rig_join(&rig, late);
    rig_dial(&rig, late, 0);
    rig_run(&rig, WAIT_MS);
    assert_true(rig_settle(&rig, SETTLE_MS));
    struct copy after = record_of(0, 5);
    assert_true(is_same(&before, &after));
    assert_true(rig_same(&rig, 0, late));
    assert_true(rig.nodes[0].alarms > 0);
    rig_close(&rig);
}

/* A peer whose record is damaged too has nothing to give; another has. */
static void asks_elsewhere(void **state)
{
    (void)state;
    begin(3);
    struct copy before = record_of(0, 6);
    uint64_t last = rig_changes(&rig, 1);
    for (uint64_t lsn = 1; lsn <= last; lsn++) {
        spoil(1, lsn, 90, 0x01);
    }
    spoil(0, 6, 90, 0x01);
    (void)read_record(0, 6);
    rig_run(&rig, WAIT_MS);
    struct copy after = record_of(0, 6);
    assert_true(is_same(&before, &after));
    rig_close(&rig);
}

/* ---- A peer that means no good ---- */

static void say(uint32_t node, struct msy_buf *bytes)
{
    struct msy_mesh_event tick = {.type = MSY_MESH_TICK};
    struct msy_mesh_link *link = rig.nodes[node].mesh->links[0];
    assert_int_equal(msy_buf_append(&link->plain, bytes->data, bytes->len), MESHSYNC_OK);
    rig_event(&rig, node, &tick);
    rig_run(&rig, 2 * rig.latency_ms);
    msy_buf_reset(bytes);
}

/* An answer that nobody asked for; two questions in one: each ends the session. A question for
 * what is not here is answered with nothing. */
static void who_breaks_the_rules_is_sent_away(void **state)
{
    struct msy_buf buf;
    struct msy_tip tips[2];
    (void)state;
    for (uint32_t which = 0; which < 3; which++) {
        begin(2);
        uint32_t ours = rig.nodes[1].mesh->links[0]->channels[0]->ours;
        tips[0] = rig_tip(&rig, 1);
        tips[0].seq += 1000;
        tips[1] = tips[0];
        memset(tips[1].actor.id, 0xFF, sizeof tips[1].actor.id);
        msy_buf_init(&buf, &rig.alloc, 1 << 20);
        bool asks = which == 0 || which == 1;
        assert_int_equal(
            asks ? msy_message_put_tips(&buf, MSY_MESSAGE_MEND, ours, 0, tips, which == 1 ? 2 : 1)
                 : msy_message_begin_mended(&buf, ours),
            MESHSYNC_OK);
        uint32_t went = rig.nodes[0].went;
        if (which == 0) { /* The answer must have been asked for, too. */
            rig.nodes[1].mesh->links[0]->fetch->repairing = true;
        }
        say(1, &buf);
        assert_int_equal(rig.nodes[0].went, which == 0 ? went : went + 1);
        if (which == 0) {
            assert_false(rig.nodes[1].mesh->links[0]->fetch->repairing);
        } else {
            assert_int_equal(rig.nodes[0].went_status, MESHSYNC_E_PROTOCOL);
        }
        msy_buf_fini(&buf);
        rig_close(&rig);
    }
}

/* Another change than the one that was asked for. */
static void another_change_is_a_breach(void **state)
{
    struct msy_buf buf;
    struct msy_record read;
    (void)state;
    begin(2);
    struct copy good = record_of(0, 7);
    struct copy other = record_of(0, 8);
    spoil(0, 7, 80, 0x01);
    struct copy bad = record_of(0, 7);
    assert_int_equal(msy_record_read(msy_bytes(other.bytes, other.len), &read), MESHSYNC_OK);
    rig.latency_ms = 500; /* So that this answer overtakes the true one. */
    (void)read_record(0, 7);
    struct msy_mesh_stats stats = {0};
    while (stats.repairs_requested == 0) {
        rig_run(&rig, 10);
        msy_mesh_get_stats(rig.nodes[0].mesh, &stats);
    }
    msy_buf_init(&buf, &rig.alloc, 1 << 20);
    uint32_t ours = rig.nodes[1].mesh->links[0]->channels[0]->ours;
    assert_int_equal(msy_message_begin_mended(&buf, ours), MESHSYNC_OK);
    assert_int_equal(msy_message_put_change(&buf, 0, read.change), MESHSYNC_OK);
    uint32_t went = rig.nodes[0].went;
    say(1, &buf);
    struct copy now = record_of(0, 7);
    assert_true(is_same(&bad, &now));
    assert_int_equal(rig.nodes[0].went, went + 1);
    assert_int_equal(rig.nodes[0].went_status, MESHSYNC_E_PROTOCOL);
    rig.latency_ms = 1;
    rig_run(&rig, SETTLE_MS); /* They meet again. */
    now = record_of(0, 7);
    assert_true(is_same(&good, &now));
    msy_buf_fini(&buf);
    rig_close(&rig);
}

/* ---- Nothing else is written ---- */

static void deliver(uint32_t node, const struct copy *record)
{
    struct msy_record read;
    uint8_t bytes[RECORD_BYTES_MAX + 4];
    assert_int_equal(msy_record_read(msy_bytes(record->bytes, record->len), &read), MESHSYNC_OK);
    msy_put_be32(bytes, (uint32_t)read.change.len);
    memcpy(bytes + 4, read.change.data, read.change.len);
    const struct msy_replica_event event = {.type = MSY_REPLICA_CHANGES,
                                            .space = rig.nodes[node].space,
                                            .id = 77,
                                            .bytes = msy_bytes(bytes, read.change.len + 4)};
    assert_int_equal(msy_replica_step(rig.nodes[node].replica, &event, 1,
                                      UINT64_C(1700000000) * 1000 + rig.now_ms, NULL, NULL,
                                      &rig.nodes[node].replica_effects),
                     MESHSYNC_OK);
}

/* A change whose body is not what its header says, one of another number, and, where a record was
 * not found damaged, the right one, too: the record stays what it is. */
static void only_the_very_change_is_written(void **state)
{
    (void)state;
    begin(2);
    const uint64_t lsn = 7;
    struct copy good = record_of(0, lsn);
    struct copy other = record_of(0, lsn - 1);
    spoil(0, lsn, good.len - 20, 0x01);
    struct copy bad = record_of(0, lsn);
    deliver(0, &good); /* Nobody has read it yet. */
    struct copy now = record_of(0, lsn);
    assert_true(is_same(&bad, &now));
    assert_int_equal(read_record(0, lsn), MESHSYNC_E_STORE_CORRUPT);
    rig_break(&rig, 0, 1, true);
    for (size_t at = MSY_RECORD_HEAD_BYTES; at < good.len; at++) {
        struct copy forged = good;
        forged.bytes[at] ^= 0x02;
        struct msy_record read;
        if (msy_record_read(msy_bytes(forged.bytes, forged.len), &read) == MESHSYNC_OK &&
            at < MSY_RECORD_HEAD_BYTES + read.change.len) {
            deliver(0, &forged);
            now = record_of(0, lsn);
            assert_true(is_same(&bad, &now));
        }
    }
    deliver(0, &other);
    now = record_of(0, lsn);
    assert_true(is_same(&bad, &now));
    assert_int_equal(mended(0), 0);
    deliver(0, &good);
    now = record_of(0, lsn);
    assert_true(is_same(&good, &now));
    rig_close(&rig);
}

/* ---- Stubs of release 0.2 ---- */

/* Replaces the record at `lsn` with its stub, as release 0.2 did. */
static void make_stub(uint32_t node, uint64_t lsn)
{
    uint8_t key[8];
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_change_header header;
    meshsync_bytes parts[2];
    const uint8_t *signature = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(
        msy_change_parse_header(record.change, &header, &parts[0], &signature, &parts[1]),
        MESHSYNC_OK);
    struct msy_tip tip = {.actor = header.actor, .seq = header.seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    assert_int_equal(msy_log_need(txn, MSY_NEED_COMPACTED), MESHSYNC_OK);
    assert_int_equal(msy_stubs_put(txn, rig.nodes[node].space, lsn, &tip, 0), MESHSYNC_OK);
    assert_int_equal(msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn)), MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

static bool is_stub(uint32_t node, uint64_t lsn)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    const bool stub =
        msy_history_record(txn, lsn, &record) == MESHSYNC_OK && msy_record_is_stub(&record);
    msy_store_abort(txn);
    return stub;
}

/* Cuts the first row of stubs. */
static void spoil_stubs(uint32_t node)
{
    uint8_t prefix[5] = {0, 0, 0, 0, MSY_NAME_ROW_STUBS};
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t key_len = 0;
    struct copy copy = {.len = 0};
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = msy_bytes(prefix, sizeof prefix)};
    while (msy_store_each(&row)) {
        memcpy(key, row.key.data, row.key.len);
        key_len = row.key.len;
        assert_in_range(row.value.len, 1, sizeof copy.bytes);
        memcpy(copy.bytes, row.value.data, row.value.len);
        copy.len = row.value.len;
        row.status = MESHSYNC_E_END;
    }
    msy_store_abort(txn);
    assert_true(key_len > 0);
    write_row(node, MSY_TABLE_NAMES, msy_bytes(key, key_len), msy_bytes(copy.bytes, copy.len - 1));
}

/* They come from a peer that has the changes whole, and stay stubs: nothing lives again. */
static void stubs_come_back(void **state)
{
    (void)state;
    begin(2);
    for (uint32_t i = 0; i < 8; i++) {
        rig_put(&rig, i % 2, "often", "again");
        rig_run(&rig, 50);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    const uint64_t last = rig_changes(&rig, 0);
    for (uint64_t lsn = last - 5; lsn < last - 2; lsn++) {
        make_stub(0, lsn);
    }
    spoil_stubs(0);
    assert_false(is_stub(0, last - 4));
    for (int round = 0; round < 5; round++) {
        for (uint64_t lsn = 1; lsn <= last; lsn++) {
            (void)read_record(0, lsn);
        }
        rig_run(&rig, WAIT_MS);
    }
    assert_true(is_stub(0, last - 5) && is_stub(0, last - 4) && is_stub(0, last - 3));
    assert_int_equal(damaged_count(0), 0);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* ---- What builds on a damaged record ---- */

/* Whichever record it is, of a key that is no longer known by heart, a member or a cause: the two
 * meet, it comes back, and then all that was written meanwhile. */
static void whichever_it_is_they_meet_again(void **state)
{
    (void)state;
    begin(2);
    uint64_t last = rig_changes(&rig, 0);
    for (uint64_t lsn = 1; lsn <= last; lsn++) {
        struct copy before = record_of(0, lsn);
        rig_break(&rig, 0, 1, true);
        rig_put(&rig, 1, "next", "of its chain");
        spoil(0, lsn, 80, 0x01);
        rig_restart(&rig, 0);
        rig_put(&rig, 0, "meanwhile", "here");
        rig_break(&rig, 0, 1, false);
        rig_dial(&rig, 1, 0);
        rig_run(&rig, WAIT_MS);
        assert_true(rig_settle(&rig, SETTLE_MS));
        (void)read_record(0, lsn); /* Nobody needed it. */
        rig_run(&rig, WAIT_MS);
        struct copy after = record_of(0, lsn);
        assert_true(is_same(&before, &after));
        assert_true(rig_same(&rig, 0, 1));
    }
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_record_comes_back),
        cmocka_unit_test(all_records_come_back),
        cmocka_unit_test(serving_finds_it_and_goes_on),
        cmocka_unit_test(asks_elsewhere),
        cmocka_unit_test(who_breaks_the_rules_is_sent_away),
        cmocka_unit_test(another_change_is_a_breach),
        cmocka_unit_test(stubs_come_back),
        cmocka_unit_test(only_the_very_change_is_written),
        cmocka_unit_test(whichever_it_is_they_meet_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
