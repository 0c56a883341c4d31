/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the rows of the small tables to keys in LMDB's main tree, and iterates over one such
 * table. */
#include "store/lmdb_small_tables.h"

#include <string.h>

#include "base/buf.h"

MDB_val msy_row_key(uint8_t out[MSY_ROW_KEY_BYTES_MAX], enum msy_table table, meshsync_bytes key)
{
    /* A seek key may be longer than any stored key. Truncating it does not change the result. */
    size_t room = MSY_ROW_KEY_BYTES_MAX - MSY_ROW_HEAD_BYTES;
    size_t len = key.len < room ? key.len : room;
    msy_row_head(out, table, key.data, key.len);
    if (len > 0) {
        memcpy(out + MSY_ROW_HEAD_BYTES, key.data, len);
    }
    return (MDB_val){MSY_ROW_HEAD_BYTES + len, out};
}

static bool row_is_of(const MDB_val *key, enum msy_table table)
{
    return key->mv_size > MSY_ROW_HEAD_BYTES &&
           ((const uint8_t *)key->mv_data)[MSY_ROW_PREFIX_BYTES] == (uint8_t)table;
}

/* `key` is a row of another table. Computes the next position after `key` where a row of `table`
 * could be, as a key prefix. Returns false if there is none. */
static bool row_head_after(const MDB_val *key, enum msy_table table,
                           uint8_t head[MSY_ROW_HEAD_BYTES])
{
    const uint8_t *bytes = key->mv_data;
    bool passed =
        key->mv_size > MSY_ROW_PREFIX_BYTES && bytes[MSY_ROW_PREFIX_BYTES] > (uint8_t)table;
    msy_row_head(head, table, bytes, key->mv_size);
    uint32_t prefix = msy_get_be32(head);
    if (passed && prefix == UINT32_MAX) {
        return false;
    }
    msy_put_be32(head, prefix + (passed ? 1 : 0));
    return true;
}

/* Moves the cursor forward to the next row of the table, past rows of other tables. */
static int row_skip(struct msy_lmdb_iter *iter, enum msy_table table, MDB_val *key, MDB_val *value)
{
    int result = MDB_SUCCESS;
    while (result == MDB_SUCCESS && !row_is_of(key, table)) {
        uint8_t head[MSY_ROW_HEAD_BYTES];
        if (msy_lmdb_iter_check(iter, key, value) != MDB_SUCCESS) {
            return MSY_LMDB_BAD_KEY;
        }
        /* The rows with one prefix are adjacent, and each further prefix would cost a seek. */
        if ((iter->head.keeps_prefix && msy_store_checks_keys(iter->head.txn, MSY_TABLE_COUNT)) ||
            !row_head_after(key, table, head)) {
            return MDB_NOTFOUND;
        }
        *key = (MDB_val){sizeof head, head};
        result = msy_lmdb_iter_get(iter, key, value, MDB_SET_RANGE);
    }
    return result;
}

/* Like row_skip(), but backward. It steps row by row, because backward moves are rare. */
static int row_skip_back(struct msy_lmdb_iter *iter, enum msy_table table, MDB_val *key,
                         MDB_val *value)
{
    int result = MDB_SUCCESS;
    while (result == MDB_SUCCESS && !row_is_of(key, table)) {
        result = msy_lmdb_iter_back(iter, key, value);
    }
    return result;
}

int msy_row_move(struct msy_lmdb_iter *iter, enum msy_table table, enum msy_store_move move,
                 MDB_val *key, MDB_val *value)
{
    uint8_t bytes[MSY_ROW_KEY_BYTES_MAX];
    int result = MDB_SUCCESS;
    bool back = move == MSY_MOVE_LAST || move == MSY_MOVE_BEFORE || move == MSY_MOVE_PREV;
    switch (move) {
    case MSY_MOVE_LAST: result = msy_lmdb_iter_get(iter, key, value, MDB_LAST); break;
    case MSY_MOVE_NEXT: result = msy_lmdb_iter_get(iter, key, value, MDB_NEXT); break;
    case MSY_MOVE_PREV: result = msy_lmdb_iter_get(iter, key, value, MDB_PREV); break;
    case MSY_MOVE_FIRST:
    case MSY_MOVE_AT_LEAST:
    case MSY_MOVE_BEFORE:
        *key = msy_row_key(bytes, table,
                           move == MSY_MOVE_FIRST ? (meshsync_bytes){NULL, 0}
                                                  : (meshsync_bytes){key->mv_data, key->mv_size});
        result = msy_lmdb_iter_get(iter, key, value, MDB_SET_RANGE);
        if (back && (result == MDB_SUCCESS || result == MDB_NOTFOUND)) {
            result = result == MDB_SUCCESS ? msy_lmdb_iter_back(iter, key, value)
                                           : msy_lmdb_iter_get(iter, key, value, MDB_LAST);
        }
        break;
    }
    if (result == MDB_SUCCESS) {
        result = back ? row_skip_back(iter, table, key, value) : row_skip(iter, table, key, value);
    }
    if (result == MDB_SUCCESS) {
        key->mv_data = (uint8_t *)key->mv_data + MSY_ROW_HEAD_BYTES;
        key->mv_size -= MSY_ROW_HEAD_BYTES;
    }
    return result;
}

int msy_row_count(struct msy_lmdb_iter *iter, uint64_t entries[MSY_TABLE_COUNT])
{
    MDB_val key;
    MDB_val value;
    int result = msy_lmdb_iter_get(iter, &key, &value, MDB_FIRST);
    while (result == MDB_SUCCESS) {
        enum msy_table table = msy_row_table((meshsync_bytes){key.mv_data, key.mv_size});
        if (table != MSY_TABLE_COUNT) {
            entries[table] += 1;
        }
        result = msy_lmdb_iter_get(iter, &key, &value, MDB_NEXT);
    }
    return result == MDB_NOTFOUND ? MDB_SUCCESS : result;
}
