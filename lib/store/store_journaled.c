/* SPDX-License-Identifier: Apache-2.0 */
/* Transactions, flushing and crash recovery of the journaled store (design: store/journaled.h). */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/error.h"
#include "store/encrypted.h"
#include "store/lmdb_size_limit.h"
#include "store/lmdb_store.h"
#include "store/memtable_flush.h"

/* Maximum size of the memtable. */
enum { JOURNALED_BYTES_MAX = 16 << 20 };
/* Worst-case ratio of a small row's space in the B-tree to its space in the memtable. Each row may
 * change or split a different page, and the pages replaced by the last commit are not free yet. */
enum { JOURNALED_ROOM_SHARE = 256 };
/* The memtable is flushed after cursors have skipped this many of its deleted rows. */
enum { JOURNALED_SKIPS_MAX = 1 << 16 };
/* Larger transactions go directly to the B-tree, where their pages are close together. */
enum { JOURNALED_LARGE_BYTES = MSY_JOURNAL_RECORD_BYTES_MAX / 2 };
/* Commits of this size or more use the journal, regardless of direct_count. */
enum { JOURNALED_FILE_BYTES = 16 << 10 };
/* If the store has less room than this, writes bypass the memtable to detect a full store. */
enum { JOURNALED_ROOM_BYTES_MIN = 128 << 10 };
/* Disk space for flushing the memtable is reserved in steps of this size, multiplied by this
 * factor. Without the reservation, a flush could fail after other programs fill the disk. */
enum { JOURNALED_RESERVE_BYTES = 512 << 10, JOURNALED_RESERVE_SHARE = 3 };

static struct journaled_store *journaled_store(struct msy_store *store)
{
    return (struct journaled_store *)store;
}

static struct journaled_txn *journaled_txn(struct msy_store_txn *txn)
{
    return (struct journaled_txn *)txn;
}

/* ---- Flushing the memtable to the B-tree ---- */

/* Begins a B-tree write transaction and writes all memtable rows into it, committed or not. */
static meshsync_status write_back_begin(struct journaled_store *store, struct msy_store_txn **out)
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
static meshsync_status write_back_end(struct journaled_store *store, uint64_t bytes)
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

static meshsync_status journaled_flush(struct journaled_store *store)
{
    struct msy_store_txn *tree = NULL;
    if (msy_memtable_committed(store->memtable) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = write_back_begin(store, &tree);
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(tree);
    }
    if (status == MESHSYNC_OK) {
        status = write_back_end(store, 0);
    }
    /* After E_IO the B-tree commit may still have reached the disk. The next open would then ignore
     * the journal, so stop writing to the journal. */
    store->distrusted = store->distrusted || status == MESHSYNC_E_IO;
    return status;
}

/* ---- Readers ---- */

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
static meshsync_status journaled_begin_read(struct journaled_store *store,
                                            struct msy_store_txn **out)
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

static void journaled_end_read(struct journaled_txn *txn)
{
    /* If a cursor is still open, leak the transaction, because the cursor refers to it. */
    MSY_ASSERT(txn->iters_open == 0);
    if (txn->iters_open == 0) {
        msy_store_abort(txn->tree);
        msy_memtable_release(txn->memtable);
        journaled_release_reader(txn->store, txn);
    }
}

/* ---- Writers ---- */

/* Switches a transaction to writing the B-tree directly (spilling). The memtable's rows, including
 * those of this transaction, are written first. */
static meshsync_status writer_spill(struct journaled_txn *txn)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = write_back_begin(txn->store, &tree);
    if (status != MESHSYNC_OK) {
        txn->head.failed = status;
        return status;
    }
    /* Marks and pinned pages carry over to the new transaction. */
    txn->head.pins = tree->pins = txn->tree != NULL ? txn->tree->pins : tree->pins;
    txn->before = txn->tree;
    txn->tree = tree;
    txn->memtable = NULL;
    return MESHSYNC_OK;
}

