/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests syncing changes that were trimmed by compaction or erasure. New and returning nodes must
 * converge. A withheld value must be detected, and a corrupt record must be repairable from any
 * form of its change.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "peer/machine.h"
#include "state/state.h"
#include "unit/mesh/rig.h"
#include "verify/verify.h"
#include "wire/change_trim.h"
#include "wire/msgpack_check.h"

enum { SETTLE_MS = 60000, KEYS = 20, VALUE_BYTES = 300, RECORD_BYTES_MAX = 1 << 14 };

static struct rig rig;

static void add(struct msy_request *request, enum msy_intent_type type, uint32_t number,
                meshsync_bytes payload)
{
    uint8_t path[32];
    char key[16];
    struct msy_intent intent = {.type = type, .collection = msy_key_name("c"), .payload = payload};
    (void)snprintf(key, sizeof key, "k%u", number);
    assert_true(msy_path_append(path, &intent.path.len, sizeof path, msy_key_name(key)));
    intent.path.data = path;
    assert_int_equal(msy_request_add(request, &intent), MESHSYNC_OK);
}

/* One change for the keys from `first` on. Each value has the word and the key's number. */
static void put_from(uint32_t node, uint32_t first, const char *word)
{
    uint8_t payload[3 + VALUE_BYTES] = {0xc5, VALUE_BYTES >> 8, VALUE_BYTES & 0xff};
    struct msy_request request;
    msy_request_init(&request, &rig.alloc);
    for (uint32_t i = first; i < KEYS; i++) {
        (void)snprintf((char *)payload + 3, VALUE_BYTES, "%s %u.", word, i);
        add(&request, MSY_INTENT_PUT, i, msy_bytes(payload, sizeof payload));
    }
    rig_commit(&rig, node, &request);
    msy_request_fini(&request);
}

static void erase(uint32_t node, uint32_t number)
{
    struct msy_request request;
    msy_request_init(&request, &rig.alloc);
    add(&request, MSY_INTENT_CLEAR, number, msy_bytes(NULL, 0));
    assert_int_equal(msy_erased_add(&request), MESHSYNC_OK);
    rig_commit(&rig, node, &request);
    msy_request_fini(&request);
}

static struct msy_store_txn *begin(uint32_t node, enum msy_txn_mode mode)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, mode, &txn), MESHSYNC_OK);
    return txn;
}

/* LSN of the first record that has the text; 0: none has. */
static uint64_t find(uint32_t node, const char *text)
{
    struct msy_store_each row = {.txn = begin(node, MSY_TXN_READ), .table = MSY_TABLE_LOG};
    uint64_t lsn = 0;
    while (msy_store_each(&row)) {
        const bool has = memmem(row.value.data, row.value.len, text, strlen(text)) != NULL;
        lsn = has && lsn == 0 ? msy_get_be64(row.key.data) : lsn;
    }
    msy_store_abort(row.txn);
    return lsn;
}

static uint64_t past_of(uint32_t node)
{
    struct msy_store_txn *txn = begin(node, MSY_TXN_READ);
    struct msy_watermark floor;
    assert_int_equal(msy_watermark_read(txn, rig.nodes[node].space, &floor), MESHSYNC_OK);
    msy_store_abort(txn);
    return floor.past;
}

static void join(uint32_t node, uint32_t to)
{
    rig_join(&rig, node);
    rig_dial(&rig, node, to);
}

static void check_sound(uint32_t node)
{
    meshsync_verify_report report = {.size = sizeof report};
    struct msy_store_txn *txn = begin(node, MSY_TXN_READ);
    assert_int_equal(msy_verify_space(&rig.alloc, txn, rig_copy(&rig, node, txn), &report, NULL),
                     MESHSYNC_OK);
    msy_store_abort(txn);
}

static void check_equal(uint32_t a, uint32_t b)
{
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_run(&rig, 10000); /* They compare digests. */
    assert_true(rig_same(&rig, a, b));
    assert_int_equal(rig.nodes[a].alarms + rig.nodes[b].alarms, 0);
    assert_int_equal(rig.nodes[a].went + rig.nodes[b].went, 0);
    check_sound(a);
    check_sound(b);
}

