/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a damaged key from hiding rows. A binary search that such a key has misled ends next to it,
 * and so does a search for the original key. It is thus enough to verify the rows on both sides of
 * the place where a search ends, and the rows that a cursor passes.
 */
#include "base/buf.h"
#include "store/lmdb_small_tables.h"
#include "store/lmdb_store.h"

/* For a shorter value, the checksum costs no more than the fingerprint. */
enum { KEYS_CRC_BYTES = 4, KEYS_CACHED_BYTES_MIN = 256 };

bool msy_store_accept_damage(struct msy_store_txn *txn, bool accepts)
{
    const bool accepted = txn->checked_tables == 0;
    txn->checked_tables = accepts ? 0 : txn->store->checked_tables;
    msy_store_on_disk(txn)->checked_tables = txn->checked_tables;
    return accepted;
}

bool msy_store_key_is_intact(struct msy_store_txn *txn, enum msy_table table,
                             const struct msy_store_row *row)
{
    /* A damaged log record waits for a peer's copy, and must not block its neighbours meanwhile. */
    if (!msy_store_checks_keys(txn, table) || table == MSY_TABLE_LOG) {
        return true;
    }
    if (row->value.len < KEYS_CRC_BYTES) {
        return false;
    }
    const bool is_leaf = table == MSY_TABLE_STATE;
    const size_t len = row->value.len - KEYS_CRC_BYTES;
    const uint8_t *content = row->value.data + (is_leaf ? KEYS_CRC_BYTES : 0);
    const uint32_t stored = msy_get_be32(row->value.data + (is_leaf ? 0 : len));
    const uint32_t of_key = msy_crc32c(0, row->key.data, row->key.len);
    if (len < KEYS_CACHED_BYTES_MIN) {
        return msy_crc32c(of_key, content, len) == stored;
    }
    _Atomic uint64_t *known = &txn->store->intact[of_key % MSY_STORE_INTACT_KEYS];
    const uint64_t fingerprint = (uint64_t)of_key << 32 | stored;
    if (fingerprint == 0 || atomic_load_explicit(known, memory_order_relaxed) != fingerprint) {
        if (msy_crc32c(of_key, content, len) != stored) {
            return false;
        }
        atomic_store_explicit(known, fingerprint, memory_order_relaxed);
    }
    return true;
}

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

int msy_tree_check_search(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, int result)
{
    meshsync_bytes value;
    if ((result != MDB_SUCCESS && result != MDB_NOTFOUND) || txn->store->map == NULL ||
        !msy_store_checks_keys(&txn->head, table)) {
        return result;
    }
    const int checked = msy_tree_seek(txn, table, key, &value);
    return checked == MDB_SUCCESS || checked == MDB_NOTFOUND ? result : MSY_LMDB_BAD_KEY;
}

int msy_lmdb_iter_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op)
{
    if (iter->way.txn != NULL) {
        return msy_tree_get(iter, key, value, op);
    }
    const int result = op == MDB_SET_RANGE
                           ? msy_tree_check_search((struct msy_lmdb_txn *)iter->head.txn,
                                                   iter->way.table, key, MDB_SUCCESS)
                           : MDB_SUCCESS;
    return result == MDB_SUCCESS ? msy_lmdb_cursor_get(iter->cursor, key, value, op) : result;
}

int msy_lmdb_iter_check(struct msy_lmdb_iter *iter, const MDB_val *key, const MDB_val *value)
{
    const struct msy_store_row row = {{key->mv_data, key->mv_size},
                                      {value->mv_data, value->mv_size}};
    return msy_tree_check_key((struct msy_lmdb_txn *)iter->head.txn, &iter->way, &row);
}

int msy_lmdb_iter_back(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value)
{
    const int result = msy_lmdb_iter_check(iter, key, value);
    return result == MDB_SUCCESS ? msy_lmdb_iter_get(iter, key, value, MDB_PREV) : result;
}