/* Returns the size that the memtable may reach before the B-tree's free space is checked again. */
static uint64_t writer_budget(const struct journaled_store *store, struct msy_store_txn *tree)
{
    uint64_t room = msy_lmdb_capacity(msy_encrypted_below(tree)) / JOURNALED_ROOM_SHARE;
    return room < store->memtable_bytes_max ? room : store->memtable_bytes_max;
}

static meshsync_status writer_start(struct journaled_store *store, struct journaled_txn *txn)
{
    bool empty = msy_memtable_committed(store->memtable) == 0;
    meshsync_status status = store->distrusted ? MESHSYNC_E_IO : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !empty &&
        (msy_memtable_bytes(store->memtable) >= store->room_bytes || msy_flushes_early(store) ||
         __atomic_load_n(&store->skips_count, __ATOMIC_RELAXED) >= JOURNALED_SKIPS_MAX)) {
        status = journaled_flush(store);
        empty = true;
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(store->rows, MSY_TXN_READ, &txn->tree);
    }
    bool no_slot = status == MESHSYNC_E_RESOURCE; /* If reader slots run out, write the B-tree
                                                     directly, which needs no slot. */
    if (status != MESHSYNC_OK && !no_slot) {
        return status;
    }
    if (empty && !no_slot) {
        store->room_bytes = writer_budget(store, txn->tree);
    }
    txn->head.pins = no_slot ? NULL : txn->tree->pins;
    txn->memtable = store->memtable;
    txn->snapshot = MSY_MEMTABLE_NEWEST;
    status = MESHSYNC_OK;
    if (no_slot || store->large || store->room_bytes < JOURNALED_ROOM_BYTES_MIN) {
        status = writer_spill(txn);
        if (status != MESHSYNC_OK) {
            msy_store_abort(txn->tree);
        }
    }
    return status;
}

static void writer_stop(struct journaled_store *store)
{
    (void)pthread_mutex_unlock(&store->turn);
    (void)pthread_mutex_lock(&store->lock);
    store->writing = false;
    (void)pthread_mutex_unlock(&store->lock);
}

static meshsync_status journaled_begin_write(struct journaled_store *store,
                                             struct msy_store_txn **out)
{
    (void)pthread_mutex_lock(&store->lock);
    bool busy = store->writing;
    store->writing = true;
    (void)pthread_mutex_unlock(&store->lock);
    if (busy) {
        return MESHSYNC_E_BUSY;
    }
    struct journaled_txn *txn = &store->writer;
    (void)pthread_mutex_lock(&store->turn); /* journaled_copy() holds this lock briefly. */
    txn->store = store;
    txn->tree = NULL;
    txn->before = NULL;
    txn->bytes = 0;
    txn->head.failed = MESHSYNC_OK;
    meshsync_status status = writer_start(store, txn);
    if (status != MESHSYNC_OK) {
        writer_stop(store);
        return status;
    }
    *out = &txn->head;
    return MESHSYNC_OK;
}

/* Discards the rows of an aborted transaction. Their memory is normally freed at the next flush. If
 * the memtable has no committed rows and no readers, it is emptied now, under a lock that keeps new
 * readers out. */
static void writer_discard(struct journaled_store *store)
{
    msy_memtable_abort(store->memtable);
    if (msy_memtable_committed(store->memtable) == 0) {
        (void)pthread_mutex_lock(&store->lock);
        (void)msy_memtable_reset(store->memtable, store->memtable); /* If this fails, the next abort
                                                                       tries again. */
        (void)pthread_mutex_unlock(&store->lock);
    }
}

static void writer_end(struct journaled_txn *txn)
{
    MSY_ASSERT(txn->iters_open == 0);
    msy_store_abort(txn->tree);
    msy_store_abort(txn->before);
    writer_stop(txn->store);
}

