/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the pages and entries of an LMDB store. */
#include "store/lmdb_small_tables.h"

enum { STATS_ROOT_PAGES = 2 };

static uint64_t stats_pages(const struct msy_page_tree *tree)
{
    return tree->branch_pages + tree->leaf_pages + tree->overflow_pages;
}

/* Reads the page counts of a table, or of the main tree if `table` is MSY_TABLE_COUNT. */
static int stats_look(struct msy_lmdb_txn *txn, unsigned table, struct msy_page_tree *tree)
{
    MDB_stat stat;
    if (msy_lmdb_walks(txn)) {
        const struct msy_page_tree *found = msy_tree_of(txn, table);
        *tree = found != NULL ? *found : (struct msy_page_tree){0};
        return found != NULL ? MDB_SUCCESS : MDB_CORRUPTED;
    }
    MDB_dbi place = table == MSY_TABLE_COUNT ? MSY_LMDB_MAIN : txn->store->tables[table];
    int result = msy_lmdb_stat(txn->txn, place, &stat);
    if (result == MDB_SUCCESS) {
        *tree = (struct msy_page_tree){.branch_pages = stat.ms_branch_pages,
                                       .leaf_pages = stat.ms_leaf_pages,
                                       .overflow_pages = stat.ms_overflow_pages,
                                       .entries = stat.ms_entries};
    }
    return result;
}

/* Adds up the pages of all trees and the two meta pages. All other pages are free, so the free
 * list's entries need not be read. The result is exact even within a write transaction. */
meshsync_status msy_lmdb_used_bytes(struct msy_lmdb_txn *txn, uint64_t *used)
{
    const struct msy_lmdb_store *store = txn->store;
    uint64_t pages = STATS_ROOT_PAGES;
    MDB_stat stat; /* The next call reads no page, because the transaction holds these counts. */
    int result = msy_lmdb_stat(txn->txn, MSY_LMDB_FREE, &stat);
    if (result == MDB_SUCCESS) {
        pages += (uint64_t)stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
    }
    for (unsigned i = 0; i <= MSY_TABLE_COUNT && result == MDB_SUCCESS; i++) {
        struct msy_page_tree tree;
        if (i < MSY_TABLE_COUNT && msy_lmdb_is_row(store, (enum msy_table)i)) {
            continue;
        }
        result = stats_look(txn, i, &tree);
        if (result == MDB_SUCCESS) {
            pages += stats_pages(&tree);
        }
    }
    *used = pages * store->page_bytes;
    return msy_lmdb_status(result);
}

meshsync_status msy_lmdb_snapshot_stats(struct msy_store_txn *base, struct msy_store_stats *stats)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    struct msy_lmdb_store *store = txn->store;
    meshsync_status status = MESHSYNC_OK;
    for (unsigned i = 0; i < MSY_TABLE_COUNT && status == MESHSYNC_OK; i++) {
        struct msy_page_tree tree = {0};
        if (!msy_lmdb_is_row(store, (enum msy_table)i)) {
            status = msy_lmdb_status(stats_look(txn, i, &tree));
            stats->entries[i] = tree.entries;
        }
    }
    if (status == MESHSYNC_OK && !store->apart) {
        struct msy_store_iter *rows = NULL;
        status = msy_store_iter_open(base, MSY_TABLE_META, &rows);
        if (status == MESHSYNC_OK) {
            status = msy_lmdb_status(msy_row_count((struct msy_lmdb_iter *)rows, stats->entries));
            msy_store_iter_close(rows);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_used_bytes(txn, &stats->used_bytes);
    }
    MDB_envinfo info = {0};
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_status(mdb_env_info(store->env, &info));
    }
    stats->map_bytes = info.me_mapsize;
    stats->bytes_max = store->bytes_max;
    stats->readers_count = info.me_numreaders;
    stats->last_txn_id = info.me_last_txnid;
    return status;
}
