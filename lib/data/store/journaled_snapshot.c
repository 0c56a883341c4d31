/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshot operations of the journaled store. They check whether a snapshot is the newest, look up
 * neighbouring rows, verify checksums, count rows, and share a snapshot between threads. */
#include "store/encrypted.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

bool msy_journaled_is_newest(struct msy_store_txn *base)
{
    struct journaled_store *store = (struct journaled_store *)base->store;
    if (store->head.read_only && !msy_journaled_tail_is_current(store)) {
        return false;
    }
    bool in_tree = base->ops == store->rows->ops;
    const struct journaled_txn *txn = in_tree ? NULL : (const struct journaled_txn *)base;
    (void)pthread_mutex_lock(&store->lock);
    const struct msy_memtable *memtable = store->memtable;
    if (store->frozen != NULL && msy_memtable_committed(memtable) == 0) {
        memtable = store->frozen;
    }
    bool same =
        in_tree ? msy_memtable_committed(memtable) == 0
                : memtable == txn->memtable && msy_memtable_committed(memtable) == txn->snapshot;
    (void)pthread_mutex_unlock(&store->lock);
    /* Check the B-tree after the memtable. If a flush has emptied the memtable, the flush's B-tree
     * commit is then sure to be seen. */
    return same && msy_lmdb_is_newest(msy_encrypted_below(msy_store_on_disk(base)));
}

meshsync_status msy_journaled_look(struct msy_store_txn *base, enum msy_table table,
                                   meshsync_bytes key, meshsync_bytes *value,
                                   struct msy_store_neighbours *beside)
{
    const struct journaled_txn *txn = (const struct journaled_txn *)base;
    struct msy_memtable_row row;
    const bool in_memory =
        txn->memtable != NULL && msy_memtable_get(txn->memtable, txn->snapshot, table, key, &row);
    if (in_memory && !row.del) {
        *value = row.value;
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        in_memory ? MESHSYNC_E_NOT_FOUND : msy_store_look(txn->tree, table, key, value, beside);
    if (status == MESHSYNC_E_NOT_FOUND && txn->memtable != NULL &&
        (in_memory ||
         msy_memtable_find(txn->memtable, txn->snapshot, table, MSY_MOVE_AT_LEAST, key, &row)) &&
        (beside->newer.key.data == NULL || msy_bytes_compare(row.key, beside->newer.key) <= 0)) {
        beside->newer = (struct msy_store_row){row.key, row.value};
    }
    return status;
}

bool msy_journaled_checksum_ok(struct msy_store_txn *base, const struct msy_store_part *part)
{
    return msy_store_checksum_ok(((const struct journaled_txn *)base)->tree, part);
}

meshsync_status msy_journaled_share(struct msy_store_txn *base, struct msy_store_txn **out)
{
    const struct journaled_txn *txn = (const struct journaled_txn *)base;
    struct journaled_store *store = txn->store;
    struct journaled_txn *made = (struct journaled_txn *)msy_new(store->alloc, sizeof *made);
    meshsync_status status =
        made == NULL ? MESHSYNC_E_NO_MEMORY : msy_store_share(txn->tree, &made->tree);
    if (status != MESHSYNC_OK) {
        msy_free(store->alloc, made, sizeof *made);
        return status;
    }
    made->store = store;
    made->head.pins = made->tree->pins;
    made->memtable = msy_memtable_share(txn->memtable);
    made->snapshot = txn->snapshot;
    (void)pthread_mutex_lock(&store->lock);
    store->readers_count++;
    (void)pthread_mutex_unlock(&store->lock);
    *out = &made->head;
    return MESHSYNC_OK;
}

static meshsync_status journaled_tree_range(struct msy_store_txn *tree, enum msy_table table,
                                            meshsync_bytes key, struct msy_store_range *range,
                                            meshsync_bytes *bytes)
{
    if (tree->ops->get_range != NULL) {
        return tree->ops->get_range(tree, table, key, range, bytes);
    }
    const meshsync_status status = tree->ops->get(tree, table, key, bytes);
    if (status == MESHSYNC_OK) {
        *bytes = msy_store_cut(*bytes, range);
    }
    return status;
}

meshsync_status msy_journaled_get_range(struct msy_store_txn *base, enum msy_table table,
                                        meshsync_bytes key, struct msy_store_range *range,
                                        meshsync_bytes *bytes)
{
    const struct journaled_txn *txn = (const struct journaled_txn *)base;
    struct msy_memtable_row row;
    if (txn->memtable != NULL && msy_memtable_get(txn->memtable, txn->snapshot, table, key, &row)) {
        *bytes = msy_store_cut(row.value, range);
        return row.del ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
    }
    return journaled_tree_range(txn->tree, table, key, range, bytes);
}

/* Adjusts the B-tree's entry count for the rows that the memtable adds and deletes. */
static meshsync_status journaled_count(struct journaled_txn *txn, enum msy_table table,
                                       uint64_t *entries)
{
    struct msy_memtable_row row;
    bool found = msy_memtable_find(txn->memtable, txn->snapshot, table, MSY_MOVE_FIRST,
                                   (meshsync_bytes){NULL, 0}, &row);
    while (found) {
        meshsync_bytes value;
        struct msy_store_range nothing = {0};
        msy_store_release(txn->tree, 0);
        meshsync_status status = journaled_tree_range(txn->tree, table, row.key, &nothing, &value);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        *entries += status == MESHSYNC_E_NOT_FOUND && !row.del ? 1 : 0;
        *entries -= status == MESHSYNC_OK && row.del ? 1 : 0;
        found = msy_memtable_next(txn->memtable, txn->snapshot, &row);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_journaled_get_stats(struct msy_store *base, struct msy_store_stats *stats)
{
    struct msy_store_txn *snapshot = NULL;
    meshsync_status status = msy_store_begin(base, MSY_TXN_READ, &snapshot);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_store_txn *tree = msy_store_on_disk(snapshot);
    status = msy_encrypted_stats(tree, stats);
    for (struct msy_store_txn *at = snapshot; at != tree; at = journaled_txn(at)->tree) {
        for (int i = 0; i < MSY_TABLE_COUNT && !stats->usage_only && status == MESHSYNC_OK; i++) {
            status = journaled_count(journaled_txn(at), (enum msy_table)i, &stats->entries[i]);
        }
        stats->used_bytes += msy_memtable_bytes(journaled_txn(at)->memtable);
    }
    msy_store_abort(snapshot);
    stats->last_txn_id +=
        __atomic_load_n(&((struct journaled_store *)base)->commits_count, __ATOMIC_RELAXED);
    return status;
}
