/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on the journaled store as a whole (design: store/journaled.h). */
#include "store/journaled.h"

#include <unistd.h>

#include "base/error.h"
#include "store/lmdb_store.h"

static struct msy_store_txn *journaled_on_disk(struct msy_store_txn *base)
{
    return msy_store_on_disk(journaled_txn(base)->tree);
}

static meshsync_status journaled_copy(struct msy_store *base, int fd, meshsync_error *error)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        /* The B-tree may lack commits, and a read-only store cannot flush them. */
        return msy_fail(error, MESHSYNC_E_READ_ONLY, "%s", meshsync_strerror(MESHSYNC_E_READ_ONLY));
    }
    (void)pthread_mutex_lock(&store->turn); /* Only the B-tree is copied, so flush first. */
    meshsync_status status = msy_journaled_flush(store);
    if (status == MESHSYNC_OK) {
        return msy_lmdb_copy(store->tree, fd, &store->turn, error);
    }
    (void)pthread_mutex_unlock(&store->turn);
    return msy_fail(error, status, "%s", meshsync_strerror(status));
}

static meshsync_status journaled_sweep_readers(struct msy_store *base, uint32_t *freed)
{
    return msy_store_sweep_readers(journaled_store(base)->tree, freed);
}

/* Truncates the journal file while the store is idle. */
static void rest_journal(struct journaled_store *store)
{
    uint64_t commit = 0;
    if (store->journal.filled[0] > MSY_JOURNAL_BYTES_KEPT && !store->distrusted &&
        msy_journaled_last_commit(store, &commit) == MESHSYNC_OK) {
        const uint64_t base = msy_lmdb_commit_id(store->tree, commit);
        if (base != 0 && base != store->journal.base) { /* Otherwise the series continues. */
            msy_journal_shrink(&store->journal, MSY_JOURNAL_BYTES_KEPT);
        }
    }
}

/* After a complete flush, returns the disk space that was reserved for it and not used. */
static void rest_reserve(struct journaled_store *store, bool closes)
{
    struct msy_lmdb_store *tree = (struct msy_lmdb_store *)store->tree;
    if (tree->reserved_end != (closes ? 0 : store->trimmed_end) && !store->flusher.running &&
        !store->distrusted) {
        msy_lmdb_disk_trim(tree, closes);
        store->trimmed_end = tree->reserved_end;
        store->reserved_bytes = 0;
    }
}

static meshsync_status journaled_rest(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        msy_journaled_tail_trim(store);
        return MESHSYNC_OK;
    }
    (void)pthread_mutex_lock(&store->turn);
    meshsync_status status = msy_journaled_flush(store);
    msy_memtable_release(store->spare); /* Free memory that is needed only for writing. */
    store->spare = NULL;
    msy_memtable_trim(store->memtable);
    msy_journaled_stop_syncer(store);
    msy_journal_trim(&store->journal);
    if (status == MESHSYNC_OK && !msy_journaled_check_lost(store, true)) {
        rest_journal(store);
        rest_reserve(store, false);
    }
    (void)pthread_mutex_unlock(&store->turn);
    return status;
}

void msy_journaled_free(struct journaled_store *store)
{
    msy_journaled_flush_wait(store);
    while (store->idle != NULL) {
        struct journaled_txn *txn = store->idle;
        store->idle = txn->next;
        msy_journaled_free_iters(txn);
        msy_free(store->alloc, txn, sizeof *txn);
    }
    msy_journaled_free_iters(&store->writer);
    msy_memtable_release(store->memtable);
    msy_memtable_release(store->frozen);
    msy_memtable_release(store->spare);
    msy_journaled_show_nothing(store);
    if (store->access.count_fd >= 0) {
        (void)close(store->access.count_fd); /* Nothing was written. */
    }
    msy_journal_fini(&store->journal);
    msy_store_close(store->rows != store->tree ? store->rows : NULL);
    msy_store_close(store->tree);
    (void)pthread_cond_destroy(&store->flusher.progress);
    (void)pthread_mutex_destroy(&store->lock);
    (void)pthread_mutex_destroy(&store->turn);
    msy_free(store->alloc, store, sizeof *store);
}

static void journaled_close(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    MSY_ASSERT(store->readers_count == 0 && !store->writing);
    if (store->readers_count != 0 || store->writing) {
        return; /* The store is still in use, so leak it. */
    }
    msy_journaled_stop_syncer(store);
    /* If the flush fails, the next open replays the journal. */
    if (!base->read_only && msy_journaled_check_lost(store, true)) {
        msy_journaled_retire(store, true);
    } else if (!base->read_only && msy_journaled_flush(store) == MESHSYNC_OK) {
        msy_journaled_show_nothing(store);
        msy_journaled_end_journal(store);
        rest_reserve(store, true);
    }
    msy_journaled_free(store);
}

static meshsync_status journaled_begin(struct msy_store *base, enum msy_txn_mode mode,
                                       struct msy_store_txn **txn)
{
    return mode == MSY_TXN_WRITE ? msy_journaled_begin_write(journaled_store(base), txn)
                                 : msy_journaled_begin_read(journaled_store(base), txn);
}

const struct msy_store_ops msy_journaled_ops = {
    .close = journaled_close,
    .begin = journaled_begin,
    .commit = msy_journaled_commit,
    .abort = msy_journaled_abort,
    .get = msy_journaled_get,
    .reserve = msy_journaled_reserve,
    .del = msy_journaled_del,
    .iter_open = msy_journaled_iter_open,
    .iter_close = msy_journaled_iter_close,
    .move = msy_journaled_move,
    .get_stats = msy_journaled_get_stats,
    .get_range = msy_journaled_get_range,
    .copy = journaled_copy,
    .sweep_readers = journaled_sweep_readers,
    .flush = journaled_rest,
    .on_disk = journaled_on_disk,
    .look = msy_journaled_look,
    .checksum_ok = msy_journaled_checksum_ok,
    .share = msy_journaled_share,
    .is_newest = msy_journaled_is_newest,
};
