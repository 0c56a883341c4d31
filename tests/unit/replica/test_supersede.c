/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that references to superseded values never make a transaction too large or too slow. A
 * transaction with the maximum number of puts writes keys that another device overwrote many times,
 * and that device must accept the change.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"
#include "unit/replica/replica_kit.h"
#include "wire/change.h"

enum { KEYS = MESHSYNC_TXN_OPS_MAX, TURNS = 3, BYTES_MAX = 64 << 20 };

static struct kit ours;
static struct kit theirs;
static struct msy_change change;

/* All keys in one transaction. */
static void put_all(struct kit *kit)
{
    static const uint8_t value[] = {0xa1, 'a'};
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[16];
        uint8_t path[32];
        size_t len = 0;
        (void)snprintf(key, sizeof key, "%u", i);
        assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .collection = msy_key_name("c"),
                                          .path = msy_bytes(path, len),
                                          .payload = msy_bytes(value, sizeof value)};
        assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    }
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
}

/* Hands over the last change, and parses it. */
static void pass_last(struct kit *from, struct kit *to)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_buf bytes;
    uint64_t lsn = 0;
    msy_buf_init(&bytes, &to->alloc, BYTES_MAX);
    assert_int_equal(msy_store_begin(from->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(msy_buf_append_be32(&bytes, (uint32_t)record.change.len), MESHSYNC_OK);
    assert_int_equal(msy_buf_append(&bytes, record.change.data, record.change.len), MESHSYNC_OK);
    assert_int_equal(msy_change_parse(&change, record.change, NULL), MESHSYNC_OK);
    msy_store_abort(txn);
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CHANGES, .space = to->space, .bytes = msy_buf_bytes(&bytes)};
    assert_int_equal(kit_step(to, &event).accepted, 1);
    msy_buf_fini(&bytes);
}

static void test_the_largest_transaction(void **state)
{
    struct msy_ticket ticket;
    (void)state;
    kit_open(&ours, 1, NULL);
    kit_open(&theirs, 2, NULL);
    msy_change_init(&change, &ours.alloc);
    assert_int_equal(kit_create_second(&ours, msy_key_name("s"), NULL).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(&ours, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    kit_ticket(&ours, &ticket);
    struct msy_replica_event join = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    theirs.space = kit_step(&theirs, &join).space;
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    assert_int_equal(kit_bring(&ours, &theirs).pending, 0);
    for (uint32_t i = 0; i < TURNS; i++) {
        put_all(&theirs);
        pass_last(&theirs, &ours);
    }
    put_all(&ours);
    pass_last(&ours, &theirs);
    assert_true(change.kills_count > KEYS && change.kills_count <= MSY_CHANGE_KILLS_MAX);
    msy_change_fini(&change);
    kit_close(&theirs);
    kit_close(&ours);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_largest_transaction)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
