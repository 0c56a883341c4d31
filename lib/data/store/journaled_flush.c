/* SPDX-License-Identifier: Apache-2.0 */
/* Moves commits of the journaled store from memory to the B-tree. */
#include "store/journaled.h"

#include "store/encrypted.h"
#include "store/lmdb_store.h"
#include "store/memtable_flush.h"

enum {
    /* A memtable is frozen at 3/16 of the limit, or when the largest transaction just fits in a
     * journal that is not extended. Later ones of the series get 3/8 of it, so that each page
     * is written less often. */
    FLUSH_FREEZE_BYTES_MAX = MSY_JOURNAL_BYTES_MAX - JOURNALED_LARGE_BYTES,
    FLUSH_PACED_BYTES_MAX = MSY_JOURNAL_HALF_BYTES - JOURNALED_LARGE_BYTES,
    /* Transactions in the background are this much smaller than those of a complete flush, because
     * a sync of the journal may have to wait for one. */
    FLUSH_SLICE_SHARE = 16,
    /* Large commits are slow anyway, so a transaction may be as large as this many of them. */
    FLUSH_SLICE_RECORDS = 6,
    /* A writer that journals no more than this during a flush has time for a complete one. */
    FLUSH_SLOW_BYTES = 32 << 10,
    /* The memtable is flushed after cursors have skipped this many of its deleted rows. */
    FLUSH_SKIPS_MAX = 1 << 16
};

static uint64_t flush_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- Steps of both kinds of flush ---- */

/* Returns false if a reader would ignore a checkpoint. One of an earlier release may still be there
 * during the recovery that precedes the store's upgrade. */
static bool flush_allow_checkpoints(struct journaled_store *store)
{
    if (msy_journaled_check_lost(store, true) || msy_lmdb_has_readers(store->tree) ||
        msy_lmdb_has_oldest_readers(store->tree)) {
        return false;
    }
    store->checkpointed = true;
    return msy_journal_extend(&store->journal);
}

static meshsync_status flush_begin_slice(struct journaled_store *store, struct msy_write_back *pass,
                                         struct msy_store_txn **tree)
{
    const meshsync_status status = msy_store_begin(store->rows, MSY_TXN_WRITE, tree);
    if (status == MESHSYNC_OK) {
        /* Ignore the size limit, because there was space when these commits were accepted. */
        ((struct msy_lmdb_txn *)msy_encrypted_below(*tree))->room_bytes = UINT64_MAX;
    }
    pass->dirty_bytes = 0;
    pass->deleted = 0;
    return status;
}

static meshsync_status flush_commit_slice(struct msy_store_txn **tree,
                                          const struct msy_journal_checkpoint *checkpoint)
{
    msy_store_fail(*tree, msy_journaled_put_checkpoint(*tree, checkpoint));
    const meshsync_status status = msy_store_commit(*tree);
    *tree = NULL;
    return status;
}

/* Call it before a slice is committed. Only the first call of a flush writes the parity. */
static void flush_protect(struct journaled_store *store)
{
    msy_journal_protect(&store->journal, store->alloc, &store->flusher.unprotected);
    store->flusher.unprotected.next = 0;
}

/* Allocates the next memtable in advance, so that flush_replace() cannot fail. */
static bool flush_has_spare(struct journaled_store *store)
{
    if (store->spare == NULL) {
        store->spare = msy_memtable_new(store->alloc);
    }
    return store->spare != NULL;
}

static void flush_replace(struct journaled_store *store, struct msy_memtable *frozen)
{
    (void)pthread_mutex_lock(&store->lock);
    store->frozen = frozen;
    store->memtable = store->spare;
    store->generation++; /* Readers check these two in the opposite order. */
    store->complete_at = UINT64_MAX;
    (void)pthread_mutex_unlock(&store->lock);
    store->spare = NULL;
}

static void flush_recycle(struct journaled_store *store, struct msy_memtable *flushed)
{
    __atomic_store_n(&store->skips_count, 0, __ATOMIC_RELAXED);
    store->reserved_bytes = 0;
    if (store->spare == NULL && msy_memtable_reset(flushed, store->memtable)) {
        store->spare = flushed;
    } else {
        msy_memtable_release(flushed); /* The last reader frees it. */
    }
}

/* ---- The background flush ---- */

static void flush_report(struct journaled_store *store, uint64_t work_done, meshsync_status status)
{
    struct journaled_flusher *flusher = &store->flusher;
    (void)pthread_mutex_lock(&store->lock);
    flusher->work_done = work_done;
    flusher->status = status;
    if (work_done >= flusher->work_awaited) {
        (void)pthread_cond_signal(&flusher->progress);
    }
    (void)pthread_mutex_unlock(&store->lock);
}

