/* SPDX-License-Identifier: Apache-2.0 */
/* Opens or creates a store on disk. Takes the locks, validates the data file, opens LMDB, upgrades
 * the format, and attaches the journal. */
#include "store/format_upgrade.h"
#include "store/lmdb_store.h"
#include "store/resident.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/error.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/range_lock.h"
#include "store/file_preallocation.h"
#include "store/journaled.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_map_size.h"
#include "store/lmdb_private_table.h"

/* A file with at most this many pages is fully checked whenever it is opened. The check takes a few
 * milliseconds. */
enum { OPEN_CHECKED_PAGES = 1024 };

/*
 * Length of the byte range that the writer locks in writer.lock. The writer shortens the range by
 * its process id, because the kernel does not report the holder of an OFD lock. Other processes can
 * then name the writer, even on a full disk.
 *
 * Writers of releases before 0.6 lock a longer range, which includes the byte at this offset.
 */
#define OPEN_LOCK_BYTES (INT64_C(1) << 61)
#define OPEN_EARLIER_LOCK_BYTES (INT64_C(1) << 62)

/* State shared by the steps of opening a store. */
struct opening {
    const struct msy_store_options *options;
    struct msy_lmdb_store *store;
    int dir_fd;
    meshsync_error *error;
    uint64_t map_bytes;
};

static meshsync_status open_fail_errno(const struct opening *opening, int errno_value,
                                       const char *what)
{
    meshsync_status status = errno_value == ENOENT    ? MESHSYNC_E_NOT_FOUND
                             : errno_value == ENOTDIR ? MESHSYNC_E_INVALID
                             /* LMDB returns EINVAL if the file system lacks a feature that it
                              * needs. */
                             : errno_value == EINVAL ? MESHSYNC_E_IO
                                                     : msy_lmdb_status(errno_value);
    if (status == MESHSYNC_E_DISK_FULL) {
        return msy_fail_errno(opening->error, status, errno_value,
                              "the disk of %.120s is full; free some space: %s",
                              opening->options->path, what);
    }
    /* Some remote file systems do not support shared maps and locks. */
    bool lacks = errno_value == EINVAL || errno_value == ENODEV || errno_value == ENOLCK ||
                 errno_value == EOPNOTSUPP;
    return msy_fail_errno(opening->error, status, errno_value, "store %.120s: %s%s",
                          opening->options->path, what,
                          lacks ? ": unsupported file system, use a local disk" : "");
}

static meshsync_status open_fail_lmdb(const struct opening *opening, int result, const char *what)
{
    if (result == EAGAIN) { /* LMDB's lock for this process id is already held. */
        return msy_fail(
            opening->error, MESHSYNC_E_RESOURCE,
            "store %.100s: a program of an earlier release has it open under the same process id "
            "%ld, here or in another container; end that program",
            opening->options->path, (long)getpid());
    }
    if (result > 0) {
        return open_fail_errno(opening, result, what);
    }
    const char *reason = result == MSY_LMDB_ASSERTED ? "damaged page" : mdb_strerror(result);
    return msy_fail(opening->error, msy_lmdb_status(result), "store %s: %s: %s",
                    opening->options->path, what, reason);
}

static meshsync_status open_check_options(const struct msy_store_options *options,
                                          meshsync_error *error)
{
    if (options->path == NULL || options->path[0] == '\0') {
        return msy_fail(error, MESHSYNC_E_INVALID, "store: the path is empty");
    }
    if (options->map_bytes < MSY_LMDB_MAP_BYTES_MIN || options->map_bytes > SIZE_MAX / 2) {
        return msy_fail(error, MESHSYNC_E_INVALID, "store: map_bytes %llu must be %d to %zu",
                        (unsigned long long)options->map_bytes, MSY_LMDB_MAP_BYTES_MIN,
                        SIZE_MAX / 2);
    }
    if (options->bytes_max > options->map_bytes) {
        return msy_fail(error, MESHSYNC_E_INVALID, "store: bytes_max %llu exceeds map_bytes %llu",
                        (unsigned long long)options->bytes_max,
                        (unsigned long long)options->map_bytes);
    }
    return msy_store_check_library(error);
}

