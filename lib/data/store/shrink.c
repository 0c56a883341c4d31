/* SPDX-License-Identifier: Apache-2.0 */
/* Returns free pages to the file system by replacing the data file with a compact copy. LMDB itself
 * never shrinks the file. After a crash the folder has either the old file or the new one, and both
 * have the same rows. Conversion to another key replaces the file in the same way. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/fs.h"
#include "store/file_preallocation.h"
#include "store/journaled.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"
#include "store/resident.h"

/* Extra size of the memory map, needed to replay commits that are still in the journal. */
#define SHRINK_MAP_MORE_BYTES (UINT64_C(1) << 30)

/* A conversion commits this much at a time, because LMDB holds a transaction's pages in memory. */
enum { CONVERT_COMMIT_BYTES = 16 << 20 };
/* An edit may write each page again before the old ones can be reused. */
enum { EDIT_GROWTH_MAX = 4 };

struct shrink {
    struct journaled_store *store;
    struct msy_lmdb_store *tree;
    int folder_fd;
    const uint8_t *key;
    msy_store_edit_fn edit; /* May be NULL. */
    void *user;
    struct stat before, after;
    meshsync_error *error;
};

static meshsync_status shrink_fail(meshsync_error *error, const char *what)
{
    const int reason = errno;
    const meshsync_status status =
        reason == ENOENT || reason == ENOTDIR ? MESHSYNC_E_NOT_FOUND : msy_lmdb_status(reason);
    return msy_fail_errno(error, status, reason, "cannot %s", what);
}

static meshsync_status shrink_bar_readers(const struct shrink *at)
{
    errno = msy_lmdb_bar_readers(at->tree);
    if (errno != EAGAIN) {
        return errno == 0 ? MESHSYNC_OK : shrink_fail(at->error, "lock " MSY_LMDB_DATA_NAME);
    }
    return msy_fail(at->error, MESHSYNC_E_STORE_LOCKED,
                    "a program has the store open for reading: close it and try again");
}

static meshsync_status shrink_match_owner(const struct shrink *at, int fd)
{
    if (fchown(fd, at->before.st_uid, at->before.st_gid) != 0 ||
        msy_fs_match_access(fd, at->tree->data_fd) != 0) {
        return shrink_fail(at->error, "give the copy the owner and mode of " MSY_LMDB_DATA_NAME);
    }
    return MESHSYNC_OK;
}

