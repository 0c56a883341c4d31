/* SPDX-License-Identifier: Apache-2.0 */
/* Read transactions of the journaled store. */
#include "store/journaled.h"

#include "base/error.h"
#include "store/encrypted.h"
#include "store/lmdb_store.h"

static struct journaled_txn *journaled_take_reader(struct journaled_store *store,
                                                   struct msy_memtable **memtable, uint64_t *base)
{
    (void)pthread_mutex_lock(&store->lock);
    struct journaled_txn *txn = store->idle;
    if (txn != NULL) {
        store->idle = txn->next;
    }
    store->readers_count++;
    *memtable = msy_memtable_share(store->memtable);
    *base = store->base;
    (void)pthread_mutex_unlock(&store->lock);
    return txn;
}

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

/* Begins a snapshot. The snapshot omits the memtable if the memtable is empty, or if its rows have
 * meanwhile been flushed to the B-tree. */
meshsync_status msy_journaled_begin_read(struct journaled_store *store, struct msy_store_txn **out)
{
    struct msy_memtable *memtable = NULL;
    struct msy_store_txn *tree = NULL;
    uint64_t base = 0;
    struct journaled_txn *txn = journaled_take_reader(store, &memtable, &base);
    meshsync_status status = msy_store_begin(store->rows, MSY_TXN_READ, &tree);
    uint64_t snapshot = msy_memtable_committed(memtable);
    bool needs =
        status == MESHSYNC_OK && snapshot > 0 && msy_lmdb_txn_id(msy_encrypted_below(tree)) == base;
    if (needs && txn == NULL) {
        txn = (struct journaled_txn *)msy_new(store->alloc, sizeof *txn);
        status = txn == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    }
    if (needs && status == MESHSYNC_OK) {
        txn->store = store;
        txn->tree = tree;
        txn->head.pins = tree->pins;
        txn->memtable = memtable;
        txn->snapshot = snapshot;
        *out = &txn->head;
        return MESHSYNC_OK;
    }
    msy_memtable_release(memtable);
    journaled_release_reader(store, txn);
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        return status;
    }
    *out = tree;
    return MESHSYNC_OK;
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
