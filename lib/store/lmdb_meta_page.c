/* SPDX-License-Identifier: Apache-2.0 */
/* Handles failed writes of LMDB's meta pages, which the code calls root pages. Restores the old
 * page, diagnoses the error, and reopens the data for reading. Also derives commit identifiers from
 * meta pages. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "store/file_preallocation.h"
#include "store/lmdb_store.h"

void msy_lmdb_root_keep(const struct msy_lmdb_txn *txn, struct msy_lmdb_root *kept)
{
    kept->len = 0;
    kept->at = (off_t)((mdb_txn_id(txn->txn) & 1) * txn->store->page_bytes);
    if (mdb_env_get_fd(txn->store->env, &kept->fd) == MDB_SUCCESS &&
        pread(kept->fd, kept->bytes, sizeof kept->bytes, kept->at) == (ssize_t)sizeof kept->bytes) {
        kept->len = sizeof kept->bytes;
    }
}

void msy_lmdb_root_put_back(const struct msy_lmdb_root *kept)
{
    uint8_t now[MSY_PAGE_ROOT_BYTES];
    if (kept->len > 0 && pread(kept->fd, now, sizeof now, kept->at) == (ssize_t)sizeof now &&
        memcmp(now, kept->bytes, sizeof now) != 0) {
        /* If this also fails, the next open reports a corrupt store. */
        (void)(pwrite(kept->fd, kept->bytes, kept->len, kept->at) == (ssize_t)kept->len &&
               fdatasync(kept->fd) == 0);
    }
}

bool msy_lmdb_root_failed(const struct msy_lmdb_store *store)
{
    MDB_txn *txn = NULL;
    int result = mdb_txn_begin(store->env, NULL, 0, &txn);
    if (result == MDB_SUCCESS) {
        mdb_txn_abort(txn);
    }
    return result == MDB_PANIC;
}

static int root_open_again(struct msy_lmdb_store *store, MDB_env *env)
{
    char path[40];
    MDB_envinfo info;
    MDB_dbi tables[MSY_TABLE_COUNT];
    bool apart = false;
    int fd = -1;
    msy_lmdb_guard_install(env);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", store->data_fd);
    int result = mdb_env_info(store->env, &info);
    if (result != MDB_SUCCESS) {
        return result;
    }
    /* The store accepts no more writes, so the map only has to cover the file. */
    result = mdb_env_set_mapsize(env, (info.me_last_pgno + 1) * (size_t)store->page_bytes);
    if (result != MDB_SUCCESS) {
        return result;
    }
    result = mdb_env_set_maxdbs(env, MSY_TABLE_COUNT);
    if (result != MDB_SUCCESS) {
        return result;
    }
    result = mdb_env_open(env, path,
                          MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS | MDB_NORDAHEAD, 0600);
    if (result != MDB_SUCCESS) {
        return result;
    }
    result = mdb_env_get_fd(env, &fd);
    if (result != MDB_SUCCESS) {
        return result;
    }
    (void)fcntl(fd, F_SETFD, FD_CLOEXEC);         /* LMDB does not set close-on-exec. */
    memcpy(tables, store->tables, sizeof tables); /* Keep the handles that the next call does not
                                                     set. */
    result = msy_lmdb_open_tables(env, MDB_RDONLY, tables, &apart);
    /* Check that the new table handles equal the old ones. They should, because handles depend only
     * on the order in which tables are opened. */
    return result == MDB_SUCCESS && memcmp(tables, store->tables, sizeof tables) != 0 ? MDB_BAD_DBI
                                                                                      : result;
}

int msy_lmdb_open_fallback(struct msy_lmdb_store *store)
{
    MDB_env *env = NULL;
    int result = MDB_SUCCESS;
    (void)pthread_mutex_lock(&store->lock);
    if (store->fallback_env == NULL) {
        result = mdb_env_create(&env);
    }
    if (env != NULL) {
        result = root_open_again(store, env);
    }
    if (env != NULL && result == MDB_SUCCESS) {
        __atomic_store_n(&store->fallback_env, env, __ATOMIC_RELEASE);
    } else if (env != NULL) {
        mdb_env_close(env);
    }
    (void)pthread_mutex_unlock(&store->lock);
    return result;
}

int msy_lmdb_root_why(const struct msy_lmdb_root *kept, int result)
{
    struct stat file;
    if (result != EIO || kept->len == 0 || fstat(kept->fd, &file) != 0) {
        return result;
    }
    ssize_t wrote = pwrite(kept->fd, msy_disk_zeros, sizeof msy_disk_zeros, file.st_size);
    int errno_value = errno;
    /* If this fails, the extra page does no harm. */
    (void)!ftruncate(kept->fd, file.st_size);
    if (wrote < 0) {
        return errno_value == ENOSPC || errno_value == EDQUOT || errno_value == EFBIG ? errno_value
                                                                                      : EIO;
    }
    return wrote < (ssize_t)sizeof msy_disk_zeros ? ENOSPC : EIO;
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
