/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshot operations of the journaled store. They check whether a snapshot is the newest, look up
 * neighbouring rows, verify checksums, and share a snapshot between threads. */
#include "store/journaled.h"
#include "store/lmdb_store.h"

bool msy_journaled_is_newest(struct msy_store_txn *base)
{
    struct journaled_store *store = (struct journaled_store *)base->store;
    bool in_tree = base->ops == store->tree->ops;
    const struct journaled_txn *txn = in_tree ? NULL : (const struct journaled_txn *)base;
    (void)pthread_mutex_lock(&store->lock);
    const struct msy_memtable *memtable = store->memtable;
    bool same =
        in_tree ? msy_memtable_committed(memtable) == 0
                : memtable == txn->memtable && msy_memtable_committed(memtable) == txn->snapshot;
    (void)pthread_mutex_unlock(&store->lock);
    /* Check the B-tree after the memtable. If a flush has emptied the memtable, the flush's B-tree
     * commit is then sure to be seen. */
    return same && msy_lmdb_is_newest(in_tree ? base : txn->tree);
}

meshsync_status msy_journaled_look(struct msy_store_txn *base, enum msy_table table,
                                   meshsync_bytes key, meshsync_bytes *value,
                                   struct msy_store_neighbours *beside)
{
    const struct journaled_txn *txn = (const struct journaled_txn *)base;
    struct msy_memtable_row row;
    bool newer = txn->memtable != NULL && msy_memtable_find(txn->memtable, txn->snapshot, table,
                                                            MSY_MOVE_AT_LEAST, key, &row);
    if (newer && !row.del && msy_bytes_equal(row.key, key)) {
        *value = row.value;
        return MESHSYNC_OK;
    }
    meshsync_status status = newer && msy_bytes_equal(row.key, key)
                                 ? MESHSYNC_E_NOT_FOUND
                                 : msy_store_look(txn->tree, table, key, value, beside);
    if (newer) {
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
    made->memtable = msy_memtable_share(txn->memtable);
    made->snapshot = txn->snapshot;
    (void)pthread_mutex_lock(&store->lock);
    store->readers_count++;
    (void)pthread_mutex_unlock(&store->lock);
    *out = &made->head;
    return MESHSYNC_OK;
}
