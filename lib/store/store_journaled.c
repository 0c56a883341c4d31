/* SPDX-License-Identifier: Apache-2.0 */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/error.h"
#include "store/lmdb_store.h"
#include "store/write_back.h"

/* Most memory for changes that the tree does not have yet. */
enum { JOURNALED_BYTES_MAX = 16 << 20 };
/* How many times more room a small row may need in the tree than in memory: each row may change or
 * split another page, and the pages that the last commit replaced are not free yet. */
enum { JOURNALED_ROOM_SHARE = 256 };
/* Deleted rows stay in memory, and cursors must skip them. After this many skips the memory is
 * written to the tree, which removes them. */
enum { JOURNALED_GONE_MAX = 1 << 16 };
/* Larger transactions go directly to the tree, where their pages are close together. */
enum { JOURNALED_LARGE_BYTES = MSY_JOURNAL_RECORD_BYTES_MAX / 2 };
/* With this many bytes creating a journal is worth it, even after few commits. */
enum { JOURNALED_FILE_BYTES = 16 << 10 };
/* With less room than this each change goes to the tree, which can report that it is full. */
enum { JOURNALED_ROOM_BYTES_MIN = 128 << 10 };
/* Room on disk is reserved for what is in memory, in steps of so many bytes, and so many times as
 * much as it takes there: else the tree could not take it when others fill the disk. */
enum { JOURNALED_ASIDE_BYTES = 512 << 10, JOURNALED_ASIDE_SHARE = 3 };

static struct journaled_store *journaled_store(struct msy_store *store)
{
    return (struct journaled_store *)store;
}

static struct journaled_txn *journaled_txn(struct msy_store_txn *txn)
{
    return (struct journaled_txn *)txn;
}

/* ---- From memory into the tree ---- */

/* Begins a write transaction of the tree, and writes all rows of the memory into it, committed or
 * not. */
static meshsync_status write_back_begin(struct journaled_store *store, struct msy_store_txn **out)
{
    struct msy_store_txn *tree = NULL;
    /* Allocate the new table first, so that replacing the old one cannot fail. */
    if (store->spare == NULL) {
        store->spare = msy_memtable_new(store->alloc);
    }
    if (store->spare == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_store_begin(store->tree, MSY_TXN_WRITE, &tree);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_write_back(store->memtable, tree);
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        return status;
    }
    *out = tree;
    return MESHSYNC_OK;
}

/* Replaces the memory after the tree has all of it, and `bytes` bytes besides. New readers then
 * need only the tree. E_IO: the disk failed afterwards. */
static meshsync_status write_back_end(struct journaled_store *store, uint64_t bytes)
{
    bytes += msy_memtable_bytes(store->memtable);
    (void)pthread_mutex_lock(&store->lock);
    struct msy_memtable *old = store->memtable;
    store->memtable = store->spare;
    (void)pthread_mutex_unlock(&store->lock);
    __atomic_store_n(&store->gone_count, 0, __ATOMIC_RELAXED);
    store->aside_bytes = 0;
    store->spare = old;
    if (!msy_memtable_reset(old, store->memtable)) {
        msy_memtable_give(old); /* The last reader frees it. */
        store->spare = NULL;
    }
    return bytes >= JOURNALED_LARGE_BYTES ? msy_write_back_settle(store->tree) : MESHSYNC_OK;
}

static meshsync_status journaled_pour(struct journaled_store *store)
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
    /* The next opening may find this commit in the tree, and would then ignore a journal that
     * continues from the commit before. So nothing more is written to the journal. */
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

/* Ends a reader and keeps its object for reuse. NULL is allowed. */
static void journaled_rest_reader(struct journaled_store *store, struct journaled_txn *txn)
{
    (void)pthread_mutex_lock(&store->lock);
    store->readers_count--;
    if (txn != NULL) {
        txn->next = store->idle;
        store->idle = txn;
    }
    (void)pthread_mutex_unlock(&store->lock);
}

/* Begins a snapshot. The tree's snapshot is enough if the tree has a newer commit than the memory's
 * base, or if the memory is empty. */
