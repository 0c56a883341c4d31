/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a new process skips dropped tables, unless the stored spans are unusable. */
#include "leaf/stored_spans.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "store/shortcuts.h"
#include "unit/replica/replica_kit.h"

enum { TABLES = 60, FEW = 4, IDENTITY_BYTES = 17 /* The generation, the LSN and its hash. */ };
static uint32_t visits;

static bool is_dropped(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value)
{
    (void)txn, (void)key, (void)value;
    visits += 1;
    return true;
}

static uint32_t first_listing(struct kit *kit)
{
    const struct msy_control_kind kind = {"schema", NULL, is_dropped};
    struct msy_store_txn *txn = NULL;
    msy_shortcuts_free(kit->store);
    visits = 0;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_control_next_of(txn, kit->space, &kind, msy_bytes(NULL, 0), NULL),
                     MESHSYNC_E_END);
    msy_store_abort(txn);
    return visits;
}

/* Returns false past the end of the row. */
static bool flip(struct kit *kit, size_t at)
{
    uint8_t key[5] = {[4] = MSY_NAME_ROW_DROPPED_SPANS}, copy[256];
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row;
    msy_put_be32(key, kit->space);
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_NAMES, msy_bytes(key, 5), &row), MESHSYNC_OK);
    row.data = memcpy(copy, row.data, row.len);
    if (at < row.len) {
        copy[at] ^= 0x40;
    }
    assert_int_equal(msy_store_put(txn, MSY_TABLE_NAMES, msy_bytes(key, 5), row, MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    return at < row.len;
}

static void test_the_first_listing(void **state)
{
    static const uint8_t one[] = {1};
    struct kit kit;
    char name[16];
    (void)state;
    kit_open(&kit, 1, NULL);
    assert_int_equal(kit_create(&kit, msy_key_name("s")).status, MESHSYNC_OK);
    for (int i = 0; i < TABLES; i++) {
        (void)snprintf(name, sizeof name, "t%d", i);
        assert_int_equal(kit_schema(&kit, name, 1, 1).status, MESHSYNC_OK);
    }
    assert_int_equal(first_listing(&kit), TABLES);
    for (int i = 0; i < 100; i++) { /* More changes than a reader follows. */
        assert_int_equal(
            kit_put(&kit, "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(one, 1)).status,
            MESHSYNC_OK);
        assert_in_range(first_listing(&kit), 1, FEW);
    }
    for (size_t at = 0; flip(&kit, at); at++) {
        assert_in_range(first_listing(&kit), at < IDENTITY_BYTES ? TABLES : 1, TABLES);
        (void)flip(&kit, at);
    }
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_first_listing)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
