/* SPDX-License-Identifier: Apache-2.0 */
/* Write transactions of the journaled store. */
#include "store/journaled.h"

#include "base/buf.h"
#include "base/error.h"
#include "store/encrypted.h"
#include "store/lmdb_size_limit.h"
#include "store/lmdb_store.h"
#include "store/memtable_flush.h"

/* Worst-case ratio of a small row's space in the B-tree to its space in the memtable. Each row may
 * change or split a different page, and the pages replaced by the last commit are not free yet. */
enum { JOURNALED_ROOM_SHARE = 256 };
/* Commits of this size or more use the journal, regardless of direct_count. */
enum { JOURNALED_FILE_BYTES = 16 << 10 };
/* If the store has less room than this, writes bypass the memtable to detect a full store. */
enum { JOURNALED_ROOM_BYTES_MIN = 128 << 10 };
/* Disk space for flushing the memtable is reserved in steps of this size, multiplied by this
 * factor. Without the reservation, a flush could fail after other programs fill the disk. */
enum { JOURNALED_RESERVE_BYTES = 512 << 10, JOURNALED_RESERVE_SHARE = 3 };
/* A busy store looks up its files' names only this often. msy_store_health() covers a slow one. */
enum { JOURNALED_NAME_CHECK_COMMITS = 16 };

/* Switches a transaction to writing the B-tree directly (spilling). The memtable's rows, including
 * those of this transaction, are written first. */