/* Writes the transaction to the journal. Returns E_RESOURCE if it must go to the B-tree instead. */
static meshsync_status writer_journal(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    const struct msy_memtable_entry *entry = NULL;
    struct msy_memtable_row row;
    uint64_t rows_count = 0;
    uint64_t bytes = 0;
    meshsync_status status = MESHSYNC_OK;
    while ((entry = msy_memtable_written(store->memtable, entry, &row)) != NULL) {
        rows_count++;
        bytes += row.key.len + row.value.len;
    }
    bool empty = msy_memtable_committed(store->memtable) == 0;
    if (empty && bytes < JOURNALED_FILE_BYTES && store->commits_count < store->direct_count) {
        return MESHSYNC_E_RESOURCE;
    }
    if (empty) {
        uint64_t base = msy_lmdb_txn_id(msy_encrypted_below(txn->tree));
        status = msy_journal_start(&store->journal, msy_lmdb_commit_id(store->tree, base));
        (void)pthread_mutex_lock(&store->lock);
        store->base = base;
        (void)pthread_mutex_unlock(&store->lock);
    }
    if (status == MESHSYNC_OK) {
        status = msy_journal_begin(&store->journal, rows_count, bytes);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    while ((entry = msy_memtable_written(store->memtable, entry, &row)) != NULL) {
        msy_journal_add(&store->journal, &row);
    }
    return msy_journal_write(&store->journal);
}

/* Makes the transaction visible once it is in the journal. */
static void writer_publish(struct journaled_store *store)
{
    msy_memtable_commit(store->memtable);
    /* If another process has the store open for reading, flush the commit before acknowledging it.
     * Such a reader reads the journal only once, when it opens the store. */
    if (msy_lmdb_has_readers(store->tree)) {
        (void)journaled_flush(store); /* On failure the next commit flushes again. */
    }
}

/* True if there is enough disk space to flush the memtable. */
static bool writer_has_disk(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    uint64_t bytes = msy_memtable_bytes(store->memtable);
    if (bytes <= store->reserved_bytes) {
        return true;
    }
    bytes += JOURNALED_RESERVE_BYTES;
    bool fits = msy_lmdb_has_disk(msy_encrypted_below(txn->tree), JOURNALED_RESERVE_SHARE * bytes);
    store->reserved_bytes = fits ? bytes : store->reserved_bytes;
    return fits;
}

static meshsync_status writer_commit(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    bool in_tree = txn->memtable == NULL;
    if (!in_tree && !txn->head.uses_reserve && !writer_has_disk(txn)) {
        writer_discard(store);
        return MESHSYNC_E_DISK_FULL;
    }
    meshsync_status status = in_tree ? MESHSYNC_E_RESOURCE : writer_journal(txn);
    if (status == MESHSYNC_OK) {
        writer_publish(store);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_RESOURCE && !in_tree && !txn->head.uses_reserve &&
        !msy_lmdb_has_disk(msy_encrypted_below(txn->tree), txn->bytes)) {
        status = MESHSYNC_E_DISK_FULL;
    }
    if (status == MESHSYNC_E_RESOURCE) {
        status = in_tree ? MESHSYNC_OK : writer_spill(txn);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(txn->tree);
        txn->tree = NULL;
    }
    if (status == MESHSYNC_OK) {
        if (write_back_end(store, txn->bytes) == MESHSYNC_E_IO) {
            store->distrusted = true;
        }
    } else {
        writer_discard(store);
        store->distrusted = store->distrusted || status == MESHSYNC_E_IO;
    }
    return status;
}

static meshsync_status journaled_commit(struct msy_store_txn *base)
{
    struct journaled_txn *txn = journaled_txn(base);
    struct journaled_store *store = txn->store;
    if (base->mode == MSY_TXN_READ) {
        journaled_end_read(txn);
        return MESHSYNC_OK;
    }
    meshsync_status status = txn->bytes == 0 ? MESHSYNC_OK : writer_commit(txn);
    if (status == MESHSYNC_OK && txn->bytes > 0) {
        __atomic_store_n(&store->commits_count, store->commits_count + 1, __ATOMIC_RELAXED);
        store->large = txn->bytes >= JOURNALED_LARGE_BYTES;
    }
    writer_end(txn);
    return status;
}

static void journaled_abort(struct msy_store_txn *base)
{
    struct journaled_txn *txn = journaled_txn(base);
    if (base->mode == MSY_TXN_READ) {
        journaled_end_read(txn);
        return;
    }
    writer_discard(txn->store);
    writer_end(txn);
}

/* ---- Rows ---- */

static meshsync_status journaled_get(struct msy_store_txn *base, enum msy_table table,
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

static struct msy_store_txn *journaled_on_disk(struct msy_store_txn *base)
{
    return journaled_txn(base)->tree;
}

/* Checks that the key is greater than all keys of the table. */
static meshsync_status writer_check_append(struct journaled_txn *txn, enum msy_table table,
                                           meshsync_bytes key)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes last;
    meshsync_bytes value;
    meshsync_status status = msy_store_iter_open(&txn->head, table, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_journaled_move(iter, MSY_MOVE_LAST, (meshsync_bytes){NULL, 0}, &last, &value);
    if (status == MESHSYNC_OK && msy_bytes_compare(key, last) <= 0) {
        status = MESHSYNC_E_INVALID;
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* True if the transaction still fits in the memtable. */
static bool writer_fits(const struct journaled_txn *txn)
{
    return !txn->head.large && txn->bytes < JOURNALED_LARGE_BYTES &&
           msy_memtable_bytes(txn->memtable) <= txn->store->room_bytes;
}

/* Propagates a failure of the B-tree transaction to this transaction. Returns status. */
static meshsync_status writer_propagate(struct journaled_txn *txn, meshsync_status status)
{
    txn->head.failed = txn->tree->failed;
    return status;
}

static meshsync_status journaled_reserve(struct msy_store_txn *base, enum msy_table table,
                                         meshsync_bytes key, size_t value_len,
                                         enum msy_put_mode mode, uint8_t **value)
{
    struct journaled_txn *txn = journaled_txn(base);
    const struct msy_memtable_row row = {
        .table = table, .append = mode == MSY_PUT_APPEND, .key = key, .value = {NULL, value_len}};
    meshsync_status status = MESHSYNC_OK;
    txn->bytes += key.len + value_len;
    if (txn->memtable != NULL && writer_fits(txn)) {
        status = row.append ? writer_check_append(txn, table, key) : MESHSYNC_OK;
        *value = status == MESHSYNC_OK ? msy_memtable_put(txn->memtable, &row) : NULL;
        if (status != MESHSYNC_OK || *value != NULL) {
            return status;
        }
    }
    if (txn->memtable != NULL) {
        status = writer_spill(txn);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->tree->uses_reserve = base->uses_reserve;
    return writer_propagate(txn,
                            txn->tree->ops->reserve(txn->tree, table, key, value_len, mode, value));
}

static meshsync_status journaled_del(struct msy_store_txn *base, enum msy_table table,
                                     meshsync_bytes key)
{
    struct journaled_txn *txn = journaled_txn(base);
    const struct msy_memtable_row row = {.table = table, .del = true, .key = key};
    meshsync_status status = MESHSYNC_OK;
    if (txn->memtable != NULL) {
        struct msy_store_range nothing = {0};
        meshsync_bytes value;
        status = msy_journaled_get_range(base, table, key, &nothing, &value);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (writer_fits(txn) && msy_memtable_put(txn->memtable, &row) != NULL) {
            txn->bytes += key.len;
            return MESHSYNC_OK;
        }
        status = writer_spill(txn);
    }
    txn->bytes += key.len;
    return status != MESHSYNC_OK
               ? status
               : writer_propagate(txn, txn->tree->ops->del(txn->tree, table, key));
}

/* ---- The store as a whole ---- */

static meshsync_status journaled_copy(struct msy_store *base, int fd, meshsync_error *error)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        /* The B-tree may lack commits, and a read-only store cannot flush them. */
        return msy_fail(error, MESHSYNC_E_READ_ONLY, "%s", meshsync_strerror(MESHSYNC_E_READ_ONLY));
    }
    (void)pthread_mutex_lock(&store->turn); /* Only the B-tree is copied, so flush first. */
    meshsync_status status = journaled_flush(store);
    (void)pthread_mutex_unlock(&store->turn);
    return status == MESHSYNC_OK ? msy_store_copy(store->tree, fd, error)
                                 : msy_fail(error, status, "%s", meshsync_strerror(status));
}

static meshsync_status journaled_sweep_readers(struct msy_store *base, uint32_t *freed)
{
    return msy_store_sweep_readers(journaled_store(base)->tree, freed);
}

/* Gets the number of the B-tree's last commit. */
static meshsync_status journaled_last_commit(struct journaled_store *store, uint64_t *commit)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = msy_store_begin(store->tree, MSY_TXN_READ, &tree);
    if (status == MESHSYNC_OK) {
        *commit = msy_lmdb_txn_id(tree);
        msy_store_abort(tree);
    }
    return status;
}

/* Truncates the journal file while the store is idle. */
static void rest_journal(struct journaled_store *store)
{
    uint64_t commit = 0;
    if (store->journal.file_bytes > MSY_JOURNAL_BYTES_KEPT && !store->distrusted &&
        journaled_last_commit(store, &commit) == MESHSYNC_OK) {
        msy_journal_shrink(&store->journal, msy_lmdb_commit_id(store->tree, commit));
    }
}

static meshsync_status journaled_rest(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        return MESHSYNC_OK;
    }
    (void)pthread_mutex_lock(&store->turn);
    meshsync_status status = journaled_flush(store);
    msy_memtable_release(store->spare); /* Free memory that is needed only for writing. */
    store->spare = NULL;
    msy_memtable_trim(store->memtable);
    msy_journal_trim(&store->journal);
    if (status == MESHSYNC_OK) {
        rest_journal(store);
    }
    (void)pthread_mutex_unlock(&store->turn);
    return status;
}

static void journaled_free(struct journaled_store *store)
{
    while (store->idle != NULL) {
        struct journaled_txn *txn = store->idle;
        store->idle = txn->next;
        msy_journaled_free_iters(txn);
        msy_free(store->alloc, txn, sizeof *txn);
    }
    msy_journaled_free_iters(&store->writer);
    msy_memtable_release(store->memtable);
    msy_memtable_release(store->spare);
    msy_journal_fini(&store->journal);
    msy_store_close(store->rows != store->tree ? store->rows : NULL);
    msy_store_close(store->tree);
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
    /* If the flush fails, the next open replays the journal. */
    if (!base->read_only && !store->distrusted && journaled_flush(store) == MESHSYNC_OK) {
        (void)msy_journal_remove(&store->journal);
    }
    journaled_free(store);
}

static meshsync_status journaled_begin(struct msy_store *base, enum msy_txn_mode mode,
                                       struct msy_store_txn **txn)
{
    return mode == MSY_TXN_WRITE ? journaled_begin_write(journaled_store(base), txn)
                                 : journaled_begin_read(journaled_store(base), txn);
}

static const struct msy_store_ops journaled_ops = {
    .close = journaled_close,
    .begin = journaled_begin,
    .commit = journaled_commit,
    .abort = journaled_abort,
    .get = journaled_get,
    .reserve = journaled_reserve,
    .del = journaled_del,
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

/* ---- Opening ---- */

/* Maximum number of times to double the memory map during recovery. This makes room for any
 * journal, even if the map starts at its minimum size. */
enum { OPEN_WIDENS_MAX = 16 };

static meshsync_status open_row(void *user, const struct msy_memtable_row *row)
{
    struct msy_memtable *memtable = (struct msy_memtable *)user;
    uint8_t *value = msy_memtable_put(memtable, row);
    if (value == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (row->value.len > 0) {
        memcpy(value, row->value.data, row->value.len);
    }
    return MESHSYNC_OK;
}

static meshsync_status open_init(struct journaled_store *store, struct msy_alloc *alloc,
                                 struct msy_store *tree, int folder_fd)
{
    store->head.ops = &journaled_ops;
    store->head.read_only = tree->read_only;
    store->head.suspect = tree->suspect;
    store->head.checksummed = tree->checksummed;
    store->alloc = alloc;
    store->tree = tree;
    msy_journal_init(&store->journal, alloc, folder_fd);
    if (pthread_mutex_init(&store->lock, NULL) != 0) {
        return MESHSYNC_E_RESOURCE;
    }
    if (pthread_mutex_init(&store->turn, NULL) != 0) {
        (void)pthread_mutex_destroy(&store->lock);
        return MESHSYNC_E_RESOURCE;
    }
    return MESHSYNC_OK;
}

/* Replays the journal records written since the last B-tree commit into the memtable. */
static meshsync_status open_read(struct journaled_store *store, meshsync_error *error)
{
    uint64_t count = 0;
    uint64_t now = 0;
    meshsync_status status = journaled_last_commit(store, &store->base);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    uint64_t mark = msy_lmdb_commit_id(store->tree, store->base);
    status = mark == 0 ? msy_fail(error, MESHSYNC_E_IO, "cannot read the last commit's page")
                       : msy_journal_read(&store->journal, mark, open_row, store->memtable, &count,
                                          error);
    if (status == MESHSYNC_OK && count > 0) {
        msy_memtable_commit(store->memtable);
    }
    /* If the B-tree has committed during the read, ignore the error. The writer may have
     * overwritten the journal, but the B-tree now contains the journal's commits. */
    if (status != MESHSYNC_OK && store->head.read_only &&
        journaled_last_commit(store, &now) == MESHSYNC_OK && now != store->base) {
        msy_memtable_abort(store->memtable);
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status open_journal(struct journaled_store *store, meshsync_error *error)
{
    store->memtable = msy_memtable_new(store->alloc);
    if (store->memtable == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the journal");
    }
    meshsync_status status = open_read(store, error);
    if (status != MESHSYNC_OK || store->head.read_only) {
        return status;
    }
    status = journaled_flush(store);
    /* The replayed commits were acknowledged and must not be lost. If LMDB's memory map is too
     * small for them, grow the map until they fit. */
    for (int i = 0;
         i < OPEN_WIDENS_MAX && status == MESHSYNC_E_STORE_FULL && msy_lmdb_widen(store->tree);
         i++) {
        status = journaled_flush(store);
    }
    /* If the disk is full, acknowledged commits stay readable from the memtable. They are flushed
     * before any other data once there is space. */
    return status == MESHSYNC_OK || status == MESHSYNC_E_DISK_FULL
               ? MESHSYNC_OK
               : msy_fail(error, status, "applying the journal: %s", meshsync_strerror(status));
}

meshsync_status msy_store_open_journaled(struct msy_store *tree,
                                         const struct msy_store_options *options, int folder_fd,
                                         struct msy_store **out, meshsync_error *error)
{
    struct msy_alloc *alloc = options->alloc;
    struct journaled_store *store = (struct journaled_store *)msy_new(alloc, sizeof *store);
    meshsync_status status =
        store == NULL ? MESHSYNC_E_NO_MEMORY : open_init(store, alloc, tree, folder_fd);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, store, sizeof *store);
        (void)close(folder_fd); /* Nothing was written, so a close error is harmless. */
        msy_store_close(tree);
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    store->memtable_bytes_max = JOURNALED_BYTES_MAX;
    store->direct_count = options->direct_count;
    const bool has_journal =
        options->key != NULL && faccessat(folder_fd, MSY_JOURNAL_NAME, F_OK, 0) == 0;
    status = msy_encrypted_open(tree, options, has_journal, &store->rows, error);
    store->head.encrypted = store->rows != tree;
    if (store->head.encrypted) {
        store->journal.key = ((struct msy_encrypted_store *)store->rows)->keys->journal;
        /* Encrypted records under the plain name are still replayed. */
        store->journal.name = has_journal ? MSY_JOURNAL_NAME : MSY_JOURNAL_ENCRYPTED_NAME;
    }
    status = status == MESHSYNC_OK ? open_journal(store, error) : status;
    if (status != MESHSYNC_OK) {
        journaled_free(store);
        return status;
    }
    *out = &store->head;
    return MESHSYNC_OK;
}