/* Syncs a directory, so that its entries survive a power failure. */
static meshsync_status open_sync_dir(const struct opening *opening, const char *name)
{
    return msy_fs_sync_dir_at(opening->dir_fd, name) == 0
               ? MESHSYNC_OK
               : open_fail_errno(opening, errno, "sync the folder");
}

static meshsync_status open_folder(struct opening *opening)
{
    const struct msy_store_options *options = opening->options;
    if (!options->read_only && mkdir(options->path, 0700) != 0 && errno != EEXIST) {
        return errno != ENOENT
                   ? open_fail_errno(opening, errno, "make the folder")
                   : msy_fail(opening->error, MESHSYNC_E_NOT_FOUND,
                              "cannot create %.150s: the folder above it is missing; "
                              "%s",
                              options->path,
                              options->path[0] == '~' ? "replace ~ with the path of the home folder"
                                                      : "create it or mount its disk");
    }
    opening->dir_fd = open(options->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (opening->dir_fd < 0) {
        return open_fail_errno(
            opening, errno,
            errno == ENOENT && !options->read_only
                ? "it leads to a folder that is missing; create it or mount its disk"
                : "open the folder");
    }
    return MESHSYNC_OK;
}

/* Syncs the directory entries of the store's files and folder. Their creator may have been killed
 * before syncing them, and losing an entry would lose later commits. The parent directory is
 * skipped if this process lacks permission to read it. */
static meshsync_status open_sync_names(const struct opening *opening)
{
    meshsync_error error;
    struct opening above = *opening;
    above.error = &error;
    meshsync_status status = open_sync_dir(opening, ".");
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_sync_dir(&above, "..");
    if (status == MESHSYNC_E_PERMISSION) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK && opening->error != NULL) {
        *opening->error = error;
    }
    return status;
}

/* Syncs the data file, because the previous writer may have been killed before syncing its last
 * commit, n. Commit n + 1 will overwrite pages of commit n - 1. Without this sync, a power failure
 * could then leave no intact commit on disk. */
static meshsync_status open_sync_data(const struct opening *opening)
{
    int fd = openat(opening->dir_fd, MSY_LMDB_DATA_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return open_fail_errno(opening, errno, "open " MSY_LMDB_DATA_NAME " to sync it");
    }
    const int failure = msy_fs_sync_data(fd);
    (void)close(fd); /* Nothing was written, so a close error is harmless. */
    return failure == 0 ? MESHSYNC_OK
                        : open_fail_errno(opening, failure, "sync " MSY_LMDB_DATA_NAME);
}

