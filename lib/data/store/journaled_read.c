/* SPDX-License-Identifier: Apache-2.0 */
/* Read transactions of the journaled store. */
#include "store/journaled.h"

#include "base/error.h"
#include "store/encrypted.h"
#include "store/lmdb_store.h"

/* Ends a reader and keeps its object for reuse. txn may be NULL. */
static void journaled_release_reader(struct journaled_store *store, struct journaled_txn *txn)
{
    (void)pthread_mutex_lock(&store->lock);
    store->readers_count--;
    if (txn != NULL) {
        txn->next = store->idle;
        store->idle = txn;
    }
    (void)pthread_mutex_unlock(&store->lock);
}

meshsync_status msy_journaled_overlay(struct journaled_store *store, struct msy_memtable *memtable,
                                      struct msy_store_txn **tree)
{
    const uint64_t snapshot = *tree != NULL ? msy_memtable_committed(memtable) : 0;
    if (snapshot == 0) {
        msy_memtable_release(memtable);
        return MESHSYNC_OK;
    }
    (void)pthread_mutex_lock(&store->lock);
    struct journaled_txn *txn = store->idle;
    store->idle = txn != NULL ? txn->next : NULL;
    store->readers_count++;
    (void)pthread_mutex_unlock(&store->lock);
    txn = txn != NULL ? txn : msy_new(store->alloc, sizeof *txn);
    if (txn == NULL) {
        journaled_release_reader(store, NULL);
        msy_memtable_release(memtable);
        msy_store_abort(*tree);
        *tree = NULL;
        return MESHSYNC_E_NO_MEMORY;
    }
    txn->head = **tree;
    txn->head.ops = &msy_journaled_ops;
    txn->store = store;
    txn->tree = *tree;
    txn->memtable = memtable;
    txn->snapshot = snapshot;
    *tree = &txn->head;
    return MESHSYNC_OK;
}

/* True if a B-tree snapshot is at least as new as the memtables. */
static bool journaled_supersedes(const struct journaled_store *store, struct msy_store_txn *tree)
{
    return msy_lmdb_txn_id(msy_encrypted_below(tree)) >= store->complete_at;
}

meshsync_status msy_journaled_begin_read(struct journaled_store *store, struct msy_store_txn **out)
{
    if (store->head.read_only) {
        return msy_journaled_tail_begin(store, out, NULL);
    }
    for (;;) { /* Repeats only if the writer has replaced the memtable in this short time. */
        (void)pthread_mutex_lock(&store->lock);
        const uint64_t generation = store->generation;
        struct msy_memtable *active = msy_memtable_share(store->memtable);
        struct msy_memtable *frozen =
            store->frozen != NULL ? msy_memtable_share(store->frozen) : NULL;
        (void)pthread_mutex_unlock(&store->lock);
        meshsync_status status = msy_store_begin(store->rows, MSY_TXN_READ, out);
        const bool is_done = status != MESHSYNC_OK || journaled_supersedes(store, *out);
        if (!is_done && generation == store->generation) {
            status = frozen != NULL ? msy_journaled_overlay(store, frozen, out) : MESHSYNC_OK;
            const meshsync_status above = msy_journaled_overlay(store, active, out);
            return status != MESHSYNC_OK ? status : above;
        }
        msy_memtable_release(active);
        msy_memtable_release(frozen);
        if (status != MESHSYNC_OK || (is_done && generation == store->generation)) {
            return status;
        }
        msy_store_abort(*out);
    }
}

void msy_journaled_end_read(struct journaled_txn *txn)
{
    /* If a cursor is still open, leak the transaction, because the cursor refers to it. */
    MSY_ASSERT(txn->iters_open == 0);
    if (txn->iters_open == 0) {
        msy_store_abort(txn->tree);
        msy_memtable_release(txn->memtable);
        journaled_release_reader(txn->store, txn);
    }
}

meshsync_status msy_journaled_get(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key, meshsync_bytes *value)
{
    struct journaled_txn *txn = journaled_txn(base);
    struct msy_memtable_row row;
    if (txn->memtable != NULL && msy_memtable_get(txn->memtable, txn->snapshot, table, key, &row)) {
        *value = row.value;
        return row.del ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
    }
    return txn->tree->ops->get(txn->tree, table, key, value);
}
