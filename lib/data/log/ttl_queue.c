/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the TTL queue as rows of the NAMES table, keyed by expiry time and LSN. */
#include "log/ttl_queue.h"

#include "log/schema.h"

enum { TTL_PREFIX_BYTES = 5, TTL_KEY_BYTES = TTL_PREFIX_BYTES + 16 };

static const uint8_t ttl_mark[1] = {1};

static meshsync_bytes ttl_key(uint8_t key[TTL_KEY_BYTES], struct msy_ttl_entry entry)
{
    msy_put_be32(key, 0);
    key[4] = MSY_NAME_ROW_TTL;
    msy_put_be64(key + TTL_PREFIX_BYTES, entry.at_ms);
    msy_put_be64(key + TTL_PREFIX_BYTES + 8, entry.lsn);
    return msy_bytes(key, TTL_KEY_BYTES);
}

meshsync_status msy_ttl_queue_add(struct msy_store_txn *txn, struct msy_ttl_entry entry)
{
    uint8_t key[TTL_KEY_BYTES];
    const meshsync_bytes mark = msy_bytes(ttl_mark, sizeof ttl_mark);
    meshsync_bytes value;
    /* Read the META row instead of calling msy_store_timed(). That function reports an in-memory
     * flag, which stays set even if the transaction that set it was aborted. */
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIMED), &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_store_set_timed(txn);
        status =
            msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIMED), mark, MSY_PUT_ANY);
    }
    return status == MESHSYNC_OK
               ? msy_store_put(txn, MSY_TABLE_NAMES, ttl_key(key, entry), mark, MSY_PUT_ANY)
               : status;
}

meshsync_status msy_ttl_queue_first(struct msy_store_txn *txn, struct msy_ttl_entry *entry)
{
    uint8_t first[TTL_KEY_BYTES];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key = {NULL, 0};
    meshsync_bytes value;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, ttl_key(first, (struct msy_ttl_entry){0, 0}), &key, &value);
    /* Even a corrupt row is returned, so that the caller can delete it and reach the later rows. */
    if (key.len == TTL_KEY_BYTES && memcmp(key.data, first, TTL_PREFIX_BYTES) == 0) {
        entry->at_ms = msy_get_be64(key.data + TTL_PREFIX_BYTES);
        entry->lsn = msy_get_be64(key.data + TTL_PREFIX_BYTES + 8);
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT) {
        status = MESHSYNC_E_END;
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_ttl_queue_drop(struct msy_store_txn *txn, struct msy_ttl_entry entry)
{
    uint8_t key[TTL_KEY_BYTES];
    return msy_store_del(txn, MSY_TABLE_NAMES, ttl_key(key, entry));
}
