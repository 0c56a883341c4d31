/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the store operations on LMDB: transactions, gets, puts and cursors. */
#include "store/lmdb_store.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/error.h"
#include "fs/range_lock.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_map_size.h"
#include "store/lmdb_page_check.h"
#include "store/lmdb_size_limit.h"
#include "store/lmdb_small_tables.h"

/* Constants for estimating the space that a small entry needs. The header size is added to the
 * entry, and the sum is doubled because pages may be half empty. */
enum { LMDB_ENTRY_HEAD_BYTES = 16, LMDB_ENTRY_SPREAD = 2 };
/* Maximum attempts to begin a read transaction. An attempt fails only if other commits
 * intervene. */
enum { LMDB_RENEWS_MAX = 64 };
/* After this many leaves, a transaction puts them with a cursor, which starts at the last page. */
enum { LMDB_CURSOR_PUTS_MIN = 64 };

static struct msy_lmdb_store *lmdb_store(struct msy_store *store)
{
    return (struct msy_lmdb_store *)store;
}

static struct msy_lmdb_txn *lmdb_txn(struct msy_store_txn *txn)
{
    return (struct msy_lmdb_txn *)txn;
}

static struct msy_lmdb_iter *lmdb_iter(struct msy_store_iter *iter)
{
    return (struct msy_lmdb_iter *)iter;
}

/* Converts bytes to an MDB_val. Dropping const is safe, because LMDB only reads the bytes. */
static MDB_val lmdb_val(meshsync_bytes bytes)
{
    union {
        const uint8_t *read;
        void *any;
    } data = {.read = bytes.data};
    return (MDB_val){bytes.len, data.any};
}

static meshsync_bytes lmdb_bytes(const MDB_val *val)
{
    return (meshsync_bytes){val->mv_data, val->mv_size};
}

/* Returns the LMDB table that holds a key, and sets *place to the key as LMDB stores it. `bytes` is
 * a buffer that *place may point into. */
static MDB_dbi lmdb_place(const struct msy_lmdb_store *store, enum msy_table table,
                          meshsync_bytes key, uint8_t bytes[MSY_ROW_KEY_BYTES_MAX], MDB_val *place)
{
    if (msy_lmdb_is_row(store, table)) {
        *place = msy_row_key(bytes, table, key);
        return MSY_LMDB_MAIN;
    }
    *place = lmdb_val(key);
    return store->tables[table];
}

static bool lmdb_broken(struct msy_lmdb_store *store)
{
    return __atomic_load_n(&store->broken, __ATOMIC_ACQUIRE);
}

/* Converts the result of an LMDB call to a status, and records failures that make the transaction
 * unusable. */
static meshsync_status lmdb_result(struct msy_lmdb_txn *txn, int result)
{
    meshsync_status status = msy_lmdb_status(result);
    if (txn->head.mode != MSY_TXN_WRITE) {
        return status;
    }
    if (result == MSY_LMDB_ASSERTED) {
        __atomic_store_n(&txn->store->broken, true, __ATOMIC_RELEASE);
    }
    if (status != MESHSYNC_OK && result != MDB_NOTFOUND && result != MDB_KEYEXIST &&
        result != MSY_LMDB_BAD_KEY) {
        txn->head.failed = status;
    }
    return status;
}

/* Subtracts the estimated size of a put from txn->room_bytes. When that allowance runs out,
 * measures the real free space. The estimate can be a few pages too low. */
static meshsync_status lmdb_charge_space(struct msy_lmdb_txn *txn, size_t key_len, size_t value_len)
{
    struct msy_lmdb_store *store = txn->store;
    uint64_t entry = (uint64_t)key_len + value_len + LMDB_ENTRY_HEAD_BYTES;
    uint64_t need = entry > store->page_bytes / 2
                        ? (entry / store->page_bytes + 2) * store->page_bytes
                        : entry * LMDB_ENTRY_SPREAD;
    if (need <= txn->room_bytes) {
        txn->room_bytes -= need;
        return MESHSYNC_OK;
    }
    return msy_lmdb_check_room(txn, need);
}

