/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a read-only store follow the journal of the process that owns the folder.
 *
 * The owner shows durable records by a lock on the data file, far past its end. The lock's start
 * identifies the series, and its length counts the records. At each snapshot, a reader replays the
 * new ones into its own memtable. Unlike a stored counter, the lock vanishes with a killed owner.
 *
 * If there is no lock, the reader replays the journal as crash recovery would. It need not look
 * again until the B-tree changes, because an owner that finds readers when it sets the lock commits
 * to the B-tree before it uses the journal.
 */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/error.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/range_lock.h"
#include "store/encrypted.h"
#include "store/lmdb_store.h"
#include "store/reader_watch.h"

/* The lock stays in this range, which ends where the locks of readers begin. */
#define TAIL_FROM (INT64_C(1) << 61)
#define TAIL_TO (INT64_C(1) << 62)

/* A try fails only if the owner commits to the B-tree meanwhile, which takes a sync, or
 * after a pause for its flush. */
enum { TAIL_TRIES_MAX = 1000 };

/* The gaps keep the kernel from joining the lock of a new series to a later one. */
static int64_t tail_start(uint64_t base)
{
    return TAIL_FROM + 1 + 2 * (int64_t)(base >> 32);
}

/* Finds another owner's lock. Its l_type is F_UNLCK if there is none. */
static bool tail_query(const struct journaled_store *store, struct flock *lock)
{
    *lock = (struct flock){.l_type = F_RDLCK, .l_start = TAIL_FROM, .l_len = TAIL_TO - TAIL_FROM};
    return msy_fs_test_lock(((const struct msy_lmdb_store *)store->tree)->data_fd, lock) == 0;
}

/* ---- The owner ---- */

static bool tail_lock(const struct journaled_shown *shown, short type, int64_t from, int64_t to)
{
    struct flock lock = {.l_type = type, .l_start = from, .l_len = to - from};
    return msy_fs_set_lock(shown->fd, &lock) == 0;
}

bool msy_journaled_show_series(struct journaled_store *store, uint64_t base)
{
    struct journaled_shown *shown = &store->shown;
    const int64_t start = tail_start(base);
    struct flock other;
    /* A dying owner may still hold its lock. LMDB's descriptor would survive in a forked child. */
    if (shown->fd < 0 && tail_query(store, &other) && other.l_type == F_UNLCK) {
        shown->fd = openat(store->journal.folder_fd, MSY_LMDB_DATA_NAME, O_RDWR | O_CLOEXEC);
        msy_inherit_register(shown->fd);
    }
    if (shown->fd < 0 || base == 0) {
        return false;
    }
    if (base != shown->base) {
        /* In this order, there is always a lock, and it never counts records of the new series. */
        if (!tail_lock(shown, F_WRLCK, start, start + 1) ||
            !tail_lock(shown, F_UNLCK, start + 1, TAIL_TO) ||
            !tail_lock(shown, F_UNLCK, TAIL_FROM, start)) {
            return false;
        }
        shown->unnoticed = shown->base == 0 && msy_lmdb_has_any_readers(store->tree);
        shown->base = base;
    }
    return !shown->unnoticed;
}

bool msy_journaled_show_records(const struct journaled_store *store)
{
    const int64_t start = tail_start(store->shown.base);
    return tail_lock(&store->shown, F_WRLCK, start, start + 1 + (int64_t)store->journal.count);
}

void msy_journaled_show_nothing(struct journaled_store *store)
{
    if (store->shown.fd >= 0) {
        msy_fs_close_locked(store->shown.fd);
    }
    store->shown = (struct journaled_shown){.fd = -1};
}

/* ---- A reader ---- */

meshsync_status msy_journaled_replay_row(void *user, const struct msy_memtable_row *row)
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

/* Returns the number of durable records. A series that the lock does not name has none yet. */
static uint64_t tail_count(const struct flock *lock, uint64_t base)
{
    return lock->l_start == tail_start(base) ? (uint64_t)lock->l_len - 1 : 0;
}

/* Starts again with an empty memtable. Open snapshots keep the old one. */
static meshsync_status tail_restart(struct journaled_store *store)
{
    struct msy_memtable *old = store->memtable;
    struct msy_memtable_row first = {0};
    if (msy_memtable_next_written(old, &first)) {
        struct msy_memtable *empty = msy_memtable_new(store->alloc);
        if (empty == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)pthread_mutex_lock(&store->lock);
        store->memtable = empty;
        (void)pthread_mutex_unlock(&store->lock);
        msy_memtable_release(old);
    }
    store->tail.at = store->tail.checkpoint.from;
    return MESHSYNC_OK;
}

