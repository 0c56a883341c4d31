/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the hint about a batch of lookups to the memtables and the B-tree of a transaction. */
#include "store/prefetch.h"

#include "store/journaled.h"
#include "store/lmdb_store.h"

void msy_store_prefetch_keys(struct msy_store_txn *txn, const meshsync_bytes *keys, size_t count)
{
    if (txn->failed != MESHSYNC_OK) {
        return;
    }
    for (; txn->ops == &msy_journaled_ops; txn = journaled_txn(txn)->tree) {
        if (journaled_txn(txn)->memtable != NULL) {
            msy_memtable_prefetch(journaled_txn(txn)->memtable, keys, count);
        }
    }
    if (txn->ops == &msy_lmdb_ops && count >= 2) {
        msy_lmdb_prefetch(txn, keys, count);
    }
}
