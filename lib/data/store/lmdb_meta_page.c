/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Guards LMDB's meta pages, which the code calls root pages. Undoes a failed commit, notices that
 * another program has overwritten the file, and derives commit identifiers.
 *
 * After a failed sync, the page cache can differ from the disk. That is harmless for the commit's
 * data pages: they remain free, and a later commit writes each page that it uses in full. Only the
 * meta page must be written again.
 */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "fs/fs.h"
#include "fs/identity.h"
#include "store/file_preallocation.h"
#include "store/lmdb_store.h"

/* The start of MDB_env in LMDB 0.9. LMDB's only way to clear its fatal flag is to close the
 * environment, which would unmap the values that the application has borrowed. */
struct root_env {
    int data_fd, lock_fd, meta_fd;
    uint32_t flags;
};
#define ROOT_ENV_FATAL 0x80000000u
#define ROOT_ENV_ACTIVE 0x20000000u

/* Returns NULL unless the writer's environment has the expected layout. */
static struct root_env *root_env_of(const struct msy_lmdb_store *store)
{
    struct root_env *env = (struct root_env *)store->env;
    const uint32_t flags = __atomic_load_n(&env->flags, __ATOMIC_RELAXED) & ~ROOT_ENV_FATAL;
    return env->data_fd == store->data_fd && flags == (ROOT_ENV_ACTIVE | MDB_NOTLS | MDB_NORDAHEAD)
               ? env
               : NULL;
}

void msy_lmdb_clear_panic(struct msy_lmdb_store *store)
{
    struct root_env *env = root_env_of(store);
    (void)pthread_mutex_lock(&store->lock);
    if (env == NULL || (env->flags & ROOT_ENV_FATAL) != 0) {
        store->root_failed = true;
    }
    if (env != NULL) {
        (void)__atomic_fetch_and(&env->flags, ~ROOT_ENV_FATAL, __ATOMIC_SEQ_CST);
    }
    (void)pthread_mutex_unlock(&store->lock);
}

/* The part of the page that the file lacks reads as zeros. */
static int root_read(const struct msy_lmdb_store *store, uint64_t commit, uint8_t *bytes)
{
    size_t got = 0;
    memset(bytes, 0, MSY_PAGE_ROOT_BYTES);
    return msy_fs_read_at(store->data_fd, bytes, MSY_PAGE_ROOT_BYTES,
                          (commit & 1) * store->page_bytes, &got);
}

/* ---- Other programs ---- */

void msy_lmdb_remember_file(struct msy_lmdb_store *store, uint64_t commit)
{
    uint8_t root[MSY_PAGE_ROOT_BYTES];
    struct msy_fs_identity file = {0};
    const bool is_known = root_read(store, commit, root) == 0;
    /* The page ends with the commit's number. Another one there is not this writer's. */
    memcpy(root + sizeof root - sizeof commit, &commit, sizeof commit);
    store->own_commit = is_known ? commit << 32 | msy_crc32c(0, root, sizeof root) : 0;
    (void)msy_fs_identify(store->data_fd, "", &file); /* Every length passes a check against 0. */
    store->own_bytes = file.size;
}

