/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a read-only store frees the journal rows that it has replayed. */
#include "store/replayed_rows.h"

#include "store/journaled.h"

/* Fewer replayed rows are not worth a thread that frees them. */
enum { REPLAYED_TRIM_BYTES_MIN = 512 << 10 };

void msy_store_notice_replayed(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    struct journaled_tail *tail = &store->tail;
    if (tail->on_replayed != NULL &&
        msy_memtable_bytes(store->memtable) >= REPLAYED_TRIM_BYTES_MIN) {
        tail->used = true;
        tail->trimming = tail->trimming || tail->on_replayed(tail->user);
    }
}

void msy_store_on_replayed(struct msy_store *base, msy_store_replayed_fn fn, void *user)
{
    struct journaled_store *store = journaled_store(base);
    (void)pthread_mutex_lock(&store->turn);
    store->tail.on_replayed = fn;
    store->tail.user = user;
    msy_store_notice_replayed(base);
    (void)pthread_mutex_unlock(&store->turn);
}

bool msy_store_trim_replayed(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    struct journaled_tail *tail = &store->tail;
    (void)pthread_mutex_lock(&store->turn);
    if (!tail->used) {
        msy_journaled_tail_trim_locked(store);
        tail->trimming = msy_memtable_bytes(store->memtable) >= REPLAYED_TRIM_BYTES_MIN;
    }
    tail->used = false;
    const bool again = tail->trimming;
    (void)pthread_mutex_unlock(&store->turn);
    return again;
}