static void lmdb_free_iters(struct msy_alloc *alloc, struct msy_lmdb_iter **list)
{
    while (*list != NULL) {
        struct msy_lmdb_iter *iter = *list;
        *list = iter->next;
        if (iter->cursor != NULL) {
            mdb_cursor_close(iter->cursor);
        }
        msy_free(alloc, iter, sizeof *iter);
    }
}

static void lmdb_empty_reader(struct msy_lmdb_txn *txn)
{
    for (unsigned i = 0; i < MSY_TABLE_COUNT; i++) {
        lmdb_free_iters(txn->store->alloc, &txn->idle[i]);
    }
    mdb_txn_abort(txn->txn); /* Accepts NULL. */
    txn->txn = NULL;
}

static void lmdb_free_reader(struct msy_lmdb_txn *txn)
{
    lmdb_empty_reader(txn);
    msy_free(txn->store->alloc, txn, sizeof *txn);
}

/* Grows the memory map after a writer in another process has extended the file beyond it. LMDB
 * replaces the map, so no other thread may be reading. */
static int lmdb_remap(struct msy_lmdb_store *store)
{
    int result = MDB_MAP_RESIZED;
    (void)pthread_mutex_lock(&store->lock);
    if (store->active_count == 1) {
        result = mdb_env_set_mapsize(store->env, msy_lmdb_map_more(store->env));
        store->unmapped = result != MDB_SUCCESS;
        if (result == MDB_SUCCESS) {
            msy_tree_map(store);
        }
    }
    (void)pthread_mutex_unlock(&store->lock);
    return result;
}

static int lmdb_renew(struct msy_lmdb_txn *txn)
{
    return txn->txn != NULL ? mdb_txn_renew(txn->txn)
                            : mdb_txn_begin(txn->store->env, NULL, MDB_RDONLY, &txn->txn);
}

/*
 * Checks that a new snapshot is consistent. An LMDB reader first records the number n of the last
 * commit. It then copies the table roots from that commit's meta page, which commit n + 2
 * overwrites. A reader that is delayed between the two steps may therefore copy newer roots. Its
 * next snapshot could then appear to go back in time. The snapshot is valid only if commit n + 2
 * still does not exist after the roots are copied. The number of a commit may also become visible
 * before or after the rest of its meta page, so the roots must be the same when read again.
 */
static bool lmdb_is_consistent(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_store *store = txn->store;
    uint8_t first[sizeof txn->root]; /* Its padding is zeroed. */
    MDB_envinfo info;
    memcpy(first, &txn->root, sizeof first);
    msy_lmdb_fence(); /* Also publishes the reader's slot before the check. */
    if (store->head.read_only ? !msy_lmdb_announce(txn)
                              : mdb_env_info(store->env, &info) != MDB_SUCCESS ||
                                    info.me_last_txnid > mdb_txn_id(txn->txn) + 1) {
        return false;
    }
    (void)msy_tree_begin(txn); /* The caller has the result for the same roots. */
    const bool is_same = memcmp(first, (const uint8_t *)&txn->root, sizeof first) == 0;
    if (!is_same && store->head.read_only) {
        msy_lmdb_withdraw(txn);
    }
    return is_same;
}

static int lmdb_renew_consistent(struct msy_lmdb_txn *txn)
{
    for (unsigned tries = 0; tries < LMDB_RENEWS_MAX; tries++) {
        int result = lmdb_renew(txn);
        if (result != MDB_SUCCESS) {
            return result;
        }
        result = msy_tree_begin(txn);
        if (lmdb_is_consistent(txn)) {
            if (result != MDB_SUCCESS && txn->store->head.read_only) {
                msy_lmdb_withdraw(txn);
            }
            return result;
        }
        mdb_txn_reset(txn->txn);
    }
    return EAGAIN;
}

