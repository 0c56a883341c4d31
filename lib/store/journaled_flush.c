/* SPDX-License-Identifier: Apache-2.0 */
/* Moves commits of the journaled store from memory to the B-tree. */
#include "store/journaled.h"

#include "store/memtable_flush.h"

/* Begins a B-tree write transaction and writes all memtable rows into it, committed or not. */
meshsync_status msy_journaled_flush_begin(struct journaled_store *store, struct msy_store_txn **out)
{
    struct msy_store_txn *tree = NULL;
    /* Allocate the new memtable first, so that replacing the old one cannot fail. */
    if (store->spare == NULL) {
        store->spare = msy_memtable_new(store->alloc);
    }
    if (store->spare == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_store_begin(store->rows, MSY_TXN_WRITE, &tree);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_write_back(store, tree);
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        return status;
    }
    *out = tree;
    return MESHSYNC_OK;
}

/* Replaces the memtable after a flush. `bytes` is the amount that the flush's commit wrote to the
 * B-tree without using the memtable. Returns E_IO if the disk failed after that commit. */
meshsync_status msy_journaled_flush_end(struct journaled_store *store, uint64_t bytes)
{
    bytes += msy_memtable_bytes(store->memtable);
    (void)pthread_mutex_lock(&store->lock);
    struct msy_memtable *old = store->memtable;
    store->memtable = store->spare;
    (void)pthread_mutex_unlock(&store->lock);
    __atomic_store_n(&store->skips_count, 0, __ATOMIC_RELAXED);
    store->reserved_bytes = 0;
    store->spare = old;
    if (!msy_memtable_reset(old, store->memtable)) {
        msy_memtable_release(old); /* The last reader frees it. */
        store->spare = NULL;
    }
    return bytes >= JOURNALED_LARGE_BYTES ? msy_write_back_settle(store->tree) : MESHSYNC_OK;
}

meshsync_status msy_journaled_flush(struct journaled_store *store)
{
    struct msy_store_txn *tree = NULL;
    if (msy_memtable_committed(store->memtable) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_journaled_flush_begin(store, &tree);
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(tree);
    }
    if (status == MESHSYNC_OK) {
        status = msy_journaled_flush_end(store, 0);
    }
    /* After E_IO the B-tree commit may still have reached the disk. The next open would then ignore
     * the journal, so stop writing to the journal. */
    store->distrusted = store->distrusted || status == MESHSYNC_E_IO;
    return status;
}
