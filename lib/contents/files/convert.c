/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the contents and the indexes of a stopped node to another key. The name of a
 * space's directory depends on the key, so the old and the new one exist side by side. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/files.h"
#include "files/settings.h"
#include "files/user_cache.h"
#include "fs/fs.h"
#include "log/log.h"
#include "node/files_conversion.h"

/* Address space for an index, beyond the size of its file. */
#define CONVERT_MAP_BYTES (UINT64_C(1) << 30)

/* The other stores in a node's folder. The second belongs to lib/routes/relay. */
enum { CONVERT_INDEXES = 2 };
static const char *const convert_indexes[CONVERT_INDEXES] = {MSY_FILES_FOLDERS, "mailboxes"};

struct convert {
    struct msy_files_conversion job;
    meshsync_error *error;
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    char name[MSY_FILES_NAME_BYTES]; /* Of that space's directory under the current key. */
    char own[MSY_FILES_PATH_BYTES_MAX], other[MSY_FILES_PATH_BYTES_MAX];
    char path[MSY_FILES_PATH_BYTES_MAX];
    const char *entry; /* A name in the directory of the contents. */
};
typedef meshsync_status (*convert_fn)(struct convert *convert);

static const char *convert_path(struct convert *convert, const char *directory, const char *name,
                                char path[MSY_FILES_PATH_BYTES_MAX])
{
    if (snprintf(path, MSY_FILES_PATH_BYTES_MAX, "%s/%s%s", convert->job.folder, directory, name) >=
        MSY_FILES_PATH_BYTES_MAX) {
        path[0] = '\0'; /* Such a node cannot store files. */
    }
    return path;
}

static bool convert_is_absent(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

static meshsync_status convert_each_space(struct convert *convert, convert_fn visit)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    uint32_t number = 0;
    meshsync_status visited = MESHSYNC_OK;
    meshsync_status status = msy_store_begin(convert->job.store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK && visited == MESHSYNC_OK &&
           (status = msy_history_next_space(txn, &number, &row)) == MESHSYNC_OK) {
        memcpy(convert->id, row.id, sizeof row.id);
        msy_files_space_name(convert->job.other, row.id, convert->name);
        (void)convert_path(convert, "content/", convert->name, convert->other);
        msy_files_space_name(convert->job.key, row.id, convert->name);
        (void)convert_path(convert, "content/", convert->name, convert->own);
        visited = visit(convert);
    }
    msy_wipe(&row, sizeof row); /* It may contain a ticket's secret. */
    msy_store_abort(txn);
    return msy_files_ended(status) == MESHSYNC_OK
               ? visited
               : msy_fail(convert->error, status, "cannot list the spaces");
}

static meshsync_status convert_remove_other(struct convert *convert)
{
    return msy_cstore_destroy(convert->other, convert->error);
}

static meshsync_status convert_copy_space(struct convert *convert)
{
    struct msy_cstore *source = NULL;
    struct msy_cstore *target = NULL;
    const struct msy_cstore_options from = {.alloc = convert->job.alloc,
                                            .path = convert->own,
                                            .bytes_max = UINT64_MAX,
                                            .key = convert->job.key,
                                            .space = {convert->id, sizeof convert->id}};
    struct msy_cstore_options to = from;
    to.path = convert->other;
    to.key = convert->job.other;
    meshsync_status status = convert_remove_other(convert);
    if (status != MESHSYNC_OK || convert_is_absent(from.path)) {
        return status;
    }
    status = msy_settings_load_budget(convert_path(convert, "content", "", convert->path),
                                      &to.bytes_max, convert->error); /* It sizes the packs. */
    status = status == MESHSYNC_OK ? msy_cstore_open(&from, &source, convert->error) : status;
    status = status == MESHSYNC_OK ? msy_cstore_open(&to, &target, convert->error) : status;
    status = status == MESHSYNC_OK ? msy_cstore_convert(source, target, convert->error) : status;
    msy_cstore_abandon(target);
    msy_cstore_close(source);
    status = status == MESHSYNC_OK ? msy_settings_convert(&from, &to, convert->error) : status;
    return msy_files_is_full(status)
               ? msy_fail(convert->error, MESHSYNC_E_DISK_FULL,
                          "there is no room for an encrypted copy of the files in %.120s: free as "
                          "much disk space as they take",
                          convert->path)
               : status;
}

