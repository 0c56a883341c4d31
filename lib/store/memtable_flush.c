/* SPDX-License-Identifier: Apache-2.0 */
/* Flushes the rows of a memtable to the LMDB B-tree, table by table and in key order. */
#include "store/memtable_flush.h"

#include "base/buf.h"
#include "store/journaled.h"

#include <string.h>

#include "store/encrypted.h"
#include "store/lmdb_store.h"
#include "store/resident.h"

enum {
    WRITE_BACK_EARLY_BYTES = 1 << 20, /* About one commit of a folder. */
    WRITE_BACK_RESIDENT_ROWS = 64     /* Each row may map another 64 KiB. */
};

/* Reserves space for a row in the B-tree. iter is a cursor on the row's table, or NULL. */
static meshsync_status write_back_reserve(struct msy_store_txn *tree, struct msy_store_iter *iter,
                                          const struct msy_memtable_row *row,
                                          enum msy_put_mode mode, uint8_t **value)
{
    if (iter != NULL) {
        return msy_lmdb_put_next(iter, row->key, row->value.len, mode, value);
    }
    return tree->ops->reserve(tree, row->table, row->key, row->value.len, mode, value);
}

static meshsync_status write_back_put(struct msy_store_txn *tree, struct msy_store_iter *iter,
                                      const struct msy_memtable_row *row)
{
    uint8_t *value = NULL;
    enum msy_put_mode mode = row->append ? MSY_PUT_APPEND : MSY_PUT_ANY;
    meshsync_status status = write_back_reserve(tree, iter, row, mode, &value);
    if (status == MESHSYNC_E_INVALID) { /* The B-tree still has greater keys, so appending
                                           failed. */
        status = write_back_reserve(tree, iter, row, MSY_PUT_ANY, &value);
    }
    if (status == MESHSYNC_OK && row->value.len > 0) {
        memcpy(value, row->value.data, row->value.len);
    }
    return status;
}

static meshsync_status write_back_del(struct msy_store_txn *tree,
                                      const struct msy_memtable_row *row)
{
    meshsync_status status = tree->ops->del(tree, row->table, row->key);
    /* The row may have existed only in the memtable. */
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status write_back_table(const struct msy_memtable *memtable, enum msy_table table,
                                        struct msy_store_txn *tree,
                                        struct msy_store_resident *resident)
{
    struct msy_store_iter *iter = NULL;
    struct msy_memtable_row row;
    meshsync_status status = MESHSYNC_OK;
    bool found = msy_memtable_find(memtable, MSY_MEMTABLE_NEWEST, table, MSY_MOVE_FIRST,
                                   (meshsync_bytes){NULL, 0}, &row);
    if (found && !msy_table_is_small(table) && !msy_store_decrypts(tree)) {
        status = msy_store_iter_open(tree, table, &iter);
    }
    while (found && status == MESHSYNC_OK) {
        /* A delete invalidates the cursor's position, so continue without the cursor. */
        if (row.del && iter != NULL) {
            msy_store_iter_close(iter);
            iter = NULL;
        }
        status = row.del ? write_back_del(tree, &row) : write_back_put(tree, iter, &row);
        if (resident != NULL && ++resident->weight % WRITE_BACK_RESIDENT_ROWS == 0) {
            msy_lmdb_limit_resident(((struct msy_lmdb_txn *)msy_encrypted_below(tree))->store,
                                    resident);
        }
        found = msy_memtable_next(memtable, MSY_MEMTABLE_NEWEST, &row);
    }
    if (iter != NULL) {
        msy_store_iter_close(iter);
    }
    return status;
}

meshsync_status msy_write_back(const struct journaled_store *store, struct msy_store_txn *tree)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)msy_encrypted_below(tree);
    meshsync_status status = MESHSYNC_OK;
    struct msy_store_resident resident = {0};
    const bool is_limited = __atomic_load_n(&store->early_flushes, __ATOMIC_RELAXED) > 0;
    /* Ignore the size limit, because there was space when these commits were accepted. */
    txn->room_bytes = UINT64_MAX;
    for (int i = 0; i < MSY_TABLE_COUNT && status == MESHSYNC_OK; i++) {
        status = write_back_table(store->memtable, (enum msy_table)i, tree,
                                  is_limited ? &resident : NULL);
    }
    txn->room_bytes = 0;
    return status;
}

meshsync_status msy_write_back_settle(struct msy_store *store)
{
    const meshsync_bytes key = msy_key_name(MSY_META_FORMAT);
    struct msy_store_txn *tree = NULL;
    meshsync_bytes value;
    uint8_t format[sizeof(uint32_t)];
    meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &tree);
    if (status != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    status = msy_store_get(tree, MSY_TABLE_META, key, &value);
    if (status != MESHSYNC_OK || value.len != sizeof format) {
        msy_store_abort(tree);
        return MESHSYNC_OK;
    }
    memcpy(format, value.data, sizeof format);
    status =
        msy_store_put(tree, MSY_TABLE_META, key, msy_bytes(format, sizeof format), MSY_PUT_ANY);
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        return MESHSYNC_OK;
    }
    return msy_store_commit(tree) == MESHSYNC_E_IO ? MESHSYNC_E_IO : MESHSYNC_OK;
}

bool msy_flushes_early(struct journaled_store *store)
{
    return __atomic_load_n(&store->early_flushes, __ATOMIC_RELAXED) > 0 &&
           msy_memtable_bytes(store->memtable) >= WRITE_BACK_EARLY_BYTES &&
           __atomic_fetch_sub(&store->early_flushes, 1, __ATOMIC_RELAXED) > 0;
}

void msy_store_limit_memtable(struct msy_store *store, uint64_t bytes)
{
    if (!store->read_only) {
        ((struct journaled_store *)store)->memtable_bytes_max = bytes;
    }
}
