/* SPDX-License-Identifier: Apache-2.0 */
#include "log/ttl_queue.h"

#include "log/schema.h"

enum { DUE_PREFIX_BYTES = 5, DUE_KEY_BYTES = DUE_PREFIX_BYTES + 16 };

static const uint8_t due_mark[1] = {1};

static meshsync_bytes due_key(uint8_t key[DUE_KEY_BYTES], struct msy_due due)
{
    msy_put_be32(key, 0);
    key[4] = MSY_NAME_ROW_DUE;
    msy_put_be64(key + DUE_PREFIX_BYTES, due.at_ms);
    msy_put_be64(key + DUE_PREFIX_BYTES + 8, due.lsn);
    return msy_bytes(key, DUE_KEY_BYTES);
}

meshsync_status msy_due_add(struct msy_store_txn *txn, struct msy_due due)
{
    uint8_t key[DUE_KEY_BYTES];
    const meshsync_bytes mark = msy_bytes(due_mark, sizeof due_mark);
    meshsync_bytes value;
    /* The store may say so from a transaction that was aborted, so the row itself is looked for. */
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIMED), &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_store_set_timed(txn);
        status =
            msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIMED), mark, MSY_PUT_ANY);
    }
    return status == MESHSYNC_OK
               ? msy_store_put(txn, MSY_TABLE_NAMES, due_key(key, due), mark, MSY_PUT_ANY)
               : status;
}

meshsync_status msy_due_first(struct msy_store_txn *txn, struct msy_due *due)
{
    uint8_t first[DUE_KEY_BYTES];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key = {NULL, 0};
    meshsync_bytes value;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, due_key(first, (struct msy_due){0, 0}), &key, &value);
    /* A damaged row is taken, too, so that it can be dropped and holds up no others. */
    if (key.len == DUE_KEY_BYTES && memcmp(key.data, first, DUE_PREFIX_BYTES) == 0) {
        due->at_ms = msy_get_be64(key.data + DUE_PREFIX_BYTES);
        due->lsn = msy_get_be64(key.data + DUE_PREFIX_BYTES + 8);
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT) {
        status = MESHSYNC_E_END;
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_due_drop(struct msy_store_txn *txn, struct msy_due due)
{
    uint8_t key[DUE_KEY_BYTES];
    return msy_store_del(txn, MSY_TABLE_NAMES, due_key(key, due));
}
