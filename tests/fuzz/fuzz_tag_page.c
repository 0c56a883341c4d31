/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parsers of a tag's scope, pages and rows. They must stay within their input. Rows have
 * only one encoding, and erasing a value must not change the id of its item. */
#include "fuzz/kit.h"
#include "secure/crypto.h"
#include "state/tag_scope.h"
#include "wire/tag_item.h"

static void check_item(struct msy_tag_row *row, struct msy_buf *scratch)
{
    struct msy_item erased;
    msy_item_identify(&msy_hasher_default, row->collection, row->path, &row->item);
    if (row->item.type == MSY_ITEM_OP && row->item.op.kind == MSY_OP_VALUE) {
        msy_buf_reset(scratch);
        kit_must(msy_item_put_erased(&msy_hasher_default, &row->item, scratch) == MESHSYNC_OK);
        kit_must(msy_item_parse(msy_buf_bytes(scratch), &erased));
        msy_item_identify(&msy_hasher_default, row->collection, row->path, &erased);
        kit_must(memcmp(erased.id, row->item.id, sizeof erased.id) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_buf again, scratch;
    struct msy_cursor cursor;
    struct msy_tag_page page;
    struct msy_tag_row row;
    meshsync_bytes rows = msy_bytes(data, size);
    struct msy_tag_scope scope;
    kit_must(msy_crypto_init() == MESHSYNC_OK);
    msy_tag_scope_parse(rows, &scope);
    kit_must(scope.collection[MESHSYNC_NAME_BYTES_MAX] == '\0');
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&again, &alloc, size + 1);
    msy_buf_init(&scratch, &alloc, size + MSY_OP_REDACTED_SALTS_BYTES);
    if (msy_tag_page_parse(rows, &page)) {
        kit_must(msy_tag_page_write(&page, &again) == MESHSYNC_OK);
        kit_must(msy_bytes_equal(msy_buf_bytes(&again), rows));
        rows = page.rows;
    }
    msy_buf_reset(&again);
    msy_cursor_init(&cursor, rows);
    while (msy_tag_row_read(&cursor, &row)) {
        check_item(&row, &scratch);
        kit_must(msy_tag_row_write(&row, &again) == MESHSYNC_OK);
        kit_must(again.len == rows.len - msy_cursor_left(&cursor) &&
                 memcmp(again.data, rows.data, again.len) == 0);
    }
    msy_buf_fini(&again);
    msy_buf_fini(&scratch);
    return 0;
}
