/* SPDX-License-Identifier: Apache-2.0 */
/* Commits that return before their sync, which journaled_syncer.c runs. */
#include "store/deferred_commit.h"

#include "store/journaled.h"

meshsync_status msy_store_commit_deferred(struct msy_store_txn *txn, uint64_t *ticket)
{
    *ticket = 0;
    if (txn->ops == &msy_journaled_ops) {
        journaled_txn(txn)->ticket = ticket;
    }
    return msy_store_commit(txn);
}

meshsync_status msy_store_await(struct msy_store *store, uint64_t ticket)
{
    struct journaled_store *journaled = journaled_store(store);
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&journaled->turn);
    if (ticket > journaled->deferred.durable_count) {
        status = msy_journaled_settle(journaled);
        journaled->deferred.failed = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        msy_journaled_flush_for_readers(journaled);
    } else {
        msy_shortcuts_roll_back(store);
    }
    (void)pthread_mutex_unlock(&journaled->turn);
    return status;
}
