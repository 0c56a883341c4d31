/* SPDX-License-Identifier: Apache-2.0 */
/* Moves the cursors of readers and of the writer, with the checks for damaged keys. */
#include "store/lmdb_store.h"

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