static meshsync_status writer_spill(struct journaled_txn *txn)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = msy_journaled_settle(txn->store);
    status = status == MESHSYNC_OK ? msy_journaled_flush_begin(txn->store, &tree) : status;
    if (status != MESHSYNC_OK) {
        txn->head.failed = status;
        return status;
    }
    /* Marks and pinned pages carry over to the new transaction. */
    txn->head.pins = tree->pins = txn->tree != NULL ? txn->tree->pins : tree->pins;
    tree->checked_tables =
        txn->tree != NULL ? msy_store_on_disk(txn->tree)->checked_tables : tree->checked_tables;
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
    if (msy_journaled_check_lost(store, store->commits_count % JOURNALED_NAME_CHECK_COMMITS == 0)) {
        msy_journaled_retire(store, false);
        return MESHSYNC_E_IO;
    }
    meshsync_status status =
        store->distrusted ? msy_journaled_flush(store) : msy_journaled_make_room(store);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(store->rows, MSY_TXN_READ, &txn->tree);
    }
    bool no_slot = status == MESHSYNC_E_RESOURCE; /* If reader slots run out, write the B-tree
                                                     directly, which needs no slot. */
    if (status != MESHSYNC_OK && !no_slot) {
        return status;
    }
    if (msy_memtable_committed(store->memtable) == 0 && !no_slot) {
        store->room_bytes = writer_budget(store, txn->tree);
    }
    if (store->frozen != NULL && msy_journaled_overlay(store, msy_memtable_share(store->frozen),
                                                       &txn->tree) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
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

meshsync_status msy_store_commit_alone(struct msy_store_txn *txn)
{
    return txn->store->ops == &msy_journaled_ops
               ? msy_lmdb_commit_alone(journaled_store(txn->store)->tree, txn)
               : msy_store_commit(txn);
}

static void writer_end(struct journaled_txn *txn)
{
    MSY_ASSERT(txn->iters_open == 0);
    msy_store_abort(txn->tree);
    msy_store_abort(txn->before);
    writer_stop(txn->store);
}

meshsync_status msy_journaled_begin_write(struct journaled_store *store, struct msy_store_txn **out)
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
    txn->ticket = NULL;
    txn->head.failed = MESHSYNC_OK;
    meshsync_status status = writer_start(store, txn);
    if (status != MESHSYNC_OK) {
        writer_stop(store);
        return status;
    }
    if (store->deferred.failed != MESHSYNC_OK) { /* The caller relies on rows that are gone. */
        writer_end(txn);
        return MESHSYNC_E_IO;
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

/* Writes the transaction to the journal. Returns E_RESOURCE if it must go to the B-tree instead. */
static meshsync_status writer_journal(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    const struct msy_memtable_entry *entry = NULL;
    struct msy_memtable_row row;
    meshsync_status status = MESHSYNC_OK;
    bool empty = journaled_is_flushed(store);
    if (empty && msy_journaled_check_lost(store, true)) {
        return MESHSYNC_E_IO; /* A new series could overwrite the journal of another store. */
    }
    if (empty && txn->bytes < JOURNALED_FILE_BYTES && store->commits_count < store->direct_count) {
        return MESHSYNC_E_RESOURCE;
    }
    if (empty) {
        const uint64_t base =
            msy_lmdb_commit_id(store->tree, msy_lmdb_txn_id(msy_encrypted_below(txn->tree)));
        status = msy_journaled_show_series(store, base) ? msy_journal_start(&store->journal, base)
                                                        : MESHSYNC_E_RESOURCE;
    }
    if (status == MESHSYNC_OK) {
        status = msy_journal_begin(&store->journal, msy_memtable_written_count(store->memtable),
                                   txn->bytes);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    while ((entry = msy_memtable_written(store->memtable, entry, &row)) != NULL) {
        msy_journal_add(&store->journal, &row);
    }
    msy_journaled_match_access(store);
    if (msy_journaled_defer(store)) {
        return MESHSYNC_OK;
    }
    status = msy_journal_write(&store->journal);
    if (status == MESHSYNC_OK) {
        msy_journaled_publish(store, msy_memtable_seal(store->memtable));
        msy_journaled_flush_for_readers(store);
    }
    return status;
}

void msy_journaled_flush_for_readers(struct journaled_store *store)
{
    /* A reader that does not follow the journal sees the commit only in the B-tree. */
    if (store->shown.behind || msy_lmdb_has_readers(store->tree)) {
        (void)msy_journaled_flush(store); /* On failure the next commit flushes again. */
    }
}

/* True if there is enough disk space to flush the memtable. */
static bool writer_has_disk(struct journaled_txn *txn)
{
    struct journaled_store *store = txn->store;
    uint64_t bytes = journaled_bytes(store);
    if (bytes <= store->reserved_bytes) {
        return true;
    }
    bytes += JOURNALED_RESERVE_BYTES;
    bool fits = msy_lmdb_has_disk(msy_encrypted_below(msy_store_on_disk(txn->tree)),
                                  JOURNALED_RESERVE_SHARE * bytes);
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
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_RESOURCE && !in_tree && !txn->head.uses_reserve &&
        !msy_lmdb_has_disk(msy_encrypted_below(msy_store_on_disk(txn->tree)), txn->bytes)) {
        status = MESHSYNC_E_DISK_FULL;
    }
    if (status == MESHSYNC_E_RESOURCE) {
        status = in_tree ? MESHSYNC_OK : writer_spill(txn);
    }
    if (status == MESHSYNC_OK) {
        status = msy_journaled_flush_commit(store, txn->tree, txn->bytes);
        txn->tree = NULL;
    }
    if (status != MESHSYNC_OK) {
        writer_discard(store);
        journaled_note(store, status);
    }
    return status;
}

meshsync_status msy_journaled_commit(struct msy_store_txn *base)
{
    struct journaled_txn *txn = journaled_txn(base);
    struct journaled_store *store = txn->store;
    if (base->mode == MSY_TXN_READ) {
        msy_journaled_end_read(txn);
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_journaled_settle(store);
    status = status == MESHSYNC_OK && txn->bytes > 0 ? writer_commit(txn) : status;
    if (status == MESHSYNC_OK && txn->bytes > 0) {
        __atomic_store_n(&store->commits_count, store->commits_count + 1, __ATOMIC_RELAXED);
        store->large = txn->bytes >= JOURNALED_LARGE_BYTES;
    }
    writer_end(txn);
    return status;
}

void msy_journaled_abort(struct msy_store_txn *base)
{
    struct journaled_txn *txn = journaled_txn(base);
    if (base->mode == MSY_TXN_READ) {
        msy_journaled_end_read(txn);
        return;
    }
    writer_discard(txn->store);
    writer_end(txn);
}

/* ---- Rows ---- */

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
    /* A repair goes to the B-tree, where the damaged row would still fail the reads beside it. */
    const bool repairs = txn->head.checked_tables != txn->store->head.checked_tables;
    return !txn->head.large && !repairs && txn->bytes < JOURNALED_LARGE_BYTES &&
           journaled_bytes(txn->store) <= txn->store->room_bytes;
}

/* Propagates a failure of the B-tree transaction to this transaction. Returns status. */
static meshsync_status writer_propagate(struct journaled_txn *txn, meshsync_status status)
{
    txn->head.failed = txn->tree->failed;
    return status;
}

meshsync_status msy_journaled_reserve(struct msy_store_txn *base, enum msy_table table,
                                      meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                      uint8_t **value)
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

meshsync_status msy_journaled_del(struct msy_store_txn *base, enum msy_table table,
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
