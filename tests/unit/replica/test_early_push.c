/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests which received changes may be forwarded before they are committed. Only the changes of a
 * fully valid delivery qualify, once each. Pending, rejected and duplicate changes do not.
 */
#include "unit/replica/replica_kit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"

enum { CHANGES = 3, BYTES_MAX = 1 << 20 };

static struct kit first;
static struct kit second;            /* A copy of it, which wrote CHANGES more. */
static struct msy_buf made[CHANGES]; /* Each as in a delivery. */
static uint64_t committed_when_told; /* The last LSN of the store at that time. */

static uint64_t last_lsn(struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint64_t last = 0;
    assert_int_equal(msy_store_begin(store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        last = lsn;
    }
    msy_store_abort(txn);
    return last;
}

static void begin(void)
{
    const uint8_t nil = 0xc0;
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    kit_open(&first, 1, NULL);
    assert_int_equal(kit_create(&first, msy_key_name("s")).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(&first, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    kit_clone(&second, &first);
    uint64_t lsn = last_lsn(second.store) + 1;
    for (uint32_t i = 0; i < CHANGES; i++, lsn++) {
        assert_int_equal(
            kit_put(&second, "r", msy_key_name("k"), msy_bytes(NULL, 0), msy_bytes(&nil, 1)).status,
            MESHSYNC_OK);
        msy_buf_init(&made[i], &first.alloc, BYTES_MAX);
        assert_int_equal(msy_store_begin(second.store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
        assert_int_equal(msy_buf_append_be32(&made[i], (uint32_t)record.change.len), MESHSYNC_OK);
        assert_int_equal(msy_buf_append(&made[i], record.change.data, record.change.len),
                         MESHSYNC_OK);
        msy_store_abort(txn);
    }
}

static void end(void)
{
    for (uint32_t i = 0; i < CHANGES; i++) {
        msy_buf_fini(&made[i]);
    }
    kit_close(&second);
    kit_close(&first);
}

static void on_early(void *user, const struct msy_replica_effects *early)
{
    uint32_t *told = user;
    for (uint32_t i = 0; i < early->count; i++) {
        assert_int_equal(early->items[i].type, MSY_REPLICA_VERIFIED);
        assert_int_equal(early->items[i].id, 9);
        assert_int_equal(early->items[i].space, first.space);
        *told += 1;
    }
    committed_when_told = last_lsn(first.store);
}

/* How often the delivery was said to be good. */
static uint32_t deliver(meshsync_bytes bytes, int32_t early)
{
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CHANGES, .space = first.space, .id = 9, .early = early, .bytes = bytes};
    uint32_t told = 0;
    first.now_ms += 100;
    assert_int_equal(
        msy_replica_step(first.machine, &event, 1, first.now_ms, on_early, &told, &first.effects),
        MESHSYNC_OK);
    return told;
}

static void test_what_may_go_on(void **state)
{
    (void)state;
    begin();
    uint64_t before = last_lsn(first.store);
    assert_int_equal(deliver(msy_buf_bytes(&made[1]), 1), 0); /* Its cause is missing. */
    assert_int_equal(last_lsn(first.store), before);
    assert_int_equal(deliver(msy_buf_bytes(&made[0]), 1), 1);
    assert_int_equal(committed_when_told, before);
    assert_int_equal(last_lsn(first.store), before + 2); /* With the one that waited. */
    assert_int_equal(deliver(msy_buf_bytes(&made[0]), 1), 0);
    made[2].data[made[2].len - 1] ^= 1;
    assert_int_equal(deliver(msy_buf_bytes(&made[2]), 1), 0); /* Not what was signed. */
    made[2].data[made[2].len - 1] ^= 1;
    assert_int_equal(deliver(msy_buf_bytes(&made[2]), 0), 0); /* Nobody asked. */
    assert_int_equal(last_lsn(first.store), before + 3);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_what_may_go_on)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