/* Begins or renews a read transaction. After a failure, applies the matching remedy and retries
 * once. The remedies are freeing the reader slots of dead processes, growing the memory map, and
 * clearing LMDB's fatal flag. */
static int lmdb_start_reader(struct msy_lmdb_txn *txn)
{
    MDB_env *env = txn->store->env;
    int result = MDB_SUCCESS;
    for (unsigned tries = 0; tries < 2; tries++) {
        result = lmdb_renew_consistent(txn);
        if (result == MDB_READERS_FULL) {
            int dead = 0;
            (void)mdb_reader_check(env, &dead); /* If it fails, the slots stay full. */
        } else if (result == MDB_MAP_RESIZED) {
            int mapped = lmdb_remap(txn->store);
            if (mapped != MDB_SUCCESS) {
                return mapped;
            }
        } else if (result == MDB_PANIC) {
            msy_lmdb_clear_panic(txn->store);
        } else {
            return result;
        }
    }
    return result;
}

/* Keeps a read transaction for reuse, or frees it if the idle list is full. */
static void lmdb_release_reader(struct msy_lmdb_txn *txn, bool reusable)
{
    struct msy_lmdb_store *store = txn->store;
    (void)pthread_mutex_lock(&store->lock);
    store->active_count--;
    bool keep = reusable && store->idle_count < MSY_LMDB_IDLE_MAX;
    if (keep) {
        txn->next = store->idle;
        store->idle = txn;
        store->idle_count++;
    }
    (void)pthread_mutex_unlock(&store->lock);
    if (!keep) {
        lmdb_free_reader(txn);
    }
}

/* Increments the count of active readers. Returns an idle read transaction for reuse, or NULL if
 * there is none. */
static struct msy_lmdb_txn *lmdb_take_reader(struct msy_lmdb_store *store, bool *unmapped)
{
    (void)pthread_mutex_lock(&store->lock);
    struct msy_lmdb_txn *txn = store->idle;
    *unmapped = store->unmapped;
    if (*unmapped) {
        txn = NULL;
    } else {
        store->active_count++;
    }
    if (txn != NULL) {
        store->idle = txn->next;
        store->idle_count--;
    }
    (void)pthread_mutex_unlock(&store->lock);
    return txn;
}

static meshsync_status lmdb_begin_read(struct msy_lmdb_store *store, struct msy_store_txn **out)
{
    if (store->overwritten) {
        return MESHSYNC_E_IO;
    }
    bool unmapped = false;
    struct msy_lmdb_txn *txn = lmdb_take_reader(store, &unmapped);
    if (unmapped) {
        return MESHSYNC_E_RESOURCE;
    }
    if (txn == NULL) {
        txn = msy_new(store->alloc, sizeof *txn);
        if (txn == NULL) {
            (void)pthread_mutex_lock(&store->lock);
            store->active_count--;
            (void)pthread_mutex_unlock(&store->lock);
            return MESHSYNC_E_NO_MEMORY;
        }
        txn->store = store;
    }
    txn->next = NULL;
    txn->users = 1;
    int result = lmdb_start_reader(txn);
    if (result != MDB_SUCCESS) {
        lmdb_release_reader(txn, false);
        return msy_lmdb_status(result);
    }
    *out = &txn->head;
    return MESHSYNC_OK;
}

static void lmdb_stop_writing(struct msy_lmdb_store *store)
{
    (void)pthread_mutex_lock(&store->lock);
    store->writing = false;
    (void)pthread_mutex_unlock(&store->lock);
}

