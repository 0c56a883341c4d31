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
    WRITE_BACK_STEP_ROWS = 256,       /* A writer that waits for the flush wakes this often. */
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

/* Returns a number that changes when a write reaches another page. LMDB does not report how many
 * pages are dirty. */
static uintptr_t write_back_page(const struct msy_store_txn *tree, enum msy_table table)
{
    return tree->pins != NULL ? ((const struct msy_encrypted_txn *)tree)->dirty.count
                              : (uintptr_t)((const struct msy_lmdb_txn *)tree)->checked[table].leaf;
}

meshsync_status msy_write_back(struct msy_write_back *pass, struct msy_store_txn *tree)
{
    const struct msy_lmdb_store *lmdb = ((struct msy_lmdb_txn *)msy_encrypted_below(tree))->store;
    const uint64_t page_bytes = msy_store_decrypts(tree) ? MSY_BNODE_BYTES : lmdb->page_bytes;
    const uint64_t snapshot = msy_memtable_committed(pass->memtable);
    const enum msy_table table = (enum msy_table)pass->table;
    struct msy_memtable_row *row = &pass->row;
    struct msy_store_iter *iter = NULL;
    meshsync_status status = MESHSYNC_OK;
    pass->has_row =
        pass->has_row ||
        (snapshot > 0 && msy_memtable_find(pass->memtable, snapshot, table, MSY_MOVE_FIRST,
                                           (meshsync_bytes){NULL, 0}, row));
    if (pass->has_row && !msy_table_is_small(table) && !msy_store_decrypts(tree) &&
        (pass->deleted >> table & 1) == 0) {
        status = msy_store_iter_open(tree, table, &iter);
    }
    for (uint32_t i = 0; i < WRITE_BACK_STEP_ROWS && pass->has_row && status == MESHSYNC_OK &&
                         pass->dirty_bytes < pass->dirty_bytes_max;
         i++) {
        const uintptr_t page = write_back_page(tree, table);
        const uint64_t bytes = row->key.len + row->value.len;
        /* A delete invalidates the cursor's position, so continue without the cursor. */
        if (row->del) {
            pass->deleted |= 1u << table;
            msy_store_iter_close(iter);
            iter = NULL;
        }
        status = row->del ? write_back_del(tree, row) : write_back_put(tree, iter, row);
        pass->dirty_bytes += bytes + (write_back_page(tree, table) != page ? page_bytes : 0);
        pass->work += msy_write_back_work(1, bytes);
        if (pass->limits_resident && ++pass->resident.weight % WRITE_BACK_RESIDENT_ROWS == 0) {
            msy_lmdb_limit_resident(lmdb, &pass->resident);
        }
        pass->has_row = msy_memtable_next(pass->memtable, snapshot, row);
    }
    msy_store_iter_close(iter);
    pass->table += pass->has_row ? 0 : 1;
    return status;
}

meshsync_status msy_write_back_uncommitted(const struct msy_memtable *memtable,
                                           struct msy_store_txn *tree)
{
    const struct msy_memtable_entry *entry = NULL;
    struct msy_memtable_row row;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (entry = msy_memtable_written(memtable, entry, &row)) != NULL) {
        status = row.del ? write_back_del(tree, &row) : write_back_put(tree, NULL, &row);
    }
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
