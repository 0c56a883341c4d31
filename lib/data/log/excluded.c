/* SPDX-License-Identifier: Apache-2.0 */
/* Stores which changes are excluded from the state as unauthorized. Also stores the marker that
 * tells change feeds about such exclusions. */
#include "log/excluded.h"

#include "log/schema.h"

enum { MARKED_KEY_BYTES = 5, MARKED_BYTES = 16 };

meshsync_status msy_history_authorized(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       bool *authorized)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    meshsync_bytes value;
    *authorized = true;
    if (!msy_store_has_excluded(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_key_excluded(key, space, lsn), &value);
    *authorized = status != MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_excluded_mark(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  bool authorized)
{
    static const uint8_t mark[1] = {1};
    uint8_t bytes[MSY_EXCLUDED_KEY_BYTES];
    const meshsync_bytes key = msy_key_excluded(bytes, space, lsn);
    if (!authorized) {
        return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(mark, sizeof mark), MSY_PUT_ANY);
    }
    meshsync_status status = msy_store_del(txn, MSY_TABLE_NAMES, key);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_bytes excluded_marked_key(uint8_t key[MARKED_KEY_BYTES], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_INVALIDATION;
    return msy_bytes(key, MARKED_KEY_BYTES);
}

meshsync_status msy_history_invalidation(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_invalidation *marked)
{
    uint8_t key[MARKED_KEY_BYTES];
    meshsync_bytes value;
    *marked = (struct msy_invalidation){0};
    if (!msy_store_has_excluded(txn) && !msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, excluded_marked_key(key, space), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != MARKED_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    marked->at = msy_get_be64(value.data);
    marked->from = msy_get_be64(value.data + 8);
    return MESHSYNC_OK;
}

meshsync_status msy_excluded_invalidate(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                        uint64_t last)
{
    uint8_t key[MARKED_KEY_BYTES];
    uint8_t value[MARKED_BYTES];
    struct msy_invalidation marked;
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_put_be64(value, last > marked.at ? last : marked.at + 1);
    msy_put_be64(value + 8, marked.at != 0 && marked.from < from ? marked.from : from);
    return msy_store_put(txn, MSY_TABLE_NAMES, excluded_marked_key(key, space),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}
