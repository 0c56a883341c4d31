/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Coordinates the writer with readers in other processes, and shares snapshots between threads.
 *
 * LMDB lists readers by process id in lock.mdb, so every reader must write to that file. That fails
 * on a read-only mount, and two containers may use the same process id. Readers in this library
 * therefore announce themselves by locking bytes of the data file, far past its end. A reader holds
 * one lock while the store is open. It holds another lock for each commit that it reads, at an
 * offset derived from the commit number. The kernel releases the locks even if the reader crashes.
 * Before each commit, the writer looks for these locks. The writer then opens snapshots of its own,
 * which stop LMDB from reusing the pages of the locked commits.
 *
 * A reader of commit n is safe if n is still the last commit after the reader has set its lock. The
 * writer then sees the lock before commit n + 2 at the latest, and opens a snapshot of n or n + 1.
 * Either snapshot protects the pages of commit n in time, because LMDB never reuses them before
 * commit n + 3.
 *
 * A process checks the store's format only when it opens the store. The commit that closes a store
 * to releases before 0.6 therefore needs their readers gone. These lock other bytes than ours, or,
 * in release 0.1, lock.mdb.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/range_lock.h"
#include "store/lmdb_store.h"

/* Readers of release 0.2 lock this byte. Those of 0.3 to 0.5 do so if they need flushes. */
#define READERS_FIRST_AT (INT64_C(1) << 62)
#define READERS_COMMITS_AT (READERS_FIRST_AT + 1)
/* Every reader locks this byte while it has the store open. */
#define READERS_OPEN_AT (INT64_MAX - 6)
/* A reader that needs each commit in the B-tree locks this one too. */
#define READERS_FLUSHES_AT (INT64_MAX - 5)
/* Readers of releases 0.3 to 0.5 lock some of the bytes from here on. */
#define READERS_EARLIER_AT (INT64_MAX - 4)

/* Under a lower memory limit, the rows of a full journal could leave a reader too little. */
enum { READERS_FOLLOWING_BYTES_MIN = 512 << 20 };

static struct flock readers_range(short type, int64_t at, int64_t len)
{
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = at, .l_len = len};
}

/* True if another process holds a lock in this range, or if the query fails. */
static bool readers_hold(int fd, int64_t at, int64_t len)
{
    struct flock lock = readers_range(F_WRLCK, at, len);
    return msy_fs_test_lock(fd, &lock) != 0 || lock.l_type != F_UNLCK;
}

/* ---- The reader ---- */

static bool readers_can_follow(const struct msy_lmdb_store *store)
{
    return store->alloc->bytes_max == 0 || store->alloc->bytes_max >= READERS_FOLLOWING_BYTES_MIN;
}

bool msy_lmdb_want_flushes(const struct msy_lmdb_store *store, bool wants)
{
    struct flock lock = readers_range(wants ? F_RDLCK : F_UNLCK, READERS_FLUSHES_AT, 1);
    return !readers_can_follow(store) || msy_fs_set_lock(store->data_fd, &lock) == 0;
}

bool msy_lmdb_announce_opening(struct msy_lmdb_store *store, int folder_fd)
{
    const int64_t last = readers_can_follow(store) ? READERS_OPEN_AT : READERS_FLUSHES_AT;
    struct flock lock = readers_range(F_RDLCK, READERS_COMMITS_AT, last + 1 - READERS_COMMITS_AT);
    struct stat mapped;
    struct stat own;
    struct stat named;
    int map_fd = -1;
    /* Open a separate descriptor for the locks. Locks on LMDB's descriptor would last as long as
     * the memory map, even in a forked child. */
    store->data_fd = openat(folder_fd, MSY_LMDB_DATA_NAME, O_RDONLY | O_CLOEXEC);
    msy_inherit_register(store->data_fd);
    if (store->data_fd < 0 || mdb_env_get_fd(store->env, &map_fd) != MDB_SUCCESS ||
        fstat(map_fd, &mapped) != 0 || fstat(store->data_fd, &own) != 0) {
        return false;
    }
    /* Set the lock, then look up the file name again. Until the lock is set, msy_store_shrink() may
     * replace the file. */
    if (msy_fs_set_lock(store->data_fd, &lock) != 0 ||
        fstatat(folder_fd, MSY_LMDB_DATA_NAME, &named, 0) != 0) {
        return false;
    }
    errno = ESTALE; /* Reported if the file was replaced in the meantime. */
    return mapped.st_dev == own.st_dev && mapped.st_ino == own.st_ino && named.st_ino == own.st_ino;
}

void msy_lmdb_announce_opened(const struct msy_lmdb_store *store)
{
    struct flock lock =
        readers_range(F_UNLCK, READERS_COMMITS_AT, READERS_OPEN_AT - READERS_COMMITS_AT);
    (void)msy_fs_set_lock(store->data_fd, &lock); /* Releasing a lock cannot fail. */
}