/* Writes the new file and validates it, because the old file is about to be replaced. */
static meshsync_status shrink_copy(struct shrink *at, int fd)
{
    msy_disk_disable_cow(fd);
    meshsync_status status = shrink_match_owner(at, fd);
    status = status == MESHSYNC_OK ? msy_store_copy(&at->store->head, fd, at->error) : status;
    if (status == MESHSYNC_E_DISK_FULL) {
        return msy_fail(at->error, status,
                        "not enough disk space for a copy of the data: free some space, or back up "
                        "to another disk and restore");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return fstat(fd, &at->after) == 0 ? msy_lmdb_check_pages(at->store->alloc, fd, at->error)
                                      : shrink_fail(at->error, "stat the copy");
}

static meshsync_status shrink_switch(struct shrink *at, const char *copy)
{
    /* Remove the journal. Commit numbers restart in the copy, so the old journal would look
     * corrupt. */
    if (msy_journal_remove(&at->store->journal) != MESHSYNC_OK ||
        msy_fs_sync_dir(at->folder_fd) != 0) {
        return shrink_fail(at->error, "remove the journal");
    }
    /* Check again: a reader of release 0.1 ignores the lock and may have opened the store. */
    meshsync_status status = shrink_bar_readers(at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Remove LMDB's reader table too, because it records the old file's last commit number. */
    if (unlinkat(at->folder_fd, "lock.mdb", 0) != 0 ||
        renameat(at->folder_fd, copy, at->folder_fd, MSY_LMDB_DATA_NAME) != 0 ||
        msy_fs_sync_dir(at->folder_fd) != 0) {
        return shrink_fail(at->error, "rename the copy to " MSY_LMDB_DATA_NAME);
    }
    return MESHSYNC_OK;
}

static meshsync_status shrink_run(struct shrink *at)
{
    meshsync_status status = shrink_bar_readers(at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    int fd = openat(at->folder_fd, MSY_LMDB_NEW_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return shrink_fail(at->error, "create " MSY_LMDB_NEW_NAME);
    }
    status = shrink_copy(at, fd);
    (void)close(fd); /* The copy was synced. */
    if (status == MESHSYNC_OK) {
        status = shrink_switch(at, MSY_LMDB_NEW_NAME);
    }
    if (status != MESHSYNC_OK) {
        (void)unlinkat(at->folder_fd, MSY_LMDB_NEW_NAME, 0); /* If this fails, the next open tries
                                                                again. */
    }
    return status;
}

static meshsync_status shrink_edit(struct shrink *at, const char *folder)
{
    struct msy_store *store = &at->store->head;
    meshsync_status status = shrink_bar_readers(at);
    status = status == MESHSYNC_OK ? at->edit(at->user, store) : status;
    return status == MESHSYNC_OK ? msy_store_convert(store, folder, at->key, at->error) : status;
}

static meshsync_status shrink_find(struct shrink *at)
{
    if (fstatat(at->folder_fd, MSY_LMDB_DATA_NAME, &at->before, AT_SYMLINK_NOFOLLOW) != 0) {
        return shrink_fail(at->error, "look for " MSY_LMDB_DATA_NAME);
    }
    if (S_ISLNK(at->before.st_mode)) {
        return msy_fail(
            at->error, MESHSYNC_E_UNSUPPORTED,
            MSY_LMDB_DATA_NAME
            " is a link, so the copy could be on another disk: link the whole folder instead");
    }
    return MESHSYNC_OK;
}

static meshsync_status shrink_folder(struct shrink *at, struct msy_alloc *alloc, const char *folder)
{
    struct msy_store *store = NULL;
    /* Check before opening, because opening would create a missing store. */
    meshsync_status status = shrink_find(at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t growth = at->edit != NULL ? EDIT_GROWTH_MAX : 1;
    const struct msy_store_options options = {.alloc = alloc,
                                              .path = folder,
                                              .key = at->key,
                                              .has_leaves = at->edit != NULL,
                                              .map_bytes = growth * (uint64_t)at->before.st_size +
                                                           SHRINK_MAP_MORE_BYTES};
    status = msy_store_open_lmdb(&options, &store, at->error);
    if (status == MESHSYNC_E_STORE_LOCKED) {
        return msy_fail(at->error, status, "a node is running on %.120s: stop it first", folder);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->store = (struct journaled_store *)store;
    at->tree = (struct msy_lmdb_store *)at->store->tree;
    /* Make the next open verify the log, since shrinking does not. An edit that meets damage must
     * leave a node that can start, so that a peer can repair it. */
    at->tree->unsure |= at->edit == NULL || store->suspect;
    status = at->edit != NULL ? shrink_edit(at, folder) : shrink_run(at);
    msy_store_close(store);
    return status;
}

static meshsync_status shrink_path(struct shrink *at, struct msy_alloc *alloc, const char *folder)
{
    at->folder_fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (at->folder_fd < 0) {
        return shrink_fail(at->error, "open the node's folder");
    }
    const meshsync_status status = shrink_folder(at, alloc, folder);
    (void)close(at->folder_fd); /* Nothing was written, so a close error is harmless. */
    return status;
}

meshsync_status msy_store_rewrite(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                  msy_store_edit_fn edit, void *user, meshsync_error *error)
{
    struct shrink at = {.key = key, .edit = edit, .user = user, .error = error};
    return shrink_path(&at, alloc, folder);
}

meshsync_status msy_store_shrink(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                 uint64_t *freed_bytes, meshsync_error *error)
{
    struct shrink at = {.key = key, .error = error};
    *freed_bytes = 0;
    const meshsync_status status = shrink_path(&at, alloc, folder);
    if (status == MESHSYNC_OK && at.after.st_size < at.before.st_size) {
        *freed_bytes = (uint64_t)(at.before.st_size - at.after.st_size);
    }
    return status;
}

/* ---- Conversion ---- */

struct convert {
    struct msy_store *to;
    struct msy_store_txn *txn; /* Of `to`, or NULL. */
    uint64_t bytes;
};

static meshsync_status convert_commit(struct convert *copy)
{
    struct msy_store_txn *txn = copy->txn;
    copy->txn = NULL;
    copy->bytes = 0;
    return txn != NULL ? msy_store_commit(txn) : MESHSYNC_OK;
}

static meshsync_status convert_row(struct convert *copy, const struct msy_store_each *row)
{
    meshsync_status status =
        copy->txn == NULL ? msy_store_begin(copy->to, MSY_TXN_WRITE, &copy->txn) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        msy_store_expect_many(copy->txn);
        status = msy_store_put(copy->txn, row->table, row->key, row->value,
                               msy_table_is_small(row->table) ? MSY_PUT_ANY : MSY_PUT_APPEND);
    }
    copy->bytes += row->key.len + row->value.len;
    if (status == MESHSYNC_E_INVALID) { /* The keys are out of order. */
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_OK && copy->bytes >= CONVERT_COMMIT_BYTES ? convert_commit(copy)
                                                                        : status;
}

static meshsync_status convert_rows(struct msy_store *from, struct msy_store *to)
{
    struct convert copy = {.to = to};
    struct msy_store_resident resident = {0};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(from, MSY_TXN_READ, &txn);
    for (int i = 0; i < MSY_TABLE_COUNT && status == MESHSYNC_OK; i++) {
        struct msy_store_each row = {.txn = txn, .table = (enum msy_table)i, .releases = true};
        msy_store_allow_interrupt(txn);
        while (msy_store_each(&row)) {
            row.status = convert_row(&copy, &row);
            msy_store_limit_resident(from, &resident, 1 + (uint32_t)(row.value.len >> 12));
        }
        status = row.status;
    }
    status = status == MESHSYNC_OK ? convert_commit(&copy) : status;
    msy_store_abort(copy.txn);
    msy_store_abort(txn);
    return status;
}

static meshsync_status convert_copy(struct shrink *at, const char *path)
{
    /* Rows that just fit two to a page of one tree may take a page each in the other. */
    const struct msy_store_options options = {.alloc = at->store->alloc,
                                              .path = path,
                                              .key = at->key,
                                              .map_bytes = 3 * (uint64_t)at->before.st_size +
                                                           SHRINK_MAP_MORE_BYTES};
    struct msy_store *to = NULL;
    if (mkdirat(at->folder_fd, MSY_LMDB_CONVERT_NAME, 0700) != 0) {
        return shrink_fail(at->error, "create the folder " MSY_LMDB_CONVERT_NAME);
    }
    msy_fs_match_owner(at->folder_fd, MSY_LMDB_CONVERT_NAME);
    meshsync_status status = msy_store_open_lmdb(&options, &to, at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const int fd = ((struct msy_lmdb_store *)((struct journaled_store *)to)->tree)->data_fd;
    status = msy_store_flush(&at->store->head); /* The journal is removed before the rename. */
    status = status == MESHSYNC_OK ? convert_rows(&at->store->head, to) : status;
    if (status != MESHSYNC_OK) {
        status = msy_fail(at->error, status, "cannot make a converted copy of the store: %s",
                          meshsync_strerror(status));
    }
    status = status == MESHSYNC_OK ? shrink_match_owner(at, fd) : status;
    status = status == MESHSYNC_OK ? msy_lmdb_check_pages(options.alloc, fd, at->error) : status;
    msy_store_close(to);
    return status;
}

meshsync_status msy_store_convert(struct msy_store *store, const char *folder, const uint8_t *key,
                                  meshsync_error *error)
{
    struct journaled_store *from = (struct journaled_store *)store;
    struct shrink at = {.store = from,
                        .tree = (struct msy_lmdb_store *)from->tree,
                        .folder_fd = from->journal.folder_fd,
                        .key = key,
                        .error = error};
    const size_t size = strlen(folder) + sizeof "/" MSY_LMDB_CONVERT_NAME;
    char *path = msy_new(from->alloc, size);
    at.tree->unsure = true;
    if (path == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    (void)snprintf(path, size, "%s/" MSY_LMDB_CONVERT_NAME, folder);
    meshsync_status status = shrink_find(&at);
    status = status == MESHSYNC_OK ? shrink_bar_readers(&at) : status;
    status = status == MESHSYNC_OK ? convert_copy(&at, path) : status;
    if (status == MESHSYNC_OK) {
        status = shrink_switch(&at, MSY_LMDB_CONVERT_NAME "/" MSY_LMDB_DATA_NAME);
    }
    msy_lmdb_remove_copies(at.folder_fd);
    msy_free(from->alloc, path, size);
    return status;
}

void msy_lmdb_remove_copies(int folder_fd)
{
    static const char *const names[] = {
        MSY_LMDB_DATA_NAME, MSY_LMDB_NEW_NAME, MSY_JOURNAL_NAME, MSY_JOURNAL_ENCRYPTED_NAME,
        "lock.mdb",         "lock.new",        "writer.lock",    MSY_FS_LEASE_NAME};
    const int fd =
        openat(folder_fd, MSY_LMDB_CONVERT_NAME, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    /* After a failure, the next open tries again. */
    (void)unlinkat(folder_fd, MSY_LMDB_NEW_NAME, 0);
    if (fd >= 0) {
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            (void)unlinkat(fd, names[i], 0);
        }
        (void)close(fd);
        (void)unlinkat(folder_fd, MSY_LMDB_CONVERT_NAME, AT_REMOVEDIR);
    }
}