static meshsync_status lmdb_begin_write(struct msy_lmdb_store *store, struct msy_store_txn **out)
{
    if (lmdb_broken(store)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    /* Check for another write transaction first. LMDB would wait for that transaction, and would
     * deadlock if this thread owns it. */
    (void)pthread_mutex_lock(&store->lock);
    bool busy = store->writing;
    store->writing = true;
    (void)pthread_mutex_unlock(&store->lock);
    if (busy) {
        return MESHSYNC_E_BUSY;
    }
    meshsync_status status = msy_lmdb_status(msy_lmdb_root_restore(store));
    status = status == MESHSYNC_OK ? msy_lmdb_pin_readers(store) : status;
    if (status != MESHSYNC_OK) {
        lmdb_stop_writing(store);
        return status;
    }
    struct msy_lmdb_txn *txn = &store->writer;
    txn->store = store;
    txn->room_bytes = 0;
    txn->puts_count = 0;
    txn->deleted = false;
    int result = mdb_txn_begin(store->env, NULL, 0, &txn->txn);
    if (result == MDB_SUCCESS) {
        result = msy_tree_begin_write(txn);
        if (result != MDB_SUCCESS) {
            mdb_txn_abort(txn->txn);
        }
    }
    if (result != MDB_SUCCESS) {
        txn->txn = NULL;
        lmdb_stop_writing(store);
        return msy_lmdb_status(result);
    }
    *out = &txn->head;
    return MESHSYNC_OK;
}

static meshsync_status lmdb_begin(struct msy_store *store, enum msy_txn_mode mode,
                                  struct msy_store_txn **txn)
{
    return mode == MSY_TXN_WRITE ? lmdb_begin_write(lmdb_store(store), txn)
                                 : lmdb_begin_read(lmdb_store(store), txn);
}

static void lmdb_end_read(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_txn *pin = txn->pin;
    if (pin != NULL) {
        MSY_ASSERT(txn->iters_open == 0);
        txn->txn = NULL;
        lmdb_free_reader(txn);
        txn = pin;
    }
    if (__atomic_sub_fetch(&txn->users, 1, __ATOMIC_ACQ_REL) > 0) {
        return; /* The last user ends the shared transaction. */
    }
    if (txn->store->head.read_only) {
        msy_lmdb_withdraw(txn);
    }
    msy_lmdb_fence(); /* All reads end before the writer may reuse their pages. */
    mdb_txn_reset(txn->txn);
    /* If a cursor is still open, leak the transaction, because the cursor refers to it. */
    MSY_ASSERT(txn->iters_open == 0);
    if (txn->iters_open == 0) {
        lmdb_release_reader(txn, true);
    }
}

/* Closes a writer's cursors before the transaction ends, because LMDB would free them. The iterator
 * objects are kept for reuse. */
static void lmdb_close_writer_iters(struct msy_lmdb_txn *txn)
{
    MSY_ASSERT(txn->iters_open == 0);
    for (unsigned i = 0; i < MSY_TABLE_COUNT; i++) {
        while (txn->idle[i] != NULL) {
            struct msy_lmdb_iter *iter = txn->idle[i];
            txn->idle[i] = iter->next;
            mdb_cursor_close(iter->cursor);
            iter->cursor = NULL;
            iter->next = txn->spare;
            txn->spare = iter;
        }
    }
}

static void lmdb_abort(struct msy_store_txn *base)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    if (base->mode != MSY_TXN_WRITE) {
        lmdb_end_read(txn);
        return;
    }
    if (!lmdb_broken(txn->store)) {
        lmdb_close_writer_iters(txn);
        mdb_txn_abort(txn->txn);
        txn->txn = NULL;
    }
    lmdb_stop_writing(txn->store);
}

static meshsync_status lmdb_commit(struct msy_store_txn *base)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    if (base->mode != MSY_TXN_WRITE) {
        lmdb_end_read(txn);
        return MESHSYNC_OK;
    }
    lmdb_close_writer_iters(txn);
    const int result = msy_lmdb_commit_checked(txn);
    if (result == MSY_LMDB_ASSERTED) {
        __atomic_store_n(&txn->store->broken, true, __ATOMIC_RELEASE);
    } else {
        txn->txn = NULL;
    }
    if (result == EIO || result == MDB_PANIC) {
        __atomic_store_n(&txn->store->unsure, true, __ATOMIC_RELEASE);
    }
    lmdb_stop_writing(txn->store);
    return msy_lmdb_status(result);
}