static meshsync_status convert_match_entry(struct convert *convert)
{
    return strncmp(convert->entry, convert->name, sizeof convert->name - 1) == 0 ? MESHSYNC_E_EXISTS
                                                                                 : MESHSYNC_OK;
}

/* Finishes an interrupted erasure of a space, whose files would otherwise stay as they are. */
static meshsync_status convert_settle_mark(struct convert *convert)
{
    if (!msy_files_is_mark(convert->entry)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = convert_each_space(convert, convert_match_entry);
    if (status == MESHSYNC_OK) {
        memcpy(convert->name, convert->entry, sizeof convert->name - 1);
        status = msy_cstore_destroy(convert_path(convert, "content/", convert->name, convert->path),
                                    convert->error);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_EXISTS
               ? msy_cstore_destroy(
                     convert_path(convert, "content/", convert->entry, convert->path),
                     convert->error)
               : status;
}

/* A repair leaves the files of its spaces, which may be the only copies. */
static meshsync_status convert_check_known(struct convert *convert)
{
    const size_t len = strspn(convert->entry, "0123456789abcdef");
    if (len != MSY_FILES_NAME_BYTES - 1 || convert->entry[len] != '\0') {
        return MESHSYNC_OK;
    }
    const meshsync_status status = convert_each_space(convert, convert_match_entry);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
    }
    return msy_fail(convert->error, MESHSYNC_E_STATE,
                    "%.80s/content/%s has the files of a space that this node has lost: join the "
                    "space again, or move that directory away",
                    convert->job.folder, convert->entry);
}

/* Visits the directory of the contents, if there is one, and then syncs it. */
static meshsync_status convert_each_entry(struct convert *convert, convert_fn visit)
{
    struct stat link;
    if (lstat(convert_path(convert, "content", "", convert->path), &link) != 0 && errno == ENOENT) {
        return MESHSYNC_OK;
    }
    DIR *directory = opendir(convert->path); /* Fails if the content_path is not mounted. */
    if (directory == NULL) {
        return msy_files_fail_errno(convert->error, "open", convert->path);
    }
    meshsync_status status = MESHSYNC_OK;
    for (const struct dirent *entry;
         status == MESHSYNC_OK && (entry = readdir(directory)) != NULL;) {
        convert->entry = entry->d_name;
        status = visit(convert);
    }
    if (status == MESHSYNC_OK && msy_fs_sync_dir(dirfd(directory)) != 0) {
        status = msy_files_fail_errno(convert->error, "sync the contents of", convert->job.folder);
    }
    (void)closedir(directory);
    return status;
}

/* Converts an index in place, unless it has the key `to` already. */
static meshsync_status convert_index(struct convert *convert, const char *name, const uint8_t *from,
                                     const uint8_t *to)
{
    struct msy_store *store = NULL;
    struct stat data = {0};
    if (stat(convert_path(convert, name, "/data.mdb", convert->path), &data) != 0 &&
        errno == ENOENT) {
        return MESHSYNC_OK;
    }
    struct msy_store_options options = {.alloc = convert->job.alloc,
                                        .path = convert_path(convert, name, "", convert->path),
                                        .map_bytes = CONVERT_MAP_BYTES +
                                                     ((uint64_t)data.st_size >> 20 << 22),
                                        .readers_max = 8,
                                        .direct_count = 1,
                                        .key = from};
    /* The old key comes first: any key opens an emptied plain store, and leaves its free pages. */
    meshsync_status status = msy_store_open_lmdb(&options, &store, convert->error);
    if (status == MESHSYNC_OK) {
        status = msy_store_convert(store, options.path, to, convert->error);
    } else if (status == MESHSYNC_E_SECRET) {
        options.key = to;
        status = msy_store_open_lmdb(&options, &store, convert->error);
    }
    msy_store_close(store);
    return status;
}

/* The relay writes its roster again, with the node's key, when it next opens the mailboxes. */
static meshsync_status convert_remove_roster(struct convert *convert, const char *suffix)
{
    const char *path = convert_path(convert, "mailboxes/roster", suffix, convert->path);
    return convert_is_absent(path) || (unlink(path) == 0 && msy_fs_sync_parent(path) == 0)
               ? MESHSYNC_OK
               : msy_files_fail_errno(convert->error, "remove", path);
}

/* The user's cache is not encrypted. */
static meshsync_status convert_sweep_caches(struct convert *convert)
{
    const struct msy_ucache_sweep sweep = {.space = convert->name, .erasures = UINT64_MAX};
    const int fd = open(convert->job.folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    msy_ucache_sweep(&sweep, NULL, fd);
    msy_fs_close(fd);
    return MESHSYNC_OK;
}

static meshsync_status convert_prepare(struct convert *convert)
{
    meshsync_status status = convert_each_entry(convert, convert_settle_mark);
    status = status == MESHSYNC_OK ? convert_each_entry(convert, convert_check_known) : status;
    status = status == MESHSYNC_OK ? convert_each_space(convert, convert_copy_space) : status;
    for (size_t i = 0; i < CONVERT_INDEXES && status == MESHSYNC_OK; i++) {
        status = convert_index(convert, convert_indexes[i], convert->job.key, convert->job.other);
    }
    if (status == MESHSYNC_OK && convert->job.key == NULL) {
        status = convert_each_space(convert, convert_sweep_caches);
        (void)unlink(convert_path(convert, ".", MSY_UCACHE_LIST, convert->path));
    }
    status = status == MESHSYNC_OK ? convert_remove_roster(convert, ".new") : status;
    return status == MESHSYNC_OK ? convert_remove_roster(convert, "") : status;
}

static meshsync_status convert_settle(struct convert *convert)
{
    meshsync_status status = convert_each_space(convert, convert_remove_other);
    status = status == MESHSYNC_OK ? convert_each_entry(convert, convert_settle_mark) : status;
    /* A node that has stayed plain opens without its content_path, as it did before. */
    status = status == MESHSYNC_E_NOT_FOUND && convert->job.key == NULL ? MESHSYNC_OK : status;
    /* The Python package exports tables there. */
    if (status == MESHSYNC_OK && convert->job.key != NULL) {
        status =
            msy_cstore_destroy(convert_path(convert, "frozen", "", convert->path), convert->error);
    }
    if (status == MESHSYNC_OK && msy_fs_sync_dir_at(AT_FDCWD, convert->job.folder) != 0) {
        status = msy_fs_fail("the node's folder", errno, "cannot sync the folder", convert->error);
    }
    for (size_t i = 0; i < CONVERT_INDEXES && status == MESHSYNC_OK; i++) {
        status = convert_index(convert, convert_indexes[i], convert->job.other, convert->job.key);
        /* A damaged index has prevented the conversion, and must not also keep the node shut. */
        status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status convert_run(const struct msy_files_conversion *job, convert_fn run,
                                   meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    struct convert *convert = msy_new(job->alloc, sizeof *convert);
    if (convert == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    convert->job = *job;
    convert->error = &inner;
    /* With equal keys, the only copy would be removed as the other one. */
    const bool is_same = job->key != NULL && job->other != NULL
                             ? msy_secret_equal(job->key, job->other, MSY_STORE_SECRET_BYTES)
                             : job->key == job->other;
    const meshsync_status status = is_same ? MESHSYNC_OK : run(convert);
    msy_free(job->alloc, convert, sizeof *convert);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "%s",
                          inner.status == status ? inner.message : meshsync_strerror(status));
}

static meshsync_status convert_on_prepare(const struct msy_files_conversion *conversion,
                                          meshsync_error *error)
{
    return convert_run(conversion, convert_prepare, error);
}

static meshsync_status convert_on_settle(const struct msy_files_conversion *conversion,
                                         meshsync_error *error)
{
    return convert_run(conversion, convert_settle, error);
}

const struct msy_conversion_hooks msy_conversion_hooks = {.prepare = convert_on_prepare,
                                                          .settle = convert_on_settle};