bool msy_lmdb_announce(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_store *store = txn->store;
    uint64_t commit = mdb_txn_id(txn->txn);
    struct flock lock = readers_range(F_RDLCK, READERS_COMMITS_AT + (int64_t)commit, 1);
    MDB_envinfo info;
    (void)pthread_mutex_lock(&store->lock);
    bool shown = msy_fs_set_lock(store->data_fd, &lock) == 0;
    txn->next = store->shown;
    store->shown = txn;
    (void)pthread_mutex_unlock(&store->lock);
    if (shown && mdb_env_info(store->env, &info) == MDB_SUCCESS && info.me_last_txnid == commit) {
        return true;
    }
    msy_lmdb_withdraw(txn);
    return false;
}

void msy_lmdb_withdraw(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_store *store = txn->store;
    uint64_t commit = mdb_txn_id(txn->txn);
    struct flock lock = readers_range(F_UNLCK, READERS_COMMITS_AT + (int64_t)commit, 1);
    bool read = false; /* True if another snapshot reads the same commit. */
    (void)pthread_mutex_lock(&store->lock);
    struct msy_lmdb_txn **at = &store->shown;
    while (*at != NULL) {
        if (*at == txn) {
            *at = txn->next;
            continue;
        }
        read = read || mdb_txn_id((*at)->txn) == commit;
        at = &(*at)->next;
    }
    if (!read) {
        (void)msy_fs_set_lock(store->data_fd, &lock); /* Releasing a lock cannot fail. */
    }
    (void)pthread_mutex_unlock(&store->lock);
    txn->next = NULL;
}

meshsync_status msy_lmdb_share(struct msy_store_txn *base, struct msy_store_txn **out)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    struct msy_lmdb_txn *pin = txn->pin != NULL ? txn->pin : txn;
    if (!msy_lmdb_walks(txn)) {
        return MESHSYNC_E_UNSUPPORTED; /* LMDB transactions are not safe to share. */
    }
    struct msy_lmdb_txn *made = (struct msy_lmdb_txn *)msy_new(txn->store->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->store = txn->store;
    made->txn = txn->txn;
    made->pin = pin;
    made->root = txn->root;
    (void)__atomic_fetch_add(&pin->users, 1, __ATOMIC_RELAXED);
    *out = &made->head;
    return MESHSYNC_OK;
}

bool msy_lmdb_is_newest(const struct msy_store_txn *base)
{
    const struct msy_lmdb_txn *txn = (const struct msy_lmdb_txn *)base;
    MDB_envinfo info;
    return mdb_env_info(txn->store->env, &info) == MDB_SUCCESS &&
           info.me_last_txnid == mdb_txn_id(txn->txn);
}

/* ---- The writer ---- */

bool msy_lmdb_has_readers(const struct msy_store *base)
{
    return readers_hold(((const struct msy_lmdb_store *)base)->data_fd, READERS_FLUSHES_AT, 1);
}

bool msy_lmdb_has_any_readers(const struct msy_store *base)
{
    return readers_hold(((const struct msy_lmdb_store *)base)->data_fd, READERS_OPEN_AT, 1);
}

bool msy_lmdb_has_oldest_readers(const struct msy_store *base)
{
    const struct msy_lmdb_store *store = (const struct msy_lmdb_store *)base;
    return readers_hold(store->data_fd, READERS_FIRST_AT, 1) ||
           readers_hold(store->readers_fd, 0, 1);
}

bool msy_lmdb_is_read(const struct msy_lmdb_store *store, uint64_t commit)
{
    return readers_hold(store->data_fd, READERS_COMMITS_AT + (int64_t)commit, 1);
}

int msy_lmdb_bar_readers(const struct msy_lmdb_store *store)
{
    struct flock lock = readers_range(F_WRLCK, READERS_FIRST_AT, 0);
    struct flock table = readers_range(F_WRLCK, 0, 1);
    if (msy_fs_set_lock(store->data_fd, &lock) != 0 ||
        msy_fs_test_lock(store->readers_fd, &table) != 0) {
        return errno;
    }
    return table.l_type == F_UNLCK ? 0 : EAGAIN;
}

static struct msy_lmdb_txn *readers_unpin(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_txn *next = txn->next;
    txn->next = NULL;
    msy_store_abort(&txn->head);
    return next;
}

void msy_lmdb_unpin_all(struct msy_lmdb_store *store)
{
    while (store->kept != NULL) {
        store->kept = readers_unpin(store->kept);
    }
}