/* Validates, for a writer, the pages that LMDB will read for this key. */
static int lmdb_validate(struct msy_lmdb_txn *txn, enum msy_table table, const MDB_val *key,
                         bool beside)
{
    return msy_tree_validate(
        txn, msy_lmdb_is_row(txn->store, table) ? MSY_TABLE_COUNT : (unsigned)table, key, beside);
}

static meshsync_status lmdb_get(struct msy_store_txn *base, enum msy_table table,
                                meshsync_bytes key, meshsync_bytes *value)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    uint8_t bytes[MSY_ROW_KEY_BYTES_MAX];
    MDB_val key_val;
    MDB_val value_val;
    MDB_dbi place = lmdb_place(txn->store, table, key, bytes, &key_val);
    if (msy_lmdb_walks(txn)) {
        return msy_lmdb_status(msy_tree_seek(
            txn, place == MSY_LMDB_MAIN ? MSY_TABLE_COUNT : (unsigned)table, &key_val, value));
    }
    int result =
        base->mode == MSY_TXN_WRITE ? lmdb_validate(txn, table, &key_val, false) : MDB_SUCCESS;
    result = result == MDB_SUCCESS ? msy_lmdb_get(txn->txn, place, &key_val, &value_val) : result;
    if (result == MDB_SUCCESS) {
        *value = lmdb_bytes(&value_val);
    } else {
        result = msy_tree_check_search(
            txn, place == MSY_LMDB_MAIN ? MSY_TABLE_COUNT : (unsigned)table, &key_val, result);
    }
    return lmdb_result(txn, result);
}

static unsigned lmdb_flags(enum msy_put_mode mode)
{
    return mode == MSY_PUT_APPEND ? MDB_RESERVE | MDB_APPEND : MDB_RESERVE;
}

static meshsync_status lmdb_reserve(struct msy_store_txn *base, enum msy_table table,
                                    meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                    uint8_t **value)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    meshsync_status status = lmdb_charge_space(txn, key.len, value_len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (table == MSY_TABLE_STATE && !txn->deleted && ++txn->puts_count > LMDB_CURSOR_PUTS_MIN) {
        struct msy_store_iter *iter = NULL;
        status = msy_store_iter_open(base, table, &iter); /* An idle cursor keeps its position. */
        status =
            status == MESHSYNC_OK ? msy_lmdb_put_next(iter, key, value_len, mode, value) : status;
        msy_store_iter_close(iter);
        return status;
    }
    uint8_t bytes[MSY_ROW_KEY_BYTES_MAX];
    MDB_val key_val;
    MDB_val value_val = {value_len, NULL};
    MDB_dbi place = lmdb_place(txn->store, table, key, bytes, &key_val);
    int result = lmdb_validate(txn, table, &key_val, false);
    if (result == MDB_SUCCESS) {
        result = msy_lmdb_put(txn->txn, place, &key_val, &value_val, lmdb_flags(mode));
    }
    if (result == MDB_SUCCESS) {
        *value = value_val.mv_data;
    }
    return lmdb_result(txn, result);
}