static int setup(void **state)
{
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_close(&rig);
    return 0;
}

/* Node 1 has all of now, and then meets nobody. */
static void fall_asleep(void)
{
    join(1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 0, 1, true);
    rig_run(&rig, 1000);
    rig.nodes[0].went = rig.nodes[1].went = 0;
}

static void wake(void)
{
    rig_heal(&rig, 0, 1);
    rig_dial(&rig, 1, 0);
}

/* --- compacted ------------------------------------------------------------------------------- */

/* The ops that had replaced the sleeper's values are gone, in a change that it gets. */
static void a_sleeper_learns_what_ops_had_killed(void **state)
{
    (void)state;
    put_from(0, 0, "first");
    fall_asleep();
    put_from(0, 1, "second");
    put_from(0, 2, "third");
    rig_forget(&rig, 0);
    assert_true(find(0, "first 0.") != 0 && find(0, "second 1.") != 0);
    assert_true(find(0, "first 5.") == 0 && find(0, "second 5.") == 0);
    wake();
    check_equal(0, 1);
    join(2, 1); /* And passes them on. */
    check_equal(1, 2);
    assert_int_equal(find(2, "second 5."), 0);
}

/* --- erased ---------------------------------------------------------------------------------- */

static void an_erasure_reaches_all_and_costs_no_history(void **state)
{
    (void)state;
    put_from(0, 0, "first");
    fall_asleep();
    put_from(0, 0, "second");
    erase(0, 7);
    put_from(1, 7, "meanwhile");
    assert_int_equal(find(0, "first 7.") + find(0, "second 7."), 0);
    wake();
    join(2, 0);
    check_equal(0, 1);
    check_equal(0, 2);
    for (uint32_t node = 0; node < 3; node++) {
        assert_int_equal(find(node, "first 7.") + find(node, "second 7."), 0);
        assert_true(find(node, "first 8.") != 0 && find(node, "meanwhile 7.") != 0);
        assert_true(rig_lives(&rig, node, "k7"));
        assert_int_equal(past_of(node), 0);
    }
}

static void an_archive_erases_what_the_eraser_has_forgotten(void **state)
{
    (void)state;
    put_from(0, 19, "first");
    rig_delete(&rig, 0, "k19");
    rig_put(&rig, 0, "other", "value");
    fall_asleep();
    rig_forget(&rig, 0);
    assert_true(find(0, "first 19.") == 0 && find(1, "first 19.") != 0);
    erase(0, 19);
    wake();
    check_equal(0, 1);
    assert_int_equal(find(1, "first 19."), 0);
}

