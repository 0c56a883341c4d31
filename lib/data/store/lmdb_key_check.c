/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies a key in its LMDB page; see damaged_keys.c. */
#include "base/buf.h"
#include "store/lmdb_small_tables.h"

/* The main tree has the rows of the small tables, and the names of the other tables. */
static bool keys_main_is_intact(struct msy_store_txn *txn, struct msy_store_row row)
{
    const enum msy_table table = msy_row_table(row.key);
    if (table != MSY_TABLE_COUNT) {
        row.key = msy_bytes(row.key.data + MSY_ROW_HEAD_BYTES, row.key.len - MSY_ROW_HEAD_BYTES);
        return msy_store_key_is_intact(txn, table, &row);
    }
    for (unsigned i = 0; i < MSY_TABLE_COUNT && row.key.len > 0; i++) {
        const char *name = msy_lmdb_table_names[i];
        if (name != NULL && (uint8_t)name[0] == row.key.data[0] &&
            msy_bytes_equal(row.key, msy_key_name(name))) {
            return true;
        }
    }
    return false;
}

static bool keys_are_ordered(const struct msy_lmdb_position *way, meshsync_bytes key)
{
    const size_t page_bytes = (size_t)way->txn->store->page_bytes;
    const uint8_t *page = way->pages[way->depth - 1];
    const uint32_t index = way->indexes[way->depth - 1];
    meshsync_bytes other;
    return (index == 0 || (msy_page_key(page, page_bytes, index - 1, &other) &&
                           msy_bytes_compare(other, key) < 0)) &&
           (index + 1 >= msy_page_count_within(page, page_bytes) ||
            (msy_page_key(page, page_bytes, index + 1, &other) &&
             msy_bytes_compare(key, other) < 0));
}

/* No checksum covers the table number, so the order must. Every snapshot misses the same few keys
 * here, so the result is cached by the key and its address. */
static bool keys_main_is_good(struct msy_store_txn *txn, const struct msy_lmdb_position *way,
                              const struct msy_store_row *row)
{
    const uint32_t of_key = msy_crc32c(0, row->key.data, row->key.len);
    const uint64_t fingerprint = (uint64_t)of_key << 32 | (uint32_t)(uintptr_t)row->key.data;
    _Atomic uint64_t *known = &txn->store->intact[(of_key >> 16) % MSY_STORE_INTACT_KEYS];
    if (atomic_load_explicit(known, memory_order_relaxed) != fingerprint) {
        if ((way->txn != NULL && !keys_are_ordered(way, row->key)) ||
            !keys_main_is_intact(txn, *row)) {
            return false;
        }
        atomic_store_explicit(known, fingerprint, memory_order_relaxed);
    }
    return true;
}

int msy_tree_check_key(struct msy_lmdb_txn *txn, const struct msy_lmdb_position *way,
                       const struct msy_store_row *row)
{
    if (!msy_store_checks_keys(&txn->head, way->table)) {
        return MDB_SUCCESS;
    }
    const bool is_good = way->table == MSY_TABLE_COUNT ? keys_main_is_good(&txn->head, way, row)
                         : way->table == MSY_TABLE_LOG
                             ? way->txn == NULL || keys_are_ordered(way, row->key)
                             : msy_store_key_is_intact(&txn->head, (enum msy_table)way->table, row);
    return is_good ? MDB_SUCCESS : MSY_LMDB_BAD_KEY;
}
