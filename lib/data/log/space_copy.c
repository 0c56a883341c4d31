/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the rows that relate the copies of a space to its first number. */
#include "log/space_copy.h"

#include "log/store_version.h"

#define META_COPY "copy" /* + be32 first number -> be32 number of the current copy */

enum { COPY_KEY_BYTES = sizeof META_COPY + 3, ORIGIN_BYTES = 12 };

static meshsync_bytes copy_key(uint8_t key[COPY_KEY_BYTES], uint32_t first)
{
    memcpy(key, META_COPY, sizeof META_COPY - 1);
    msy_put_be32(key + sizeof META_COPY - 1, first);
    return msy_bytes(key, COPY_KEY_BYTES);
}

/* Reads a row of `len` bytes. Leaves *value empty if the row is absent. */
static meshsync_status copy_get(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                                size_t len, meshsync_bytes *value)
{
    const meshsync_status status =
        msy_store_has_compacted(txn) ? msy_store_get(txn, table, key, value) : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK && value->len == len) {
        return MESHSYNC_OK;
    }
    *value = msy_bytes(NULL, 0);
    if (status == MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_space_copy(struct msy_store_txn *txn, uint32_t first, uint32_t *number)
{
    uint8_t key[COPY_KEY_BYTES];
    meshsync_bytes value;
    const meshsync_status status = copy_get(txn, MSY_TABLE_META, copy_key(key, first), 4, &value);
    *number = value.len > 0 ? msy_get_be32(value.data) : first;
    return status;
}

uint32_t msy_space_in(struct msy_store_txn *txn, uint32_t first)
{
    uint32_t number = first;
    const meshsync_status status = msy_space_copy(txn, first, &number);
    if (status != MESHSYNC_OK) {
        msy_store_fail(txn, status);
    }
    return number;
}

meshsync_status msy_space_origin(struct msy_store_txn *txn, uint32_t number,
                                 struct msy_space_origin *origin)
{
    uint8_t key[5];
    meshsync_bytes value;
    const meshsync_status status =
        copy_get(txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_ORIGIN),
                 ORIGIN_BYTES, &value);
    origin->first = value.len > 0 ? msy_get_be32(value.data) : number;
    origin->swap_lsn = value.len > 0 ? msy_get_be64(value.data + 4) : 0;
    return status;
}

meshsync_status msy_space_first(struct msy_store_txn *txn, uint32_t number, uint32_t *first)
{
    struct msy_space_origin origin;
    const meshsync_status status = msy_space_origin(txn, number, &origin);
    *first = origin.first;
    return status;
}

meshsync_status msy_space_descriptor(struct msy_store_txn *txn, uint32_t number,
                                     struct msy_space_row_descriptor *row)
{
    uint8_t key[5];
    meshsync_bytes value;
    meshsync_status status = msy_store_get(
        txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_DESCRIPTOR), &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_get(txn, MSY_TABLE_SPACES,
                               msy_key_space(key, number, MSY_SPACE_ROW_HIDDEN), &value);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_get(txn, MSY_TABLE_SPACES,
                               msy_key_space(key, number, MSY_SPACE_ROW_LOCAL), &value);
    }
    return status == MESHSYNC_OK ? msy_space_row_read(value, row) : status;
}

meshsync_status msy_space_set_origin(struct msy_store_txn *txn, uint32_t number,
                                     const struct msy_space_origin *origin)
{
    uint8_t key[COPY_KEY_BYTES];
    uint8_t value[ORIGIN_BYTES];
    msy_put_be32(value, origin->first);
    msy_put_be64(value + 4, origin->swap_lsn);
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status == MESHSYNC_OK) {
        status =
            msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_ORIGIN),
                          msy_bytes(value, sizeof value), MSY_PUT_ANY);
    }
    if (status != MESHSYNC_OK || origin->swap_lsn == 0) {
        return status;
    }
    msy_put_be32(value, number);
    return msy_store_put(txn, MSY_TABLE_META, copy_key(key, origin->first), msy_bytes(value, 4),
                         MSY_PUT_ANY);
}

meshsync_status msy_space_unmap(struct msy_store_txn *txn, uint32_t first)
{
    uint8_t key[COPY_KEY_BYTES];
    const meshsync_status status = msy_store_del(txn, MSY_TABLE_META, copy_key(key, first));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