/* Replaces a record's bytes, with a checksum that fits if sealed. */
static void replace(uint32_t node, uint64_t lsn, struct msy_buf *value, bool sealed)
{
    uint8_t key[8];
    struct msy_store_txn *txn = begin(node, MSY_TXN_WRITE);
    assert_int_equal(msy_record_add_checksum(value, sealed ? lsn : 0), MESHSYNC_OK);
    assert_int_equal(
        msy_store_put(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_buf_bytes(value), MSY_PUT_ANY),
        MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    msy_buf_fini(value);
}

/* A member with a changed program blanks a value that nobody erased. flags: of its record. */
static void withhold(uint8_t flags)
{
    const uint8_t forms[KEYS] = {[3] = MSY_OP_REDACTED};
    struct msy_change change;
    struct msy_record record;
    struct msy_buf value;
    put_from(0, 0, "first");
    const uint64_t lsn = find(0, "first 3.");
    struct msy_store_txn *txn = begin(0, MSY_TXN_READ);
    msy_change_init(&change, &rig.alloc);
    msy_buf_init(&value, &rig.alloc, RECORD_BYTES_MAX);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(msy_change_parse(&change, record.change, NULL), MESHSYNC_OK);
    assert_int_equal(msy_buf_append(&value, record.all.data, MSY_RECORD_HEAD_BYTES), MESHSYNC_OK);
    assert_int_equal(msy_change_trim(&msy_hasher_default, &change, forms, &value), MESHSYNC_OK);
    value.data[1] |= flags;
    msy_put_be32(value.data + MSY_RECORD_HEAD_BYTES - 4,
                 (uint32_t)value.len - MSY_RECORD_HEAD_BYTES);
    assert_int_equal(msy_buf_append(&value, record.trailer.data, record.trailer.len), MESHSYNC_OK);
    msy_store_abort(txn);
    msy_change_fini(&change);
    replace(0, lsn, &value, true);
    join(1, 0);
    rig_run(&rig, 30000);
}

static void a_value_that_is_withheld_raises_an_alarm(void **state)
{
    (void)state;
    withhold(MSY_RECORD_TRIMMED);
    assert_true(rig_lives(&rig, 1, "k2"));
    assert_int_equal(rig_get(&rig, 1, "k3"), MESHSYNC_E_BUSY);
    assert_true(rig.nodes[1].alarms > 0);
}

static void withhold_from_newcomer(void)
{
    const struct msy_history_gap gap = {.cause = MESHSYNC_GAP_JOINED};
    struct msy_store_txn *txn = begin(1, MSY_TXN_WRITE);
    assert_int_equal(msy_gap_write(txn, rig.ticket.space, &gap), MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    withhold(MSY_RECORD_TRIMMED);
}

static meshsync_status proof_at(uint32_t node)
{
    struct msy_store_txn *txn = begin(node, MSY_TXN_READ);
    const meshsync_status status = msy_unproven_check(txn, rig.ticket.space, UINT64_MAX);
    msy_store_abort(txn);
    return status;
}

static void a_snapshot_proves_a_redaction(void **state)
{
    (void)state;
    withhold_from_newcomer();
    assert_int_equal(proof_at(1), MESHSYNC_E_BUSY);
    rig_break(&rig, 0, 1, true);
    put_from(0, 3, "second");
    put_from(0, 3, "third");
    rig_seconds(&rig, 10);
    rig_forget(&rig, 0);
    put_from(0, 19, "last");
    erase(0, 19);
    wake();
    rig_seconds(&rig, 60);
    assert_true(find(1, "second 5.") == 0 && rig_same(&rig, 0, 1));
    assert_int_equal(proof_at(1), MESHSYNC_OK);
}

static void a_newcomer_does_not_pass_on_an_unproven_redaction(void **state)
{
    (void)state;
    withhold_from_newcomer();
    rig_break(&rig, 2, 0, true);
    join(2, 1);
    erase(1, 4); /* The erasure of another key proves nothing. */
    rig_run(&rig, 30000);
    assert_true(rig_lives(&rig, 1, "k2") && !rig_lives(&rig, 2, "k2"));
    erase(1, 3);
    rig_run(&rig, 120000);
    assert_true(rig_lives(&rig, 2, "k2"));
}

static struct msy_agreement agreement_at(uint32_t node)
{
    struct msy_agreement agreement;
    struct msy_store_txn *txn = begin(node, MSY_TXN_READ);
    uint64_t lsn = 0;
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    msy_store_abort(txn);
    msy_mesh_agreement(rig.nodes[node].mesh, rig.nodes[node].space, lsn, &agreement);
    return agreement;
}

/* Node 0 compacts, and node 1 sleeps meanwhile. Then node 2 joins through node 0. */
static void two_members_vouch_for_a_newcomer(void **state)
{
    (void)state;
    put_from(0, 0, "older");
    put_from(0, 0, "first");
    fall_asleep();
    put_from(0, 3, "second");
    put_from(0, 19, "last");
    rig_forget(&rig, 0);
    join(2, 0);
    check_equal(0, 2);
    assert_int_equal(agreement_at(2).agree, 1);
    rig_heal(&rig, 0, 1);
    rig_dial(&rig, 2, 1);
    check_equal(1, 2);
    assert_true(agreement_at(2).agree == 2 && !agreement_at(2).differs);
    put_from(2, 19, "own"); /* Nobody has vouched for this yet. */
    assert_int_equal(agreement_at(2).agree, 0);
    check_equal(0, 2);
    assert_int_equal(agreement_at(2).agree, 2);
}

static void a_trimmed_change_that_is_not_told_as_such_is_a_breach(void **state)
{
    (void)state;
    withhold(0);
    assert_false(rig_lives(&rig, 1, "k2"));
    assert_true(rig.nodes[1].went > 0);
}

/* --- damaged --------------------------------------------------------------------------------- */

static void spoil(uint32_t node, const char *text)
{
    const uint64_t lsn = find(node, text);
    struct msy_store_txn *txn = begin(node, MSY_TXN_READ);
    struct msy_record record;
    struct msy_buf value;
    msy_buf_init(&value, &rig.alloc, RECORD_BYTES_MAX);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(msy_buf_append(&value, record.all.data, record.all.len - MSY_RECORD_CRC_BYTES),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    replace(node, lsn, &value, false);
    txn = begin(node, MSY_TXN_READ);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_E_STORE_CORRUPT);
    msy_store_abort(txn);
}

static void mend(void)
{
    rig_seconds(&rig, 60);
    rig.nodes[0].alarms = rig.nodes[1].alarms = 0;
    check_equal(0, 1);
}

/* The damaged one has the change in full and its peer trimmed, and then the other way round. */
static void a_record_comes_back_in_another_form(void **state)
{
    (void)state;
    for (uint32_t damaged = 0; damaged < 2; damaged++) {
        if (damaged == 1) {
            (void)teardown(NULL);
            (void)setup(NULL);
        }
        join(1, 0);
        put_from(0, 0, "older");
        put_from(0, 1, "first");
        put_from(0, 3, "second");
        assert_true(rig_settle(&rig, SETTLE_MS));
        rig_forget(&rig, 1);
        assert_int_equal(find(1, "first 5."), 0);
        spoil(damaged, "first 2.");
        mend();
        assert_int_equal(find(damaged, "first 5.") != 0, damaged == 1);
        rig_forget(&rig, damaged);
        assert_true(rig_lives(&rig, damaged, "k2"));
        check_equal(0, 1);
    }
}

/* A damaged record holds the erasure up, and the peer has it only without the value. */
static void an_erasure_meets_damage(void **state)
{
    (void)state;
    put_from(0, 0, "first");
    put_from(0, 7, "second");
    fall_asleep();
    erase(0, 7);
    spoil(1, "first 7.");
    wake();
    mend();
    assert_true(find(1, "first 7.") == 0 && find(1, "first 8.") != 0);
}

static void a_peer_does_not_give_an_erased_value_back(void **state)
{
    (void)state;
    put_from(0, 0, "first");
    fall_asleep();
    erase(0, 7);
    spoil(0, "first 8.");
    rig.nodes[1].deaf = true; /* So it keeps the change in full. */
    wake();
    rig_seconds(&rig, 20);
    assert_true(find(0, "first 7.") == 0 && find(1, "first 7.") != 0);
    check_sound(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_sleeper_learns_what_ops_had_killed, setup, teardown),
        cmocka_unit_test_setup_teardown(an_erasure_reaches_all_and_costs_no_history, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_archive_erases_what_the_eraser_has_forgotten, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_value_that_is_withheld_raises_an_alarm, setup, teardown),
        cmocka_unit_test_setup_teardown(a_newcomer_does_not_pass_on_an_unproven_redaction, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_snapshot_proves_a_redaction, setup, teardown),
        cmocka_unit_test_setup_teardown(two_members_vouch_for_a_newcomer, setup, teardown),
        cmocka_unit_test_setup_teardown(a_trimmed_change_that_is_not_told_as_such_is_a_breach,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_record_comes_back_in_another_form, setup, teardown),
        cmocka_unit_test_setup_teardown(an_erasure_meets_damage, setup, teardown),
        cmocka_unit_test_setup_teardown(a_peer_does_not_give_an_erased_value_back, setup,
                                        teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