static void *flush_run(void *user)
{
    struct journaled_store *store = user;
    struct msy_write_back pass = {.memtable = store->frozen,
                                  .dirty_bytes_max = store->flusher.slice_bytes};
    struct msy_store_txn *tree = NULL;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && pass.table < MSY_TABLE_COUNT) {
        status = tree == NULL ? flush_begin_slice(store, &pass, &tree) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? msy_write_back(&pass, tree) : status;
        flush_report(store, pass.work, status);
        if (status == MESHSYNC_OK && pass.has_row && pass.dirty_bytes >= pass.dirty_bytes_max) {
            flush_protect(store);
            status = flush_commit_slice(&tree, &store->flusher.during);
        }
    }
    status = status == MESHSYNC_OK ? flush_commit_slice(&tree, &store->flusher.after) : status;
    msy_store_abort(tree);
    flush_report(store, UINT64_MAX, status);
    return NULL;
}

/* Starts a background flush. If this returns false, a complete flush must follow. */
static bool flush_freeze(struct journaled_store *store)
{
    struct journaled_flusher *flusher = &store->flusher;
    struct msy_journal *journal = &store->journal;
    (void)msy_journaled_settle(store); /* msy_store_await() reports a failure. */
    if (msy_memtable_committed(store->memtable) == 0 || !flush_has_spare(store) ||
        !flush_allow_checkpoints(store)) {
        return false;
    }
    const uint64_t bytes = journal->next - journal->half;
    const uint64_t fitting =
        FLUSH_SLICE_RECORDS * bytes / (journal->count - journal->kept.count + 1);
    const uint64_t least = store->dirty_bytes_max / FLUSH_SLICE_SHARE;
    flusher->slice_bytes = fitting < least ? least : flush_min(fitting, store->dirty_bytes_max / 4);
    flusher->work = msy_write_back_work(journal->rows_count, bytes);
    flusher->work_done = 0;
    flusher->unprotected = msy_journal_end(journal);
    flusher->during = (struct msy_journal_checkpoint){journal->kept, journal->count};
    flusher->after = (struct msy_journal_checkpoint){msy_journal_switch(journal), journal->count};
    flush_replace(store, store->memtable);
    flusher->running = flusher->start(&flusher->thread, "meshsync-flush", false, flush_run, store,
                                      NULL) == MESHSYNC_OK;
    return flusher->running;
}

void msy_journaled_flush_wait(struct journaled_store *store)
{
    struct journaled_flusher *flusher = &store->flusher;
    struct msy_memtable *frozen = store->frozen;
    if (!flusher->running) {
        return;
    }
    (void)pthread_join(flusher->thread, NULL);
    flusher->running = false;
    journaled_note(store, flusher->status);
    if (flusher->status == MESHSYNC_OK) {
        store->journal.kept = flusher->after.from;
        (void)pthread_mutex_lock(&store->lock);
        store->frozen = NULL;
        (void)pthread_mutex_unlock(&store->lock);
        flush_recycle(store, frozen);
    }
}

/* Lets the active memtable grow in step with the flush. A writer that is faster than the disk thus
 * waits a little before each commit, and not once for long. Returns true if the flush has ended. */
static bool flush_pace(struct journaled_store *store, uint64_t bytes)
{
    struct journaled_flusher *flusher = &store->flusher;
    const uint64_t most = flush_min(store->room_bytes / 16 * 7, FLUSH_PACED_BYTES_MAX);
    const uint64_t lead = most / 8;
    (void)pthread_mutex_lock(&store->lock);
    flusher->work_awaited = bytes > most    ? UINT64_MAX
                            : bytes <= lead ? 0
                                            : flusher->work * (bytes - lead) / (most - lead);
    while (flusher->work_done < flusher->work_awaited) {
        (void)pthread_cond_wait(&flusher->progress, &store->lock);
    }
    const bool has_ended = flusher->work_done == UINT64_MAX;
    (void)pthread_mutex_unlock(&store->lock);
    return has_ended;
}

/* ---- The complete flush ---- */

/* Writes a memtable, which may be NULL. Replaces *tree whenever it has too many dirty pages. */
static meshsync_status flush_memtable(struct journaled_store *store,
                                      const struct msy_memtable *memtable,
                                      struct msy_write_back *pass, struct msy_store_txn **tree)
{
    const struct msy_journal_checkpoint checkpoint = {store->journal.kept, store->journal.count};
    meshsync_status status = MESHSYNC_OK;
    pass->memtable = memtable;
    pass->table = 0;
    while (memtable != NULL && status == MESHSYNC_OK && pass->table < MSY_TABLE_COUNT) {
        if (!pass->has_row || pass->dirty_bytes < pass->dirty_bytes_max) {
            status = msy_write_back(pass, *tree);
        } else if (flush_allow_checkpoints(store)) {
            flush_protect(store);
            status = flush_commit_slice(tree, &checkpoint);
            status = status == MESHSYNC_OK ? flush_begin_slice(store, pass, tree) : status;
        } else {
            pass->dirty_bytes_max = UINT64_MAX;
        }
    }
    return status;
}