static meshsync_status journaled_begin_read(struct journaled_store *store,
                                            struct msy_store_txn **out)
{
    struct msy_memtable *memtable = NULL;
    struct msy_store_txn *tree = NULL;
    uint64_t base = 0;
    struct journaled_txn *txn = journaled_take_reader(store, &memtable, &base);
    meshsync_status status = msy_store_begin(store->tree, MSY_TXN_READ, &tree);
    uint64_t snapshot = msy_memtable_committed(memtable);
    bool needs = status == MESHSYNC_OK && snapshot > 0 && msy_lmdb_txn_id(tree) == base;
    if (needs && txn == NULL) {
        txn = (struct journaled_txn *)msy_new(store->alloc, sizeof *txn);
        status = txn == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    }
    if (needs && status == MESHSYNC_OK) {
        txn->store = store;
        txn->tree = tree;
        txn->memtable = memtable;
        txn->snapshot = snapshot;
        *out = &txn->head;
        return MESHSYNC_OK;
    }
    msy_memtable_give(memtable);
    journaled_rest_reader(store, txn);
    if (status != MESHSYNC_OK) {
        msy_store_abort(tree);
        return status;
    }
    *out = tree;
    return MESHSYNC_OK;
}

static void journaled_end_read(struct journaled_txn *txn)
{
    /* Free nothing while a cursor is open, because its owner would use freed memory. */
    MSY_ASSERT(txn->iters_open == 0);
    if (txn->iters_open == 0) {
        msy_store_abort(txn->tree);
        msy_memtable_give(txn->memtable);
        journaled_rest_reader(txn->store, txn);
    }
}

/* ---- Writers ---- */

/* Writes the memory and the transaction to the tree. The transaction continues there. */
static meshsync_status writer_go_on(struct journaled_txn *txn)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = write_back_begin(txn->store, &tree);
    if (status != MESHSYNC_OK) {
        txn->head.failed = status;
        return status;
    }
    txn->before = txn->tree;
    txn->tree = tree;
    txn->memtable = NULL;
    return MESHSYNC_OK;
}

/* Bytes that memory may take before the tree's room is checked again. */
static uint64_t writer_room(struct msy_store_txn *tree)
{
    uint64_t room = msy_lmdb_room(tree) / JOURNALED_ROOM_SHARE;
    return room < JOURNALED_BYTES_MAX ? room : JOURNALED_BYTES_MAX;
}

