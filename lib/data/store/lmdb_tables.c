/* SPDX-License-Identifier: Apache-2.0 */
/* Names and opens the LMDB trees that hold the store's tables. Declared in store/lmdb_store.h. */
#include "store/lmdb_store.h"

/* These names are part of the disk format. Small tables had named trees only up to format 2. */
const char *const msy_lmdb_table_names[MSY_TABLE_COUNT] = {
    [MSY_TABLE_META] = "meta",     [MSY_TABLE_SPACES] = "spaces",     [MSY_TABLE_NAMES] = "names",
    [MSY_TABLE_LOG] = "log",       [MSY_TABLE_BY_ACTOR] = "by_actor", [MSY_TABLE_STATE] = "state",
    [MSY_TABLE_CLOCK] = "clock",   [MSY_TABLE_HEADS] = "heads",       [MSY_TABLE_KILLS] = "kills",
    [MSY_TABLE_DIGEST] = "digest", [MSY_TABLE_PEERS] = "peers",
};

/* Opens all tables. If the META table has its own tree, then so do all the other small tables. */
int msy_lmdb_open_tables(MDB_env *env, unsigned txn_flags, MDB_dbi *tables, bool *apart)
{
    MDB_txn *txn = NULL;
    MDB_dbi rows;
    int result = mdb_txn_begin(env, NULL, txn_flags, &txn);
    if (result != MDB_SUCCESS) {
        return result;
    }
    unsigned flags = (txn_flags & MDB_RDONLY) != 0 ? 0 : MDB_CREATE;
    *apart = false;
    if (flags == 0) {
        result = msy_lmdb_table_open(txn, msy_lmdb_table_names[MSY_TABLE_META], 0, &rows);
        *apart = result == MDB_SUCCESS;
        result = result == MDB_NOTFOUND ? MDB_SUCCESS : result;
    }
    if (result == MDB_SUCCESS) {
        result = msy_lmdb_table_open(txn, NULL, 0, &rows); /* Open the main tree, for its
                                                              cursors. */
    }
    for (unsigned i = 0; i < MSY_TABLE_COUNT && result == MDB_SUCCESS; i++) {
        if (msy_lmdb_table_names[i] != NULL && (*apart || !msy_table_is_small((enum msy_table)i))) {
            result = msy_lmdb_table_open(txn, msy_lmdb_table_names[i], flags, &tables[i]);
        }
    }
    if (result == MDB_SUCCESS) {
        return msy_lmdb_commit(txn); /* Ends the transaction, even on failure. */
    }
    if (result != MSY_LMDB_ASSERTED || (txn_flags & MDB_RDONLY) != 0) {
        mdb_txn_abort(txn);
    }
    return result;
}