/* Open snapshots that read past the file's new end then find damaged pages instead of SIGBUS. */
static void root_cover_tail(const struct msy_lmdb_store *store, uint64_t from, uint64_t to)
{
    const uint64_t page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
    from = (from + page_bytes - 1) / page_bytes * page_bytes;
    to = to < store->bytes_max ? to : store->bytes_max; /* The map is at least that large. */
    if (store->map != NULL && from < to) {
        (void)mmap((void *)(uintptr_t)(store->map + from), to - from, PROT_READ,
                   MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    }
}

bool msy_lmdb_is_overwritten(struct msy_lmdb_store *store, bool checks_length)
{
    uint8_t root[MSY_PAGE_ROOT_BYTES];
    const uint64_t own = store->own_commit, own_bytes = store->own_bytes;
    struct msy_fs_identity file = {.size = own_bytes};
    /* A flush on another thread reuses the page only after it has changed own_commit. */
    const bool differs = own != 0 && root_read(store, own >> 32, root) == 0 &&
                         msy_crc32c(0, root, sizeof root) != (uint32_t)own &&
                         own == store->own_commit;
    if (differs || checks_length) {
        (void)msy_fs_identify(store->data_fd, "", &file); /* A failure proves nothing. */
    }
    if (differs || file.size < own_bytes) {
        store->overwritten = true;
        root_cover_tail(store, file.size, own_bytes);
    }
    return store->overwritten;
}

/* ---- Failed commits ---- */

int msy_lmdb_root_restore(struct msy_lmdb_store *store)
{
    const struct msy_lmdb_root *before = &store->root_before;
    if (msy_lmdb_is_overwritten(store, true)) {
        return EIO;
    }
    if (!store->root_failed) {
        return 0;
    }
    /* LMDB restores only the commit number, and leaves the new table roots. */
    int result = msy_fs_write_at(store->data_fd, msy_bytes(before->bytes, sizeof before->bytes),
                                 (before->commit & 1) * store->page_bytes);
    result = result == 0 ? msy_fs_sync_data(store->data_fd) : result;
    /* Another process may have seen the failed commit, whose pages the next one overwrites. */
    result = result == 0 && msy_lmdb_is_read(store, before->commit) ? EIO : result;
    store->root_failed = result != 0;
    return result;
}

/* LMDB reports both a full disk and a faulty one as EIO. Appending a page tells them apart. */
static int root_diagnose(int fd, int result)
{
    struct stat file;
    if (result != EIO || fstat(fd, &file) != 0) {
        return result;
    }
    const ssize_t wrote = pwrite(fd, msy_disk_zeros, sizeof msy_disk_zeros, file.st_size);
    const int errno_value = errno;
    (void)!ftruncate(fd, file.st_size); /* If this fails, the extra page does no harm. */
    if (wrote < 0) {
        return msy_disk_is_full(errno_value) ? errno_value : EIO;
    }
    return wrote < (ssize_t)sizeof msy_disk_zeros ? ENOSPC : EIO;
}

static int root_handle_failure(struct msy_lmdb_store *store, int result)
{
    const struct root_env *env = root_env_of(store);
    msy_lmdb_clear_panic(store);
    if (env != NULL && result > 0) {
        /* Each descriptor reports a failed write once, so this one would fail the next commit. */
        (void)msy_fs_sync_data(env->meta_fd);
    }
    return msy_lmdb_root_restore(store) != 0
               ? EIO
               : msy_lmdb_disk_why(store, root_diagnose(store->data_fd, result));
}

int msy_lmdb_commit_checked(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_store *store = txn->store;
    struct msy_lmdb_root *before = &store->root_before;
    uint8_t after[MSY_PAGE_ROOT_BYTES];
    before->commit = mdb_txn_id(txn->txn);
    if (msy_lmdb_is_overwritten(store, true) ||
        root_read(store, before->commit, before->bytes) != 0) {
        mdb_txn_abort(txn->txn);
        return EIO;
    }
    const int result = msy_lmdb_commit(txn->txn);
    if (result != MDB_SUCCESS) {
        return result == MSY_LMDB_ASSERTED ? result : root_handle_failure(store, result);
    }
    if (msy_lmdb_is_overwritten(store, false)) { /* The previous meta page must have survived. */
        return EIO;
    }
    /* LMDB writes nothing for a transaction without changes. */
    if (root_read(store, before->commit, after) != 0) {
        store->own_commit = 0;
    } else if (memcmp(after, before->bytes, sizeof after) != 0) {
        msy_lmdb_remember_file(store, before->commit);
    }
    return MDB_SUCCESS;
}

uint64_t msy_lmdb_txn_id(const struct msy_store_txn *txn)
{
    return mdb_txn_id(((const struct msy_lmdb_txn *)txn)->txn);
}

uint64_t msy_lmdb_commit_id(struct msy_store *base, uint64_t commit)
{
    const struct msy_lmdb_store *store = (const struct msy_lmdb_store *)base;
    uint8_t root[MSY_PAGE_ROOT_BYTES];
    int fd = -1;
    off_t at = (off_t)((commit & 1) * store->page_bytes);
    if (mdb_env_get_fd(store->env, &fd) != MDB_SUCCESS ||
        pread(fd, root, sizeof root, at) != (ssize_t)sizeof root) {
        return 0;
    }
    return commit << 32 | msy_crc32c(0, root, sizeof root);
}
