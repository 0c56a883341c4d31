/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parser of an image's rows. It must stay within its input and accept only the one
 * encoding of each row, because the digest of an image covers the bytes. */
#include "fuzz/kit.h"
#include "secure/crypto.h"
#include "wire/image_row.h"

/* Encodes the decoded members of a row again. */
static void check_members(const struct msy_image_row *row, struct msy_buf *value)
{
    uint8_t bytes[MSY_IMAGE_KEY_BYTES_MAX];
    meshsync_bytes key = row->key;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(value);
    switch (row->type) {
    case MSY_IMAGE_EPOCH:
        key = msy_image_epoch_key(bytes, &row->epoch.last.actor);
        status = msy_image_epoch_value(&row->epoch, value);
        break;
    case MSY_IMAGE_CHANGE:
        key = msy_image_change_key(bytes, row->type, &row->change.tip);
        status = msy_image_change_value(&row->change, value);
        kit_must(row->body.len > 0 && !msy_image_live(row->change.live, MSY_CHANGE_OPS_MAX));
        break;
    case MSY_IMAGE_SUM: status = msy_image_sum_value(&row->sum, value); break;
    case MSY_IMAGE_EXTRA: key = msy_image_change_key(bytes, row->type, &row->change.tip); break;
    case MSY_IMAGE_END: break;
    }
    kit_must(status == MESHSYNC_OK && msy_bytes_equal(key, row->key) &&
             msy_bytes_equal(msy_buf_bytes(value), row->value));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES] = {0};
    struct msy_alloc alloc;
    struct msy_buf value, again;
    struct msy_cursor cursor;
    struct msy_image_row row;
    meshsync_status status;
    kit_must(msy_crypto_init() == MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&value, &alloc, MSY_IMAGE_VALUE_BYTES_MAX);
    msy_buf_init(&again, &alloc, size + 1);
    msy_cursor_init(&cursor, msy_bytes(data, size));
    while ((status = msy_image_row_read(&cursor, &row)) == MESHSYNC_OK) {
        const size_t start = again.len;
        check_members(&row, &value);
        msy_image_digest_add(&msy_hasher_default, digest, &row);
        kit_must(msy_image_row_write(&row, &again) == MESHSYNC_OK);
        kit_must(again.len == size - msy_cursor_left(&cursor) &&
                 memcmp(again.data + start, data + start, again.len - start) == 0);
    }
    kit_must(status == MESHSYNC_E_PROTOCOL);
    msy_buf_fini(&value);
    msy_buf_fini(&again);
    return 0;
}