meshsync_status msy_lmdb_pin_readers(struct msy_lmdb_store *store)
{
    struct msy_store_txn *last = NULL;
    if (!readers_hold(store->data_fd, READERS_FIRST_AT, 0)) {
        msy_lmdb_unpin_all(store);
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_begin(&store->head, MSY_TXN_READ, &last);
    if (status != MESHSYNC_OK) {
        /* If no new snapshot can be opened, an existing one suffices, because it also protects the
         * pages of all later commits. */
        return store->kept != NULL ? MESHSYNC_OK : status;
    }
    struct msy_lmdb_txn *newer = (struct msy_lmdb_txn *)last;
    newer->next = store->kept;
    store->kept = newer;
    while (newer->next != NULL) {
        /* Keep the next older snapshot only if a reader needs pages that the snapshot `newer` does
         * not protect. */
        struct msy_lmdb_txn *txn = newer->next;
        int64_t from = txn->next == NULL ? 0 : (int64_t)mdb_txn_id(txn->txn) - 1;
        int64_t to = (int64_t)mdb_txn_id(newer->txn) - 1;
        if (to > from && readers_hold(store->data_fd, READERS_COMMITS_AT + from, to - from)) {
            newer = txn;
        } else {
            newer->next = readers_unpin(txn);
        }
    }
    return MESHSYNC_OK;
}

/* ---- lock.mdb ---- */

/* Converts a process lock into an open file description lock, without releasing it in between.
 * A process lock is lost when the application closes any other descriptor of the file, for example
 * after copying the folder. The next process to open the table would then reset it. */
static bool readers_take_over(int fd, int64_t at)
{
    struct flock lock = readers_range(F_RDLCK, at, 1);
    if (fcntl(fd, F_SETLK, &lock) != 0 || msy_fs_set_lock(fd, &lock) != 0) {
        return false;
    }
    lock.l_type = F_UNLCK;
    return fcntl(fd, F_SETLK, &lock) == 0;
}

bool msy_lmdb_hold_table(struct msy_lmdb_store *store, int folder_fd)
{
    store->readers_fd = openat(folder_fd, "lock.mdb", O_RDWR | O_CLOEXEC);
    msy_inherit_register(store->readers_fd);
    /* Convert both of LMDB's locks. The lock on the first byte shows that the file is in use. The
     * lock at the offset equal to the process id shows that this process is alive. */
    return store->readers_fd >= 0 && readers_take_over(store->readers_fd, 0) &&
           readers_take_over(store->readers_fd, getpid());
}

bool msy_lmdb_bar_table(struct msy_lmdb_store *store, int folder_fd)
{
    struct flock process_ids = readers_range(F_RDLCK, 1, 0);
    const int fd = openat(folder_fd, "lock.mdb", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    msy_inherit_register(fd);
    if (fd < 0 || msy_fs_set_lock(fd, &process_ids) != 0 || readers_hold(fd, 0, 1)) {
        msy_fs_close_locked(fd);
        return false;
    }
    store->readers_fd = fd;
    return true;
}

/* ---- Readers of releases before 0.6 ---- */

/* Takes or releases the bytes that they need to open the store. A reader of release 0.1 needs the
 * byte of its process id in lock.mdb, unless msy_lmdb_bar_table() already has those. */
static bool readers_lock_earlier(const struct msy_lmdb_store *store, bool locks)
{
    struct flock first = readers_range(locks ? F_WRLCK : F_UNLCK, READERS_FIRST_AT, 1);
    struct flock last = readers_range(first.l_type, READERS_EARLIER_AT, 0);
    struct flock below = readers_range(locks ? F_RDLCK : F_UNLCK, 1, getpid() - 1);
    struct flock above = readers_range(below.l_type, getpid() + 1, 0);
    if (msy_fs_set_lock(store->data_fd, &first) != 0 ||
        msy_fs_set_lock(store->data_fd, &last) != 0) {
        return false;
    }
    return store->has_private_table ||
           ((below.l_len == 0 || msy_fs_set_lock(store->readers_fd, &below) == 0) &&
            msy_fs_set_lock(store->readers_fd, &above) == 0);
}

bool msy_lmdb_has_earlier_locks(int data_fd)
{
    struct flock first = readers_range(F_WRLCK, READERS_FIRST_AT, 1);
    struct flock last = readers_range(F_WRLCK, READERS_EARLIER_AT, 0);
    return msy_fs_test_lock(data_fd, &first) == 0 && msy_fs_test_lock(data_fd, &last) == 0 &&
           (first.l_type != F_UNLCK || last.l_type != F_UNLCK);
}

meshsync_status msy_lmdb_commit_alone(struct msy_store *base, struct msy_store_txn *txn)
{
    const struct msy_lmdb_store *store = (const struct msy_lmdb_store *)base;
    struct flock table = readers_range(F_WRLCK, 0, 1); /* A reader of release 0.1 holds this. */
    if (!readers_lock_earlier(store, true)) {
        const bool is_held = errno == EAGAIN || errno == EACCES;
        msy_store_fail(txn, is_held ? MESHSYNC_E_STORE_VERSION : MESHSYNC_E_IO);
    } else if (msy_fs_test_lock(store->readers_fd, &table) != 0) {
        msy_store_fail(txn, MESHSYNC_E_IO);
    } else if (table.l_type != F_UNLCK) {
        msy_store_fail(txn, MESHSYNC_E_STORE_VERSION);
    }
    const meshsync_status status = msy_store_commit(txn);
    (void)readers_lock_earlier(store, false); /* Releasing a lock cannot fail. */
    return status;
}