/* Checks that the B-tree is complete, for a reader that cannot open the journal. */
static meshsync_status tail_do_without(struct journaled_store *store, const struct flock *lock,
                                       meshsync_error *error)
{
    struct journaled_access *access = &store->access;
    const struct msy_journal_position *from = &store->tail.checkpoint.from;
    struct stat file;
    const bool has_records =
        lock->l_type != F_UNLCK
            ? tail_count(lock, from->base) > 0
            : msy_journal_count_read(access->count_fd, from->base) > 0 ||
                  (fstatat(store->journal.folder_fd, store->journal.name, &file, 0) == 0 &&
                   file.st_size > 0);
    if (from->salt == 0 && (access->gets_flushes || !has_records)) {
        access->gets_flushes = access->wants_flushes;
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_fail_errno(error, msy_fs_status(access->failure), access->failure,
                       "cannot open the journal, which has the latest commits; give it the "
                       "permissions of data.mdb, or open the node for writing once");
    if (lock->l_type == F_UNLCK || access->pause == NULL) {
        return status;
    }
    access->pause();
    return MESHSYNC_E_BUSY;
}

/* Replays the journal as crash recovery would. */
static meshsync_status tail_recover(struct journaled_store *store, meshsync_error *error)
{
    struct journaled_tail *tail = &store->tail;
    const uint64_t durable =
        msy_journal_count_read(store->access.count_fd, tail->checkpoint.from.base);
    store->journal.durable = durable > store->journal.durable ? durable : store->journal.durable;
    const meshsync_status status =
        msy_journal_read(&store->journal, &tail->checkpoint, msy_journaled_replay_row,
                         store->memtable, &tail->at, error);
    tail->missing_count = durable > tail->at.count ? durable - tail->at.count : 0;
    if (status == MESHSYNC_OK && store->access.count_fd < 0 &&
        msy_fs_access(store->journal.folder_fd, MSY_LMDB_LOCK_NAME, F_OK) != 0 && errno == ENOENT) {
        tail->missing_count = msy_journal_has_remains(&store->journal, &tail->at) ? 1 : 0;
    }
    return status;
}

/* Replays the records that complete a B-tree snapshot with this checkpoint. */
static meshsync_status tail_replay(struct journaled_store *store,
                                   const struct msy_journal_checkpoint *checkpoint,
                                   const struct flock *lock, meshsync_error *error)
{
    struct journaled_tail *tail = &store->tail;
    /* Dropping the rows that the B-tree has gained keeps the memtable as small as the owner's. */
    const bool continues = tail->state == TAIL_FOLLOWING && lock->l_type != F_UNLCK &&
                           checkpoint->from.base == tail->checkpoint.from.base &&
                           checkpoint->from.count == tail->checkpoint.from.count;
    uint64_t count = tail_count(lock, checkpoint->from.base);
    count = count > checkpoint->required ? count : checkpoint->required;
    store->journal.corrects_reads = true;
    store->journal.durable = count;
    tail->checkpoint = *checkpoint;
    if (!continues && tail_restart(store) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the journal");
    }
    tail->missing_count = 0;
    if (lock->l_type != F_UNLCK && count <= tail->at.count &&
        (continues || store->journal.read_fd >= 0)) {
        return MESHSYNC_OK;
    }
    if (store->head.encrypted && tail->at.count == checkpoint->from.count) {
        const bool is_plain = msy_fs_access(store->journal.folder_fd, MSY_JOURNAL_NAME, F_OK) == 0;
        store->journal.name = is_plain ? MSY_JOURNAL_NAME : MSY_JOURNAL_ENCRYPTED_NAME;
    }
    const bool wanted_flushes = store->access.wants_flushes;
    msy_journaled_attach(store);
    if (store->access.failure != 0) {
        /* `lock` must be newer than the request for flushes. */
        return store->access.wants_flushes != wanted_flushes ? MESHSYNC_E_BUSY
                                                             : tail_do_without(store, lock, error);
    }
    return lock->l_type == F_UNLCK
               ? tail_recover(store, error)
               : msy_journal_follow(&store->journal, count, msy_journaled_replay_row,
                                    store->memtable, &tail->at, error);
}

/* Brings the memtable up to date for a B-tree snapshot. Returns E_BUSY if a newer one is needed. */
static meshsync_status tail_catch_up(struct journaled_store *store, struct msy_store_txn *rows,
                                     meshsync_error *error)
{
    struct journaled_tail *tail = &store->tail;
    struct msy_store_txn *tree = msy_encrypted_below(rows);
    struct msy_journal_checkpoint checkpoint = tail->checkpoint;
    struct flock lock;
    const bool is_known = tail->state != TAIL_UNKNOWN && tail->commit == msy_lmdb_txn_id(tree);
    if (is_known && tail->state == TAIL_COMPLETE) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        is_known ? MESHSYNC_OK : msy_journaled_checkpoint(store, rows, &checkpoint);
    if (status != MESHSYNC_OK || !tail_query(store, &lock)) {
        status = status != MESHSYNC_OK ? status : MESHSYNC_E_IO;
        return msy_fail(error, status, "cannot read the last commit: %s",
                        meshsync_strerror(status));
    }
    if (!msy_lmdb_is_newest(tree)) {
        return MESHSYNC_E_BUSY; /* The lock may describe a later series. */
    }
    const bool follows = lock.l_type != F_UNLCK;
    status = tail_replay(store, &checkpoint, &lock, error);
    tail->state = TAIL_UNKNOWN;
    /* Records vanish legitimately after a B-tree commit, and when the owner closes the store. */
    if (((status != MESHSYNC_OK || !follows) && !msy_lmdb_is_newest(tree)) ||
        (status != MESHSYNC_OK && follows && tail_query(store, &lock) && lock.l_type == F_UNLCK)) {
        return MESHSYNC_E_BUSY;
    }
    if (status == MESHSYNC_OK) {
        msy_memtable_commit(store->memtable);
        tail->state = follows ? TAIL_FOLLOWING : TAIL_COMPLETE;
        tail->commit = msy_lmdb_txn_id(tree);
        store->access.missing_count = tail->missing_count;
    }
    return status;
}

meshsync_status msy_journaled_tail_begin(struct journaled_store *store, struct msy_store_txn **out,
                                         meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_BUSY;
    int cancel = 0; /* A thread that is cancelled while it reads the journal would keep the lock. */
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    (void)pthread_mutex_lock(&store->turn);
    status = msy_journaled_reader_is_lost(store) ? MESHSYNC_E_STATE : status;
    for (int i = 0; i < TAIL_TRIES_MAX && status == MESHSYNC_E_BUSY; i++) {
        status = msy_store_begin(store->rows, MSY_TXN_READ, out);
        if (status == MESHSYNC_OK && msy_journaled_reader_went_back(store, *out)) {
            status = MESHSYNC_E_STATE;
        }
        status = status == MESHSYNC_OK ? tail_catch_up(store, *out, error)
                                       : msy_fail(error, status, "%s", meshsync_strerror(status));
        if (status != MESHSYNC_OK) {
            msy_store_abort(*out);
            *out = NULL;
        }
    }
    if (status == MESHSYNC_E_BUSY && store->access.failure != 0) {
        status = msy_fail_errno(error, msy_fs_status(store->access.failure), store->access.failure,
                                "cannot open the journal, and its owner does not flush it");
    } else if (status == MESHSYNC_E_BUSY) {
        (void)msy_fail(error, status, "the store changes too fast to be read; try again");
    } else if (status == MESHSYNC_OK &&
               msy_journaled_overlay(store, msy_memtable_share(store->memtable), out) !=
                   MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for a snapshot");
    } else if (status == MESHSYNC_OK && !msy_journaled_reader_accepts(store, *out)) {
        msy_store_abort(*out);
        *out = NULL;
        status = MESHSYNC_E_STATE;
    }
    msy_store_notice_replayed(&store->head);
    (void)pthread_mutex_unlock(&store->turn);
    (void)pthread_setcancelstate(cancel, NULL);
    return status;
}

meshsync_status msy_journaled_tail_open(struct journaled_store *store, meshsync_error *error)
{
    struct msy_store_txn *first = NULL;
    struct flock lock;
    store->access.count_fd = openat(store->journal.folder_fd, MSY_LMDB_LOCK_NAME,
                                    O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    const meshsync_status status = msy_journaled_tail_begin(store, &first, error);
    msy_store_abort(first);
    if (status == MESHSYNC_E_NO_MEMORY && store->alloc->bytes_max != 0 &&
        tail_query(store, &lock) && lock.l_type != F_UNLCK) {
        return msy_fail(error, MESHSYNC_E_BUSY,
                        "its recent commits do not fit in memory_bytes_max: raise it or try again");
    }
    return status;
}

bool msy_journaled_tail_is_current(struct journaled_store *store)
{
    struct flock lock;
    (void)pthread_mutex_lock(&store->turn);
    if (msy_journaled_reader_is_lost(store)) {
        store->tail.state = TAIL_UNKNOWN;
    }
    const struct journaled_tail tail = store->tail;
    (void)pthread_mutex_unlock(&store->turn);
    return tail.state == TAIL_COMPLETE ||
           (tail.state == TAIL_FOLLOWING && tail_query(store, &lock) && lock.l_type != F_UNLCK &&
            tail_count(&lock, tail.at.base) <= tail.at.count);
}

void msy_journaled_tail_trim_locked(struct journaled_store *store)
{
    uint64_t commit = 0;
    if (msy_journaled_reader_is_lost(store) || store->tail.state == TAIL_UNKNOWN ||
        (msy_memtable_committed(store->memtable) > 0 &&
         msy_journaled_last_commit(store, &commit) == MESHSYNC_OK &&
         commit != store->tail.commit)) {
        store->tail.state = TAIL_UNKNOWN;
        (void)tail_restart(store); /* On failure the next snapshot tries again. */
    }
}

void msy_journaled_tail_trim(struct journaled_store *store)
{
    (void)pthread_mutex_lock(&store->turn);
    msy_journaled_tail_trim_locked(store);
    (void)pthread_mutex_unlock(&store->turn);
}
