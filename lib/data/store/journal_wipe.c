/* SPDX-License-Identifier: Apache-2.0 */
/* Truncates the journal, whose obsolete records otherwise stay until they are overwritten. */
#include "store/journal_wipe.h"

#include "store/journaled.h"
#include "store/lmdb_store.h"

static meshsync_status wipe_flushed(struct journaled_store *store)
{
    uint64_t commit = 0;
    const meshsync_status status = store->distrusted || msy_journaled_check_lost(store, true)
                                       ? MESHSYNC_E_IO
                                       : msy_journaled_last_commit(store, &commit);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t base = msy_lmdb_commit_id(store->tree, commit);
    if (base == 0 || store->journal.extended) {
        return MESHSYNC_E_IO;
    }
    /* A series that continues has changed no row, and its records must stay. */
    const uint64_t kept = base == store->journal.base ? store->journal.next : 0;
    msy_journal_shrink(&store->journal, kept);
    return store->journal.filled[0] <= kept ? MESHSYNC_OK : MESHSYNC_E_IO;
}

meshsync_status msy_store_wipe_journal(struct msy_store *base)
{
    if (base->ops != &msy_journaled_ops || base->read_only) {
        return MESHSYNC_OK;
    }
    struct journaled_store *store = journaled_store(base);
    (void)pthread_mutex_lock(&store->turn);
    meshsync_status status = msy_journaled_flush(store);
    status = status == MESHSYNC_OK && store->journal.fd >= 0 ? wipe_flushed(store) : status;
    (void)pthread_mutex_unlock(&store->turn);
    return status;
}