meshsync_status msy_journaled_flush_begin(struct journaled_store *store, struct msy_store_txn **out)
{
    struct msy_write_back pass = {.dirty_bytes_max = store->dirty_bytes_max,
                                  .limits_resident =
                                      __atomic_load_n(&store->early_flushes, __ATOMIC_RELAXED) > 0};
    struct msy_store_txn *tree = NULL;
    msy_journaled_flush_wait(store);
    /* Until its first record, a process has the position that the recovery has left there. */
    if (store->journal.base != 0) {
        store->flusher.unprotected = msy_journal_end(&store->journal);
    }
    meshsync_status status =
        flush_has_spare(store) ? flush_begin_slice(store, &pass, &tree) : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? flush_memtable(store, store->frozen, &pass, &tree) : status;
    status = status == MESHSYNC_OK ? flush_memtable(store, store->memtable, &pass, &tree) : status;
    status = status == MESHSYNC_OK ? msy_write_back_uncommitted(store->memtable, tree) : status;
    if (status == MESHSYNC_OK && (store->checkpointed || store->distrusted)) {
        /* The put ensures that the B-tree commits and the series ends, even if no row changes. */
        msy_store_fail(tree, msy_journaled_put_checkpoint(tree, &store->flusher.after));
        status = msy_store_del(tree, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL));
    }
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        journaled_note(store, status);
        return status;
    }
    ((struct msy_lmdb_txn *)msy_encrypted_below(tree))->room_bytes = 0;
    *out = tree;
    return MESHSYNC_OK;
}

meshsync_status msy_journaled_flush_commit(struct journaled_store *store,
                                           struct msy_store_txn *tree, uint64_t bytes)
{
    struct msy_memtable *active = store->memtable;
    struct msy_memtable *frozen = store->frozen;
    store->complete_at = msy_lmdb_txn_id(msy_encrypted_below(tree));
    const meshsync_status status = msy_store_commit(tree);
    if (status != MESHSYNC_OK) {
        /* After E_IO the commit may be on the disk, and the next open would ignore the journal. */
        journaled_note(store, status);
        store->complete_at = UINT64_MAX;
        return status;
    }
    /* Other processes may know this commit's number from a failed one, so another must follow. */
    const bool settles =
        store->distrusted || bytes + journaled_bytes(store) >= JOURNALED_LARGE_BYTES;
    store->distrusted = store->watch.has_last = false;
    store->failing = false;
    flush_replace(store, NULL);
    flush_recycle(store, active);
    msy_memtable_release(frozen);
    if (store->checkpointed) {
        store->checkpointed = false;
        if (!msy_journaled_check_lost(store, true)) {
            msy_journal_shrink(&store->journal, MSY_JOURNAL_BYTES_MAX);
        }
    }
    if (settles) {
        journaled_note(store, msy_write_back_settle(store->tree));
    }
    return MESHSYNC_OK;
}

meshsync_status msy_journaled_flush(struct journaled_store *store)
{
    struct msy_store_txn *tree = NULL;
    (void)msy_journaled_settle(store); /* msy_store_await() reports a failure. */
    if (journaled_is_flushed(store)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_journaled_flush_begin(store, &tree);
    status = status == MESHSYNC_OK ? msy_journaled_flush_commit(store, tree, 0) : status;
    return status == MESHSYNC_OK && store->distrusted ? MESHSYNC_E_IO : status;
}

/* ---- When to flush ---- */

meshsync_status msy_journaled_make_room(struct journaled_store *store)
{
    if (journaled_is_flushed(store)) {
        return MESHSYNC_OK;
    }
    const uint64_t syncing = store->deferred.version != 0 ? store->journal.record.len : 0;
    const uint64_t in_journal = store->journal.next + syncing - store->journal.half;
    const uint64_t in_memory = msy_memtable_bytes(store->memtable);
    const uint64_t bytes = in_memory > in_journal ? in_memory : in_journal;
    if (store->flusher.running) {
        if (!flush_pace(store, bytes)) {
            return MESHSYNC_OK;
        }
        msy_journaled_flush_wait(store);
        if (in_journal <= FLUSH_SLOW_BYTES) {
            return msy_journaled_flush(store); /* This ends the series, so the journal shrinks. */
        }
    }
    if (store->frozen != NULL || in_memory >= store->room_bytes || msy_flushes_early(store) ||
        __atomic_load_n(&store->skips_count, __ATOMIC_RELAXED) >= FLUSH_SKIPS_MAX) {
        return msy_journaled_flush(store);
    }
    /* A store with little free space has room for only one memtable. */
    const bool freezes =
        store->flusher.start != NULL &&
        store->room_bytes >= flush_min(store->memtable_bytes_max, JOURNALED_BYTES_MAX) &&
        bytes >= (store->journal.extended
                      ? store->room_bytes / 8 * 3
                      : flush_min(store->room_bytes / 16 * 3, FLUSH_FREEZE_BYTES_MAX));
    return freezes && !flush_freeze(store) ? msy_journaled_flush(store) : MESHSYNC_OK;
}

bool msy_journaled_flush_continue(struct journaled_store *store)
{
    bool is_busy = store->flusher.running && !flush_pace(store, 0);
    /* A store that has not finished its recovery has no room. */
    if (!is_busy && store->journal.extended && store->room_bytes > 0) {
        msy_journaled_flush_wait(store);
        is_busy = store->flusher.start != NULL && store->frozen == NULL && !store->distrusted &&
                  flush_freeze(store);
    }
    return is_busy;
}