meshsync_status msy_lmdb_put_next(struct msy_store_iter *iter, meshsync_bytes key, size_t value_len,
                                  enum msy_put_mode mode, uint8_t **value)
{
    MDB_val key_val = lmdb_val(key);
    MDB_val value_val = {value_len, NULL};
    struct msy_lmdb_checked *checked = &lmdb_txn(iter->txn)->checked[iter->table];
    MDB_cursor *cursor = lmdb_iter(iter)->cursor;
    int result = MDB_KEYEXIST;
    /* If the previous key was past the end of the table, the last pages are validated. An append
     * then starts a new page instead of splitting a full one. */
    if (checked->leaf != NULL && checked->end.data == NULL && !checked->unordered &&
        checked->index == msy_page_count(checked->leaf)) {
        result = msy_lmdb_cursor_put(cursor, &key_val, &value_val, lmdb_flags(MSY_PUT_APPEND));
        checked->unordered = result == MDB_KEYEXIST;
    }
    if (result == MDB_KEYEXIST) {
        result = lmdb_validate(lmdb_txn(iter->txn), iter->table, &key_val, false);
        result = result == MDB_SUCCESS
                     ? msy_lmdb_cursor_put(cursor, &key_val, &value_val, lmdb_flags(mode))
                     : result;
    }
    if (result == MDB_SUCCESS) {
        *value = value_val.mv_data;
    }
    return lmdb_result(lmdb_txn(iter->txn), result);
}

static meshsync_status lmdb_del(struct msy_store_txn *base, enum msy_table table,
                                meshsync_bytes key)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    uint8_t bytes[MSY_ROW_KEY_BYTES_MAX];
    MDB_val key_val;
    MDB_dbi place = lmdb_place(txn->store, table, key, bytes, &key_val);
    int result = lmdb_validate(txn, table, &key_val, true);
    txn->deleted = true; /* This invalidates the positions of cursors. */
    return lmdb_result(txn,
                       result == MDB_SUCCESS ? msy_lmdb_del(txn->txn, place, &key_val) : result);
}

meshsync_status msy_lmdb_remove(struct msy_store_txn *base, enum msy_table table)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    return lmdb_result(txn, msy_lmdb_drop(txn->txn, txn->store->tables[table]));
}

/* Returns a spare iterator object, or allocates one. */
static struct msy_lmdb_iter *lmdb_new_iter(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_iter *iter = txn->spare;
    if (iter != NULL) {
        txn->spare = iter->next;
        return iter;
    }
    return msy_new(txn->store->alloc, sizeof *iter);
}

/* Positions a new or idle cursor before the first entry. */
static int lmdb_iter_begin(struct msy_lmdb_txn *txn, enum msy_table table,
                           struct msy_lmdb_iter *iter)
{
    bool row = msy_lmdb_is_row(txn->store, table);
    iter->way.txn = NULL;
    iter->way.table = row ? MSY_TABLE_COUNT : table;
    iter->steps = false;
    iter->next = NULL;
    if (msy_lmdb_walks(txn)) {
        return msy_tree_enter(txn, iter->way.table, &iter->way);
    }
    if (iter->cursor != NULL) {
        /* Reuse the idle cursor. A reader's cursor belongs to an earlier snapshot and must be
         * renewed. A writer's cursor already belongs to this transaction. */
        return txn->head.mode == MSY_TXN_READ ? msy_lmdb_cursor_renew(txn->txn, iter->cursor)
                                              : MDB_SUCCESS;
    }
    MDB_dbi place = row ? MSY_LMDB_MAIN : txn->store->tables[table];
    int result = msy_lmdb_cursor_open(txn->txn, place, &iter->cursor);
    if (result != MDB_SUCCESS) {
        iter->cursor = NULL;
    }
    return result;
}