static meshsync_status writer_start(struct journaled_store *store, struct journaled_txn *txn)
{
    bool empty = msy_memtable_committed(store->memtable) == 0;
    meshsync_status status = store->distrusted ? MESHSYNC_E_IO : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !empty &&
        (msy_memtable_bytes(store->memtable) >= store->room_bytes ||
         __atomic_load_n(&store->gone_count, __ATOMIC_RELAXED) >= JOURNALED_GONE_MAX)) {
        status = journaled_pour(store);
        empty = true;
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(store->tree, MSY_TXN_READ, &txn->tree);
    }
    bool crowded = status == MESHSYNC_E_RESOURCE; /* By readers; the tree's writer needs no slot. */
    if (status != MESHSYNC_OK && !crowded) {
        return status;
    }
    if (empty && !crowded) {
        store->room_bytes = writer_room(txn->tree);
    }
    txn->memtable = store->memtable;
    txn->snapshot = MSY_MEMTABLE_NEWEST;
    status = MESHSYNC_OK;
    if (crowded || store->large || store->room_bytes < JOURNALED_ROOM_BYTES_MIN) {
        status = writer_go_on(txn);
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
    (void)pthread_mutex_lock(&store->turn); /* A copy of the store holds this lock for a moment. */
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

/* Drops the rows of an aborted transaction. They stay in memory until it is replaced, unless it has
 * no other rows and no readers; then it is emptied now. The lock keeps new readers away. */
static void writer_forget(struct journaled_store *store)
{
    msy_memtable_abort(store->memtable);
    if (msy_memtable_committed(store->memtable) == 0) {
        (void)pthread_mutex_lock(&store->lock);
        (void)msy_memtable_reset(store->memtable, store->memtable); /* Or the next time. */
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

/* Writes the transaction to the journal. E_RESOURCE: it must go to the tree instead. */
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
        uint64_t base = msy_lmdb_txn_id(txn->tree);
        status = msy_journal_start(&store->journal, msy_lmdb_mark(store->tree, base));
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

/* Makes the transaction visible after the journal has it. */
static void writer_keep(struct journaled_store *store)
{
    msy_memtable_commit(store->memtable);
    /* Other processes read the tree, and read the journal only once, after taking their lock. So
     * while such a lock exists, each commit must reach the tree before it is answered. */
    if (msy_lmdb_is_watched(store->tree)) {
        (void)journaled_pour(store); /* The data is safe; the next commit tries again. */
    }
}

/* Does the disk have room for all that is in memory? */
static bool writer_has_disk(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    uint64_t bytes = msy_memtable_bytes(store->memtable);
    if (bytes <= store->aside_bytes) {
        return true;
    }
    bytes += JOURNALED_ASIDE_BYTES;
    bool fits = msy_lmdb_has_disk(txn->tree, JOURNALED_ASIDE_SHARE * bytes);
    store->aside_bytes = fits ? bytes : store->aside_bytes;
    return fits;
}

static meshsync_status writer_commit(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    bool in_tree = txn->memtable == NULL;
    if (!in_tree && !txn->head.uses_reserve && !writer_has_disk(txn)) {
        writer_forget(store);
        return MESHSYNC_E_DISK_FULL;
    }
    meshsync_status status = in_tree ? MESHSYNC_E_RESOURCE : writer_journal(txn);
    if (status == MESHSYNC_OK) {
        writer_keep(store);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_RESOURCE && !in_tree && !txn->head.uses_reserve &&
        !msy_lmdb_has_disk(txn->tree, txn->bytes)) {
        status = MESHSYNC_E_DISK_FULL;
    }
    if (status == MESHSYNC_E_RESOURCE) {
        status = in_tree ? MESHSYNC_OK : writer_go_on(txn);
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
        writer_forget(store);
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
    writer_forget(txn->store);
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

/* True if the transaction still fits into memory. */
static bool writer_fits(const struct journaled_txn *txn)
{
    return !txn->head.large && txn->bytes < JOURNALED_LARGE_BYTES &&
           msy_memtable_bytes(txn->memtable) <= txn->store->room_bytes;
}

/* A change to the tree, as its own transaction tells of it. */
static meshsync_status writer_told(struct journaled_txn *txn, meshsync_status status)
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
        status = writer_go_on(txn);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->tree->uses_reserve = base->uses_reserve;
    return writer_told(txn, txn->tree->ops->reserve(txn->tree, table, key, value_len, mode, value));
}

static meshsync_status journaled_del(struct msy_store_txn *base, enum msy_table table,
                                     meshsync_bytes key)
{
    struct journaled_txn *txn = journaled_txn(base);
    const struct msy_memtable_row row = {.table = table, .del = true, .key = key};
    meshsync_status status = MESHSYNC_OK;
    if (txn->memtable != NULL) {
        meshsync_bytes value;
        status = journaled_get(base, table, key, &value);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (writer_fits(txn) && msy_memtable_put(txn->memtable, &row) != NULL) {
            txn->bytes += key.len;
            return MESHSYNC_OK;
        }
        status = writer_go_on(txn);
    }
    txn->bytes += key.len;
    return status != MESHSYNC_OK ? status
                                 : writer_told(txn, txn->tree->ops->del(txn->tree, table, key));
}

/* ---- The store as a whole ---- */

/* Adds the entries in memory to the tree's counts, and subtracts deleted ones. */
static meshsync_status journaled_count(struct journaled_txn *txn, enum msy_table table,
                                       uint64_t *entries)
{
    struct msy_memtable_row row;
    bool found = msy_memtable_find(txn->memtable, txn->snapshot, table, MSY_MOVE_FIRST,
                                   (meshsync_bytes){NULL, 0}, &row);
    while (found) {
        meshsync_bytes value;
        meshsync_status status = txn->tree->ops->get(txn->tree, table, row.key, &value);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        *entries += status == MESHSYNC_E_NOT_FOUND && !row.del ? 1 : 0;
        *entries -= status == MESHSYNC_OK && row.del ? 1 : 0;
        found = msy_memtable_next(txn->memtable, txn->snapshot, &row);
    }
    return MESHSYNC_OK;
}

static meshsync_status journaled_get_stats(struct msy_store *base, struct msy_store_stats *stats)
{
    struct msy_store_txn *snapshot = NULL;
    meshsync_status status = msy_store_begin(base, MSY_TXN_READ, &snapshot);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The snapshot may be one of the tree only. */
    struct journaled_txn *txn = snapshot->ops == base->ops ? journaled_txn(snapshot) : NULL;
    const bool counts = txn != NULL && !stats->room_only;
    status = msy_lmdb_snapshot_stats(txn != NULL ? txn->tree : snapshot, stats);
    for (int i = 0; i < MSY_TABLE_COUNT && counts && status == MESHSYNC_OK; i++) {
        status = journaled_count(txn, (enum msy_table)i, &stats->entries[i]);
    }
    if (txn != NULL) {
        stats->used_bytes += msy_memtable_bytes(txn->memtable);
    }
    msy_store_abort(snapshot);
    stats->last_txn_id += __atomic_load_n(&journaled_store(base)->commits_count, __ATOMIC_RELAXED);
    return status;
}

static meshsync_status journaled_copy(struct msy_store *base, int fd, meshsync_error *error)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        /* The tree may lack commits, and a store opened for reading cannot write them. */
        return msy_fail(error, MESHSYNC_E_READ_ONLY, "%s", meshsync_strerror(MESHSYNC_E_READ_ONLY));
    }
    (void)pthread_mutex_lock(&store->turn); /* Only the tree is copied. */
    meshsync_status status = journaled_pour(store);
    (void)pthread_mutex_unlock(&store->turn);
    return status == MESHSYNC_OK ? msy_store_copy(store->tree, fd, error)
                                 : msy_fail(error, status, "%s", meshsync_strerror(status));
}

static meshsync_status journaled_sweep_readers(struct msy_store *base, uint32_t *freed)
{
    return msy_store_sweep_readers(journaled_store(base)->tree, freed);
}

/* Gets the number of the tree's last commit. */
static meshsync_status journaled_look(struct journaled_store *store, uint64_t *commit)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = msy_store_begin(store->tree, MSY_TXN_READ, &tree);
    if (status == MESHSYNC_OK) {
        *commit = msy_lmdb_txn_id(tree);
        msy_store_abort(tree);
    }
    return status;
}

/* Frees room on disk that is only needed for more writes. */
static void rest_journal(struct journaled_store *store)
{
    uint64_t commit = 0;
    if (store->journal.file_bytes > MSY_JOURNAL_BYTES_KEPT && !store->distrusted &&
        journaled_look(store, &commit) == MESHSYNC_OK) {
        msy_journal_shrink(&store->journal, msy_lmdb_mark(store->tree, commit));
    }
}

static meshsync_status journaled_rest(struct msy_store *base)
{
    struct journaled_store *store = journaled_store(base);
    if (base->read_only) {
        return MESHSYNC_OK;
    }
    (void)pthread_mutex_lock(&store->turn);
    meshsync_status status = journaled_pour(store);
    msy_memtable_give(store->spare); /* Memory only needed for more writes. */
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
    msy_memtable_give(store->memtable);
    msy_memtable_give(store->spare);
    msy_journal_fini(&store->journal);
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
        return; /* A caller may still use it. */
    }
    /* If this fails, the next opening finds the journal. */
    if (!base->read_only && !store->distrusted && journaled_pour(store) == MESHSYNC_OK) {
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
    .get_stats = journaled_get_stats,
    .copy = journaled_copy,
    .sweep_readers = journaled_sweep_readers,
    .rest = journaled_rest,
    .on_disk = journaled_on_disk,
    .look = msy_journaled_look,
    .is_sound = msy_journaled_is_sound,
    .share = msy_journaled_share,
    .is_newest = msy_journaled_is_newest,
};

/* ---- Opening ---- */

/* How often the map may double: enough to grow from the smallest map beyond the need of any
 * journal. */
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
    store->head.sealed = tree->sealed;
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

/* Reads the journal's records since the tree's last commit into memory. */
static meshsync_status open_read(struct journaled_store *store, meshsync_error *error)
{
    uint64_t count = 0;
    uint64_t now = 0;
    meshsync_status status = journaled_look(store, &store->base);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    uint64_t mark = msy_lmdb_mark(store->tree, store->base);
    status = mark == 0 ? msy_fail(error, MESHSYNC_E_IO, "the last commit's page cannot be read")
                       : msy_journal_read(store->alloc, store->journal.folder_fd, mark, open_row,
                                          store->memtable, &count, error);
    if (status == MESHSYNC_OK && count > 0) {
        msy_memtable_commit(store->memtable);
    }
    /* A writer may have overwritten the journal while this was reading it. The tree has these
     * commits then. */
    if (status != MESHSYNC_OK && store->head.read_only &&
        journaled_look(store, &now) == MESHSYNC_OK && now != store->base) {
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
    status = journaled_pour(store);
    /* The store accepted these commits before, but now the map may be smaller or have fewer free
     * pages. So widen it. */
    for (int i = 0;
         i < OPEN_WIDENS_MAX && status == MESHSYNC_E_STORE_FULL && msy_lmdb_widen(store->tree);
         i++) {
        status = journaled_pour(store);
    }
    /* With a full disk, acknowledged commits stay readable from memory. They go to the tree before
     * all other data when there is room again. */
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
        (void)close(folder_fd); /* Nothing was written through it. */
        msy_store_close(tree);
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    store->direct_count = options->direct_count;
    status = open_journal(store, error);
    if (status != MESHSYNC_OK) {
        journaled_free(store);
        return status;
    }
    *out = &store->head;
    return MESHSYNC_OK;
}
