/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points for background flushes, which journaled_flush.c runs. */
#include "store/background_flush.h"

#include "store/journaled.h"

enum { FLUSH_MEMORY_BYTES = 128 << 20 }; /* Default limit on both memtables. */

void msy_store_flush_in_background(struct msy_store *base, uint64_t bytes,
                                   msy_store_thread_fn start)
{
    struct journaled_store *store = journaled_store(base);
    const uint64_t share = store->alloc->bytes_max / 4;
    if (bytes == 0) {
        bytes = share == 0 || share > FLUSH_MEMORY_BYTES ? FLUSH_MEMORY_BYTES : share;
    }
    store->flusher.start = start;
    store->memtable_bytes_max = bytes;
    store->dirty_bytes_max =
        bytes / 2 < JOURNALED_DIRTY_BYTES_MAX ? bytes / 2 : JOURNALED_DIRTY_BYTES_MAX;
}

meshsync_status msy_store_flush_idle(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    if (base->ops != &msy_journaled_ops || base->read_only) {
        return MESHSYNC_OK;
    }
    (void)pthread_mutex_lock(&store->turn);
    msy_journaled_match_access(store);
    const bool is_busy = msy_journaled_flush_continue(store);
    (void)pthread_mutex_unlock(&store->turn);
    return is_busy ? MESHSYNC_OK : msy_store_flush(base);
}

void msy_store_share_journal(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    (void)pthread_mutex_lock(&store->turn);
    msy_journaled_share_journal(store);
    (void)pthread_mutex_unlock(&store->turn);
}