static meshsync_status lmdb_iter_open(struct msy_store_txn *base, enum msy_table table,
                                      struct msy_store_iter **out)
{
    struct msy_lmdb_txn *txn = lmdb_txn(base);
    struct msy_lmdb_iter *iter = txn->idle[table];
    if (iter != NULL) {
        txn->idle[table] = iter->next;
    } else {
        iter = lmdb_new_iter(txn);
    }
    if (iter == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    int result = lmdb_iter_begin(txn, table, iter);
    if (result != MDB_SUCCESS) {
        lmdb_free_iters(txn->store->alloc, &iter);
        return msy_lmdb_status(result);
    }
    txn->iters_open++;
    *out = &iter->head;
    return MESHSYNC_OK;
}

static void lmdb_iter_close(struct msy_store_iter *base)
{
    struct msy_lmdb_iter *iter = lmdb_iter(base);
    struct msy_lmdb_txn *txn = lmdb_txn(base->txn);
    iter->next = txn->idle[base->table];
    txn->idle[base->table] = iter;
    txn->iters_open--;
}

static int lmdb_cursor_move(struct msy_lmdb_iter *iter, enum msy_store_move move, MDB_val *key,
                            MDB_val *value)
{
    switch (move) {
    case MSY_MOVE_FIRST: return msy_lmdb_iter_get(iter, key, value, MDB_FIRST);
    case MSY_MOVE_LAST: return msy_lmdb_iter_get(iter, key, value, MDB_LAST);
    case MSY_MOVE_AT_LEAST: return msy_lmdb_iter_get(iter, key, value, MDB_SET_RANGE);
    case MSY_MOVE_NEXT: return msy_lmdb_iter_get(iter, key, value, MDB_NEXT);
    case MSY_MOVE_PREV: return msy_lmdb_iter_get(iter, key, value, MDB_PREV);
    case MSY_MOVE_BEFORE: {
        int result = msy_lmdb_iter_get(iter, key, value, MDB_SET_RANGE);
        if (result == MDB_SUCCESS) {
            return msy_lmdb_iter_back(iter, key, value);
        }
        if (result == MDB_NOTFOUND) {
            return msy_lmdb_iter_get(iter, key, value, MDB_LAST);
        }
        return result;
    }
    }
    return EINVAL;
}

/* Before a writer's cursor moves, validates the pages that LMDB will read. This includes the pages
 * for one further step in either direction. */
static int lmdb_validate_move(const struct msy_store_iter *base, enum msy_store_move move,
                              meshsync_bytes key)
{
    uint8_t max_key[MSY_ROW_KEY_BYTES_MAX];
    struct msy_lmdb_txn *txn = lmdb_txn(base->txn);
    uint8_t bytes[MSY_ROW_KEY_BYTES_MAX];
    MDB_val place;
    if (base->txn->mode != MSY_TXN_WRITE || move == MSY_MOVE_NEXT || move == MSY_MOVE_PREV) {
        return MDB_SUCCESS;
    }
    if (move == MSY_MOVE_FIRST || move == MSY_MOVE_LAST) {
        memset(max_key, 0xff, sizeof max_key);
        key = (meshsync_bytes){max_key, move == MSY_MOVE_FIRST ? 0 : sizeof max_key};
    }
    (void)lmdb_place(txn->store, base->table, key, bytes, &place);
    return lmdb_validate(txn, base->table, &place, true);
}

meshsync_status msy_lmdb_move_slowly(struct msy_store_iter *base, enum msy_store_move move,
                                     meshsync_bytes key, meshsync_bytes *found_key,
                                     meshsync_bytes *value)
{
    struct msy_lmdb_iter *iter = lmdb_iter(base);
    const struct msy_lmdb_store *store = lmdb_txn(base->txn)->store;
    MDB_val key_val = lmdb_val(key);
    MDB_val value_val = {0, NULL};
    bool row = msy_lmdb_is_row(store, base->table);
    int result = lmdb_validate_move(base, move, key);
    if (result == MDB_SUCCESS) {
        result = row ? msy_row_move(iter, base->table, move, &key_val, &value_val)
                     : lmdb_cursor_move(iter, move, &key_val, &value_val);
    }
    if (result == MDB_SUCCESS) {
        *found_key = lmdb_bytes(&key_val);
        *value = lmdb_bytes(&value_val);
        result = lmdb_validate_move(base, MSY_MOVE_AT_LEAST, *found_key);
    }
    meshsync_status status = lmdb_result(lmdb_txn(base->txn), result);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

static meshsync_status lmdb_get_stats(struct msy_store *base, struct msy_store_stats *stats)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(base, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_snapshot_stats(txn, stats);
        msy_store_abort(txn);
    }
    return status;
}

static meshsync_status lmdb_sweep_readers(struct msy_store *base, uint32_t *freed)
{
    int dead = 0;
    int result = mdb_reader_check(lmdb_store(base)->env, &dead);
    if (result == MDB_SUCCESS && dead > 0) {
        *freed = (uint32_t)dead;
    }
    return msy_lmdb_status(result);
}

/* Duplicates the data file's descriptor, so that the clean-shutdown marker can be computed after
 * LMDB closes the file. Returns -1 if no marker should be written. */
static int lmdb_keep_file(struct msy_lmdb_store *store)
{
    int fd = -1;
    if (!store->opened || store->head.read_only ||
        __atomic_load_n(&store->unsure, __ATOMIC_ACQUIRE) ||
        mdb_env_get_fd(store->env, &fd) != MDB_SUCCESS) {
        return -1;
    }
    return fcntl(fd, F_DUPFD_CLOEXEC, 0);
}

static void lmdb_mark(struct msy_lmdb_store *store, int fd)
{
    struct msy_lmdb_file file;
    if (fd >= 0 && msy_lmdb_check_roots(fd, &file, NULL) == MESHSYNC_OK) {
        msy_lmdb_mark_write(store->lock_fd, &file);
    }
    if (fd >= 0) {
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
}

void msy_lmdb_close(struct msy_store *base)
{
    struct msy_lmdb_store *store = lmdb_store(base);
    msy_lmdb_unpin_all(store);
    MSY_ASSERT(store->active_count == 0 && !store->writing);
    if (store->active_count != 0 || store->writing || lmdb_broken(store)) {
        /* The store is still in use, or a write was interrupted, so leak the store. The writer lock
         * stays held, so this process can never open the folder for writing again. */
        return;
    }
    while (store->idle != NULL) {
        struct msy_lmdb_txn *txn = store->idle;
        store->idle = txn->next;
        lmdb_free_reader(txn);
    }
    lmdb_free_iters(store->alloc, &store->writer.spare);
    if (store->env != NULL) {
        int fd = lmdb_keep_file(store);
        msy_fs_release_locks(store->head.read_only ? -1 : store->data_fd); /* LMDB closes it. */
        mdb_env_close(store->env);
        lmdb_mark(store, fd);
    }
    msy_free(store->alloc, store->covered, (size_t)store->page_bytes / 2);
    msy_lmdb_checksum_cache_free(store);
    msy_fs_close_locked(store->barring_fd);
    msy_fs_close_locked(store->readers_fd);
    msy_fs_close_locked(store->head.read_only ? store->data_fd : -1);
    msy_fs_lease_release(&store->lease,
                         store->lease.is_held != 0 && msy_lmdb_mark_is_absent(store->lease.dir_fd));
    msy_fs_close_locked(store->lock_fd); /* The writer lock is released last. */
    (void)pthread_mutex_destroy(&store->lock);
    msy_free(store->alloc, store, sizeof *store);
}

const struct msy_store_ops msy_lmdb_ops = {
    .close = msy_lmdb_close,
    .begin = lmdb_begin,
    .commit = lmdb_commit,
    .abort = lmdb_abort,
    .get = lmdb_get,
    .reserve = lmdb_reserve,
    .del = lmdb_del,
    .iter_open = lmdb_iter_open,
    .iter_close = lmdb_iter_close,
    .move = msy_lmdb_move,
    .get_stats = lmdb_get_stats,
    .sweep_readers = lmdb_sweep_readers,
    .share = msy_lmdb_share,
    .look = msy_lmdb_look,
    .checksum_ok = msy_lmdb_checksum_ok,
    .spare = msy_lmdb_spare,
};

void msy_store_library(int *major, int *minor, int *patch)
{
    (void)mdb_version(major, minor, patch);
}
