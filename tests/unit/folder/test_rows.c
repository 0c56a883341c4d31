/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a folder's rows are found although their kind was known to be empty. */
#include "unit/api/api_kit.h"

#include "folder/rows.h"

static bool has(struct msy_rows *rows, enum msy_row_kind kind, const char *key)
{
    return msy_rows_get(rows, kind, msy_key_name(key), NULL);
}

static void miss_often(struct msy_rows *rows, enum msy_row_kind kind)
{
    for (int i = 0; i < 1000; i++) {
        assert_false(has(rows, kind, "absent"));
    }
}

static void test_empty_kinds(void **state)
{
    struct msy_alloc alloc;
    struct msy_store *store = NULL;
    struct msy_rows rows;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, SIZE_MAX);
    assert_int_equal(msy_store_open_memory(&alloc, &store, NULL), MESHSYNC_OK);
    msy_rows_init(&rows, &alloc, store, MSY_TXN_WRITE);
    for (enum msy_row_kind kind = MSY_ROW_SETTINGS; kind < MSY_ROW_KINDS; kind++) {
        rows.number = 1;
        miss_often(&rows, kind);
        msy_rows_put(&rows, kind, msy_key_name("key"), msy_key_name("value"));
        assert_true(has(&rows, kind, "key"));
        assert_true(msy_rows_commit(&rows));

        rows.number = 0;
        miss_often(&rows, kind);
        assert_true(msy_rows_next_folder(&rows));
        miss_often(&rows, kind);
        assert_true(has(&rows, kind, "key"));
        assert_true(msy_rows_commit(&rows));
    }
    msy_rows_fini(&rows);
    msy_store_close(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_empty_kinds)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