/* True if a writer holds a lock on writer.lock at or after this offset. Sets *len to its length. */
static bool open_find_lock(int folder_fd, int64_t from, int64_t *len)
{
    int fd = openat(folder_fd, MSY_LMDB_LOCK_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = from};
    bool locked = fd >= 0 && msy_fs_test_lock(fd, &lock) == 0 && lock.l_type == F_WRLCK;
    if (fd >= 0) {
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
    *len = lock.l_len;
    return locked;
}

static bool open_is_locked(const struct opening *opening, int64_t from)
{
    int64_t len = 0;
    return open_find_lock(opening->dir_fd, from, &len);
}

bool msy_store_find_writer(int folder_fd, int32_t *pid)
{
    int64_t len = 0;
    const bool locked = open_find_lock(folder_fd, 0, &len);
    const int64_t missing =
        (len > OPEN_LOCK_BYTES ? OPEN_EARLIER_LOCK_BYTES : OPEN_LOCK_BYTES) - len;
    *pid = locked && missing >= 0 && missing <= INT32_MAX ? (int32_t)missing : 0;
    return locked;
}

bool msy_store_may_have_host_writer(int folder_fd)
{
    int64_t len = 0;
    bool may = true;
    /* A writer in the sandbox may open or close the store during the first look. */
    for (int look = 0; look < 2 && may; look++) {
        may = msy_fs_lease_is_missing(folder_fd) && msy_lmdb_mark_is_absent(folder_fd) &&
              !open_find_lock(folder_fd, 0, &len);
    }
    return may;
}

static meshsync_status open_fail_owned(const struct opening *opening, meshsync_status status)
{
    char holder[24] = "";
    int32_t pid = 0;
    if (msy_store_find_writer(opening->dir_fd, &pid) && pid != 0) {
        (void)snprintf(holder, sizeof holder, " (id %d)", (int)pid);
    }
    if (open_is_locked(opening, OPEN_LOCK_BYTES)) {
        return msy_fail(opening->error, status,
                        "store %.120s: it is open for writing in a process%s of a release before "
                        "0.6: stop that process, and start it with this release",
                        opening->options->path, holder);
    }
    return msy_fail(opening->error, status,
                    "store %.160s: it is already open for writing in this or another process%s",
                    opening->options->path, holder);
}

/* A writer of a release before 0.6 would overlook some locks of this reader, so each keeps the
 * other out. A copy of a node may lack the lock file, and another user may be denied it. */
static meshsync_status open_bar_earlier_writers(const struct opening *opening)
{
    struct flock lock = {
        .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = OPEN_LOCK_BYTES, .l_len = 1};
    const int fd = openat(opening->dir_fd, MSY_LMDB_LOCK_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        return errno == ENOENT || errno == EACCES || errno == ELOOP
                   ? MESHSYNC_OK
                   : open_fail_errno(opening, errno, "open " MSY_LMDB_LOCK_NAME);
    }
    msy_inherit_register(fd);
    opening->store->barring_fd = fd;
    if (msy_fs_set_lock(fd, &lock) == 0) {
        return MESHSYNC_OK;
    }
    return errno == EAGAIN || errno == EACCES
               ? open_fail_owned(opening, MESHSYNC_E_STORE_VERSION)
               : open_fail_errno(opening, errno, "lock " MSY_LMDB_LOCK_NAME);
}

/* Takes the writer lock, which is an open file description (OFD) lock. Unlike a process lock, it is
 * not lost when another descriptor of the file is closed. The kernel releases it when the process
 * exits, even after a crash. */
static meshsync_status open_lock(struct opening *opening)
{
    struct msy_lmdb_store *store = opening->store;
    store->lacked_lock =
        msy_fs_access(opening->dir_fd, MSY_LMDB_LOCK_NAME, F_OK) != 0 && errno == ENOENT;
    store->lock_fd = openat(opening->dir_fd, MSY_LMDB_LOCK_NAME,
                            O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (store->lock_fd < 0) {
        return open_fail_errno(opening, errno, "open " MSY_LMDB_LOCK_NAME);
    }
    msy_inherit_register(store->lock_fd);
    struct flock lock = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = OPEN_LOCK_BYTES - getpid()};
    if (msy_fs_set_lock(store->lock_fd, &lock) == 0) {
        return MESHSYNC_OK;
    }
    if (errno == EAGAIN || errno == EACCES) {
        return open_fail_owned(opening, MESHSYNC_E_STORE_LOCKED);
    }
    return open_fail_errno(opening, errno, "lock " MSY_LMDB_LOCK_NAME);
}

/* Refuses a store whose writer is in a sandbox that hides its locks. Such a writer would not see a
 * reader's locks either. */
static meshsync_status open_lease(const struct opening *opening)
{
    int failure = 0;
    if (!opening->options->read_only) {
        failure = msy_fs_lease_acquire(&opening->store->lease, opening->dir_fd);
    } else if (!open_is_locked(opening, 0) && msy_fs_lease_is_live(opening->dir_fd)) {
        failure = open_is_locked(opening, 0) ? 0 : EAGAIN; /* A writer may have started here. */
    }
    if (failure == EAGAIN) {
        (void)msy_fail(opening->error, MESHSYNC_E_STORE_LOCKED,
                       "store %.120s: it is open for writing in a gVisor sandbox; run this in the "
                       "same sandbox, or stop that node",
                       opening->options->path);
        if (opening->error != NULL) {
            opening->error->system_errno = EREMOTE; /* Callers cannot look up this owner. */
        }
        return MESHSYNC_E_STORE_LOCKED;
    }
    return failure == 0 ? MESHSYNC_OK
                        : open_fail_errno(opening, failure, "create " MSY_FS_LEASE_NAME);
}

/* Opens an LMDB environment. Returns NULL on failure, with the reason in *result. */
static MDB_env *open_env(const struct opening *opening, const char *path, unsigned flags,
                         int *result)
{
    const struct msy_store_options *options = opening->options;
    MDB_env *env = NULL;
    *result = mdb_env_create(&env);
    if (*result != MDB_SUCCESS) {
        return NULL;
    }
    msy_lmdb_guard_install(env);
    *result = mdb_env_set_mapsize(env, (size_t)opening->map_bytes);
    if (*result == MDB_SUCCESS) {
        *result = mdb_env_set_maxdbs(env, MSY_TABLE_COUNT);
    }
    if (*result == MDB_SUCCESS && options->readers_max > 0) {
        *result = mdb_env_set_maxreaders(env, options->readers_max);
    }
    if (*result == MDB_SUCCESS) {
        *result = mdb_env_open(env, path, flags | MDB_NOTLS | MDB_NORDAHEAD, 0600);
    }
    if (*result != MDB_SUCCESS) {
        mdb_env_close(env);
        return NULL;
    }
    /* Set close-on-exec on the data file, because LMDB does not. */
    int fd = -1;
    *result = mdb_env_get_fd(env, &fd);
    if (*result == MDB_SUCCESS && fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) {
        *result = errno;
    }
    if (*result != MDB_SUCCESS) {
        mdb_env_close(env);
        return NULL;
    }
    if ((flags & MDB_RDONLY) == 0) {
        msy_lmdb_unmap_page_lists(env);
    }
    return env;
}

/* Preallocates LMDB's reader table, then opens an LMDB environment. Opens the environment again if
 * another process replaced the reader table in the meantime. */
static MDB_env *open_env_with_readers(const struct opening *opening, int *result)
{
    const struct msy_store_options *options = opening->options;
    struct stat before = {0};
    struct stat after = {0};
    *result = msy_disk_reserve_lock(opening->dir_fd, options->readers_max);
    if (*result != 0) {
        return NULL;
    }
    (void)fstatat(opening->dir_fd, "lock.mdb", &before, 0); /* Stays zero if the file is missing. */
    MDB_env *env = open_env(opening, options->path, 0, result);
    if (env != NULL && fstatat(opening->dir_fd, "lock.mdb", &after, 0) == 0 && before.st_ino != 0 &&
        after.st_ino != before.st_ino) {
        mdb_env_close(env);
        env = open_env(opening, options->path, 0, result);
    }
    return env;
}

/* Removes the journal of a store that no longer exists. */
static meshsync_status open_remove_journal(const struct opening *opening, const char *name)
{
    if (unlinkat(opening->dir_fd, name, 0) == 0) {
        return open_sync_dir(opening, ".");
    }
    return errno == ENOENT ? MESHSYNC_OK : open_fail_errno(opening, errno, "remove an old journal");
}

/* Creates a store atomically. LMDB syncs neither a new file nor its folder. The file is therefore
 * created under a temporary name, and renamed once it is on disk. After a crash the store either is
 * complete or does not exist. */
static meshsync_status open_create(const struct opening *opening)
{
    struct msy_alloc *alloc = opening->options->alloc;
    size_t path_size = strlen(opening->options->path) + sizeof "/" MSY_LMDB_NEW_NAME;
    char *path = msy_new(alloc, path_size);
    if (path == NULL) {
        return msy_fail(opening->error, MESHSYNC_E_NO_MEMORY, "store: no memory for a path");
    }
    (void)snprintf(path, path_size, "%s/" MSY_LMDB_NEW_NAME, opening->options->path);
    msy_journal_count_clear(opening->store->lock_fd);
    meshsync_status status = open_remove_journal(opening, MSY_JOURNAL_NAME);
    if (status == MESHSYNC_OK) {
        status = open_remove_journal(opening, MSY_JOURNAL_ENCRYPTED_NAME);
    }
    if (status == MESHSYNC_OK && unlinkat(opening->dir_fd, MSY_LMDB_NEW_NAME, 0) != 0 &&
        errno != ENOENT) {
        status = open_fail_errno(opening, errno, "remove an unfinished " MSY_LMDB_NEW_NAME);
    }
    if (status != MESHSYNC_OK) {
        goto out;
    }
    int fd =
        openat(opening->dir_fd, MSY_LMDB_NEW_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0) { /* Errors are left for LMDB to report. It accepts an empty file as a new
                      store. */
        msy_disk_disable_cow(fd);
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
    int result = MDB_SUCCESS;
    MDB_env *env = open_env(opening, path, MDB_NOSUBDIR | MDB_NOLOCK, &result);
    if (env != NULL) {
        MDB_dbi tables[MSY_TABLE_COUNT];
        bool apart = false;
        result = msy_lmdb_open_tables(env, 0, tables, &apart);
        mdb_env_close(env);
    }
    if (result != MDB_SUCCESS) {
        status = open_fail_lmdb(opening, result, "create");
        (void)unlinkat(opening->dir_fd, MSY_LMDB_NEW_NAME, 0); /* If this fails, the next open tries
                                                                  again. */
        goto out;
    }
    if (renameat(opening->dir_fd, MSY_LMDB_NEW_NAME, opening->dir_fd, MSY_LMDB_DATA_NAME) != 0) {
        status = open_fail_errno(opening, errno, "rename the new " MSY_LMDB_DATA_NAME);
    }

out:
    msy_free(alloc, path, path_size);
    return status;
}

static meshsync_status open_find_data(struct opening *opening)
{
    struct stat data;
    bool there = fstatat(opening->dir_fd, MSY_LMDB_DATA_NAME, &data, 0) == 0;
    if (!there && (errno != ENOENT || opening->options->read_only)) {
        return open_fail_errno(opening, errno, "look for " MSY_LMDB_DATA_NAME);
    }
    opening->map_bytes =
        msy_lmdb_map_bytes(opening->options->map_bytes, there ? (uint64_t)data.st_size : 0);
    if (opening->store->bytes_max > opening->map_bytes) {
        opening->store->bytes_max = opening->map_bytes;
    }
    if (!there) {
        return open_create(opening);
    }
    if (!opening->options->read_only) {
        msy_lmdb_remove_copies(opening->dir_fd);
    }
    /* Reject an empty file here, because LMDB would silently treat it as a new store. */
    if (!S_ISREG(data.st_mode) || data.st_size == 0) {
        return msy_fail(opening->error, MESHSYNC_E_STORE_CORRUPT,
                        "store %s: " MSY_LMDB_DATA_NAME " is empty or not a file",
                        opening->options->path);
    }
    return MESHSYNC_OK;
}

/* True if a writer is running. That writer has already checked the data, and may be changing it
 * now. */
static bool open_has_writer(const struct opening *opening)
{
    return open_is_locked(opening, 0);
}

static bool open_is_marked(const struct opening *opening, const struct msy_lmdb_file *file)
{
    int fd = openat(opening->dir_fd, MSY_LMDB_LOCK_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    bool marked = fd >= 0 && msy_lmdb_mark_read(fd, file);
    if (fd >= 0) {
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
    return marked;
}

/* True if a writer may have changed the file during the check. A read-only store can then ignore a
 * failed check. */
static bool open_file_changed(const struct opening *opening, int fd,
                              const struct msy_lmdb_file *file)
{
    struct msy_lmdb_file now;
    return opening->options->read_only &&
           (open_has_writer(opening) || msy_lmdb_check_roots(fd, &now, NULL) != MESHSYNC_OK ||
            now.txn_id != file->txn_id);
}

/* Checks the data file before LMDB maps it. The meta pages are always checked. The other pages are
 * checked in three cases: the store was not closed cleanly, the file is small, or the file is
 * shorter than expected. */
static meshsync_status open_check_data(struct opening *opening)
{
    struct msy_lmdb_file file;
    meshsync_error why = {0};
    bool read_only = opening->options->read_only;
    if (read_only && open_has_writer(opening)) {
        return MESHSYNC_OK;
    }
    int fd = openat(opening->dir_fd, MSY_LMDB_DATA_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return open_fail_errno(opening, errno, "open " MSY_LMDB_DATA_NAME);
    }
    meshsync_status status = msy_lmdb_check_roots(fd, &file, &why);
    bool marked = status == MESHSYNC_OK && open_is_marked(opening, &file);
    /* A reader checks each page that it uses, so it can salvage the intact ones. */
    const bool salvages = read_only && opening->options->loss == MSY_LOSS_SALVAGE;
    if (status == MESHSYNC_OK &&
        (!file.whole || (!salvages && (!marked || file.pages_count <= OPEN_CHECKED_PAGES)))) {
        status = msy_lmdb_check_pages(opening->options->alloc, fd, &why);
        if (status == MESHSYNC_E_STORE_CORRUPT && open_file_changed(opening, fd, &file)) {
            status = MESHSYNC_OK;
        }
    } else if (status == MESHSYNC_OK && salvages) {
        status = msy_lmdb_check_main(opening->options->alloc, fd, &why);
    }
    (void)close(fd); /* Nothing was written, so a close error is harmless. */
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return msy_fail_from(opening->error, status, &why, "store %.120s is damaged, %s",
                             opening->options->path, why.message);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail_from(opening->error, status, &why, "store %.120s: %s",
                             opening->options->path, why.message);
    }
    opening->store->head.suspect = !marked;
    if (!read_only && msy_lmdb_mark_clear(opening->store->lock_fd) != MESHSYNC_OK) {
        return open_fail_errno(opening, errno, "write " MSY_LMDB_LOCK_NAME);
    }
    return MESHSYNC_OK;
}

/* Extends the file to the length recorded in its meta page. Free pages at the end may be missing,
 * and accessing them through the memory map would kill the process. An earlier check has shown that
 * all used pages exist. */
static int open_fill_file(struct msy_lmdb_store *store)
{
    MDB_envinfo info;
    int fd = -1;
    int result = mdb_env_info(store->env, &info);
    if (result == MDB_SUCCESS) {
        result = mdb_env_get_fd(store->env, &fd);
    }
    if (result != MDB_SUCCESS) {
        return result;
    }
    struct stat data;
    off_t need = (off_t)(((uint64_t)info.me_last_pgno + 1) * store->page_bytes);
    if (fstat(fd, &data) != 0 || (data.st_size < need && ftruncate(fd, need) != 0)) {
        return errno;
    }
    msy_lmdb_remember_file(store, info.me_last_txnid);
    return MDB_SUCCESS;
}

/* Transfers LMDB's new files to the owner of the folder, in case root created them in another
 * user's folder. */
static void open_follow(const struct opening *opening)
{
    static const char *const names[] = {MSY_LMDB_DATA_NAME, "lock.mdb", MSY_LMDB_LOCK_NAME};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        msy_fs_match_owner(opening->dir_fd, names[i]);
    }
}

static meshsync_status open_fail_env(const struct opening *opening, int result)
{
    return result != ENOMEM
               ? open_fail_lmdb(opening, result, "open")
               : msy_fail_errno(opening->error, MESHSYNC_E_NO_MEMORY, ENOMEM,
                                "store %.100s: no address space for a map of %llu MiB: raise the "
                                "limit (ulimit -v, LimitAS=)",
                                opening->options->path,
                                (unsigned long long)(opening->map_bytes >> 20));
}

/* Readers announce their snapshots with file locks, and do not use LMDB's reader table. */
static meshsync_status open_reader(struct opening *opening)
{
    struct msy_lmdb_store *store = opening->store;
    int result = MDB_SUCCESS;
    store->env = open_env(opening, opening->options->path, MDB_RDONLY | MDB_NOLOCK, &result);
    if (result != MDB_SUCCESS) {
        return open_fail_env(opening, result);
    }
    if (msy_lmdb_announce_opening(store, opening->dir_fd)) {
        return MESHSYNC_OK;
    }
    return errno == EAGAIN || errno == ESTALE
               ? msy_fail(opening->error, MESHSYNC_E_STORE_LOCKED,
                          "store %.120s: it is being shrunk; try again later",
                          opening->options->path)
               : open_fail_errno(opening, errno, "lock " MSY_LMDB_DATA_NAME " for reading");
}

/* Closes and reopens the LMDB environment, which frees all reader slots that have this process id.
 * A killed node with the same process id may have left such slots. Other processes cannot free the
 * slots, because a process with that id is alive. */
static int open_free_slots(struct opening *opening)
{
    struct msy_lmdb_store *store = opening->store;
    MDB_envinfo info;
    MDB_txn *txn = NULL;
    int result = mdb_env_info(store->env, &info);
    if (result != MDB_SUCCESS || info.me_numreaders == 0) {
        return result;
    }
    result = mdb_txn_begin(store->env, NULL, MDB_RDONLY, &txn);
    if (result != MDB_SUCCESS) {
        return result;
    }
    mdb_txn_abort(txn);
    mdb_env_close(store->env);
    store->env = open_env_with_readers(opening, &result);
    return result;
}

static meshsync_status open_writer(struct opening *opening)
{
    struct msy_lmdb_store *store = opening->store;
    int result = MDB_SUCCESS;
    struct msy_private_table table;
    if (msy_private_table_create(&table, opening->dir_fd, opening->options->readers_max)) {
        store->has_private_table = msy_lmdb_bar_table(store, opening->dir_fd);
        store->env = store->has_private_table ? open_env(opening, table.path, 0, &result) : NULL;
        msy_private_table_remove(&table);
    }
    if (!store->has_private_table) {
        store->env = open_env_with_readers(opening, &result);
        result = store->env != NULL ? open_free_slots(opening) : result;
    }
    open_follow(opening); /* Do this even after a failure, which may have left files behind. */
    if (result == MDB_SUCCESS) {
        result = mdb_env_get_fd(store->env, &store->data_fd);
    }
    return result == MDB_SUCCESS ? MESHSYNC_OK : open_fail_env(opening, result);
}

static meshsync_status open_data(struct opening *opening)
{
    struct msy_lmdb_store *store = opening->store;
    bool read_only = opening->options->read_only;
    meshsync_status status = read_only ? open_reader(opening) : open_writer(opening);
    if (status != MESHSYNC_OK) {
        return status;
    }
    MDB_stat stat;
    int result = mdb_env_stat(store->env, &stat);
    if (result != MDB_SUCCESS) {
        return open_fail_lmdb(opening, result, "read its statistics");
    }
    store->page_bytes = stat.ms_psize;
    if (!read_only) {
        store->covered = (uint8_t *)msy_new(store->alloc, (size_t)store->page_bytes / 2);
        result = store->covered != NULL ? open_fill_file(store) : ENOMEM;
        if (result != MDB_SUCCESS) {
            return open_fail_lmdb(opening, result, "extend the data file");
        }
    }
    int dead = 0;
    result = mdb_reader_check(store->env, &dead);
    if (result != MDB_SUCCESS) {
        return open_fail_lmdb(opening, result, "clear dead readers");
    }
    result = msy_lmdb_open_tables(store->env, MDB_RDONLY, store->tables, &store->apart);
    if (result == MDB_NOTFOUND) {
        return msy_fail(opening->error, MESHSYNC_E_STORE_CORRUPT,
                        "store %s: not a meshsync store: tables are missing",
                        opening->options->path);
    }
    if (result != MDB_SUCCESS) {
        return open_fail_lmdb(opening, result, "open tables");
    }
    msy_tree_map(store);
    if (read_only) {
        msy_lmdb_announce_opened(store);
    } else if (!store->has_private_table && !msy_lmdb_hold_table(store, opening->dir_fd)) {
        return open_fail_errno(opening, errno, "lock lock.mdb");
    }
    return MESHSYNC_OK;
}

static meshsync_status open_steps(struct opening *opening)
{
    bool writes = !opening->options->read_only;
    meshsync_status status = open_folder(opening);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = writes ? open_lock(opening) : open_bar_earlier_writers(opening);
    status = status == MESHSYNC_OK ? open_lease(opening) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_find_data(opening);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (writes) {
        status = open_sync_names(opening);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (writes) {
        status = open_sync_data(opening);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_check_data(opening);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_data(opening);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_lmdb_upgrade(opening->store, opening->options->alloc);
    if (status == MESHSYNC_E_READ_ONLY) {
        return msy_fail(opening->error, status,
                        "store %.200s: old format; open it for writing once to upgrade",
                        opening->options->path);
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(opening->error, status, "store %s: reading its format: %s",
                          opening->options->path, meshsync_strerror(status));
}

/* Wraps the LMDB store in a journaled store, which takes ownership of it. */
static meshsync_status open_journaled(struct opening *opening, struct msy_store **out)
{
    meshsync_error why = {0};
    meshsync_status status = msy_store_open_journaled(&opening->store->head, opening->options,
                                                      opening->dir_fd, out, &why);
    opening->dir_fd = -1;
    if (status == MESHSYNC_OK) {
        msy_journaled_watch(journaled_store(*out), opening->options->path);
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail_from(opening->error, status, &why, "store %.120s: %s",
                                                 opening->options->path, why.message);
}

/* Damaged bundles and backups have the same status, but call for another remedy than a store. */
static meshsync_status open_note_damage(meshsync_status status, meshsync_error *error)
{
    if (status != MESHSYNC_E_STORE_CORRUPT || error == NULL ||
        msy_error_reason(error) != MESHSYNC_REASON_NONE) {
        return status;
    }
    return msy_fail_because(error, status, MESHSYNC_REASON_STORE_DAMAGED, "%s", error->message);
}

meshsync_status msy_store_open_lmdb(const struct msy_store_options *options, struct msy_store **out,
                                    meshsync_error *error)
{
    *out = NULL;
    meshsync_status status = open_check_options(options, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_lmdb_store *store = msy_new(options->alloc, sizeof *store);
    if (store == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "store: no memory to open it");
    }
    store->head.ops = &msy_lmdb_ops;
    store->head.read_only = options->read_only;
    store->alloc = options->alloc;
    store->bytes_max = options->bytes_max == 0 ? options->map_bytes : options->bytes_max;
    store->lock_fd = -1;
    store->data_fd = -1;
    store->barring_fd = -1;
    store->readers_fd = -1;
    if (pthread_mutex_init(&store->lock, NULL) != 0) {
        msy_free(options->alloc, store, sizeof *store);
        return msy_fail(error, MESHSYNC_E_RESOURCE, "store: no mutex");
    }
    struct opening opening = {options, store, -1, error, 0};
    status = open_steps(&opening);
    if (status == MESHSYNC_OK) {
        store->opened = true;
        return open_note_damage(open_journaled(&opening, out), error);
    }
    if (opening.dir_fd >= 0) {
        (void)close(opening.dir_fd); /* Nothing was written, so a close error is harmless. */
    }
    msy_lmdb_close(&store->head);
    return open_note_damage(status, error);
}
