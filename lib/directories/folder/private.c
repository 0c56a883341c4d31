/* SPDX-License-Identifier: Apache-2.0 */
/* A mark is an empty file that is named after the hash of its path. It thus takes no memory, and
 * stays whatever happens to the node's stores. A row of the content store, in turn, outlasts the
 * directory. */
#include "folder/private.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/ignore.h"
#include "folder/patterns.h"
#include "folder/secrets.h"
#include "folder/versions.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "secure/crypto.h"
#include "secure/keyring.h"

enum { PRIVATE_NAME_BYTES = 16 };

static uint64_t private_hash(const char *path)
{
    const meshsync_bytes bytes = msy_key_name(path);
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, &bytes, 1);
    return msy_get_be64(hash);
}

static const char *private_mark_of(struct msy_folder *folder, const char *path)
{
    return msy_folder_slot(folder, MSY_PRIVATE_MARKS, private_hash(path));
}

static meshsync_bytes private_key(struct msy_folder *folder, const char *local)
{
    struct msy_rows *rows = &folder->rows;
    return msy_key_name(
        msy_rows_join(rows, msy_rows_join(rows, "s:private", folder->collection), local));
}

bool msy_private_get(struct msy_folder *folder, const char *local)
{
    const meshsync_status status =
        folder->contents == NULL
            ? MESHSYNC_E_NOT_FOUND
            : msy_cstore_row_get(folder->contents, private_key(folder, local), &folder->rows.value);
    return status != MESHSYNC_E_NOT_FOUND && msy_rows_check(&folder->rows, status, NULL);
}

void msy_private_put(struct msy_folder *folder, const char *local, const meshsync_bytes *value)
{
    const meshsync_bytes key = private_key(folder, local);
    const bool exists = msy_private_get(folder, local);
    if (msy_folder_ok(folder) &&
        (value == NULL ? exists
                       : !exists || !msy_bytes_equal(*value, msy_buf_bytes(&folder->rows.value)))) {
        folder->has_shared =
            msy_rows_check(&folder->rows,
                           value != NULL ? msy_cstore_row_put(folder->contents, key, *value)
                                         : msy_cstore_row_delete(folder->contents, key),
                           NULL);
    }
}

static void private_set(struct msy_folder *folder, const char *mark)
{
    const meshsync_bytes value = msy_key_name("1");
    int fd = -1;
    folder->has_marks = true;
    folder->plain_directory = 0;
    msy_private_put(folder, mark, &value);
    if (msy_private_has_files(folder)) {
        int result = msy_disk_make_directory(&folder->disk, MSY_PRIVATE_MARKS);
        result = result == 0 ? msy_disk_create(&folder->disk, mark, 0666, &fd) : result;
        msy_fs_close(fd);
        (void)msy_rows_check_errno(&folder->rows, result == EEXIST ? 0 : result,
                                   "write to " MSY_PRIVATE_MARKS);
    }
}

static int private_adopt(void *user, int dir_fd, const char *name)
{
    struct msy_folder *folder = user;
    (void)dir_fd;
    if (msy_folder_yield(folder) && strlen(name) == PRIVATE_NAME_BYTES) {
        private_set(folder, msy_rows_join(&folder->rows, MSY_PRIVATE_MARKS, name));
    }
    return 0;
}

void msy_private_open(struct msy_folder *folder, bool leaves)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_buf key;
    folder->has_marks = false;
    (void)msy_rows_check_errno(&folder->rows,
                               msy_fs_each(AT_FDCWD, msy_folder_absolute(folder, MSY_PRIVATE_MARKS),
                                           private_adopt, folder),
                               "read " MSY_PRIVATE_MARKS);
    msy_buf_init(&key, folder->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    while (msy_folder_yield(folder) &&
           (status = msy_cstore_row_next(folder->contents,
                                         private_key(folder, MSY_PRIVATE_MARKS "/"), &key, NULL)) ==
               MESHSYNC_OK) {
        const size_t len = sizeof MSY_PRIVATE_MARKS + PRIVATE_NAME_BYTES;
        const char *mark = msy_rows_text(&folder->rows, msy_bytes(key.data + key.len - len, len));
        private_set(folder, mark);
        if (leaves) {
            msy_private_put(folder, mark, NULL);
        }
    }
    msy_buf_fini(&key);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
}

void msy_private_mark(struct msy_folder *folder, const char *path)
{
    private_set(folder, private_mark_of(folder, path));
}

static void private_unmark(struct msy_folder *folder, const char *path)
{
    const int result = msy_disk_remove(&folder->disk, private_mark_of(folder, path), false);
    (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                               "write to " MSY_PRIVATE_MARKS);
    msy_private_put(folder, private_mark_of(folder, path), NULL);
}

void msy_private_sync(struct msy_folder *folder)
{
    (void)msy_rows_check_errno(&folder->rows,
                               msy_disk_sync_parents(&folder->disk, MSY_PRIVATE_MARKS "/"),
                               "sync " MSY_PRIVATE_MARKS);
}

void msy_private_uncover(struct msy_folder *folder, const char *path, bool is_directory)
{
    const meshsync_bytes former = msy_buf_bytes(&folder->former_ignore);
    if (former.len == 0 || strcmp(path, MSY_FOLDER_IGNORE_FILE) == 0) {
        return;
    }
    /* A pattern for all files of a directory counts like one for the directory. */
    const char *any = is_directory ? msy_rows_join(&folder->rows, path, "\x01") : NULL;
    if (msy_ignore_match_entry(former, msy_key_name(path), is_directory) ||
        (any != NULL && msy_ignore_match_entry(former, msy_key_name(any), false) &&
         !msy_folder_is_ignored(folder, any, false))) {
        (folder->has_foreign_ignore ? msy_private_mark : private_unmark)(folder, path);
    }
}

static bool private_is_marked(struct msy_folder *folder, const char *path)
{
    return folder->has_marks && msy_private_get(folder, private_mark_of(folder, path));
}

static bool private_matches(struct msy_folder *folder, const char *text, const char *path,
                            bool is_directory)
{
    struct msy_buf patterns;
    msy_buf_init(&patterns, folder->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    (void)msy_rows_check(&folder->rows, msy_ignore_parse(msy_key_name(text), &patterns), NULL);
    const bool matches =
        msy_ignore_match(msy_buf_bytes(&patterns), msy_key_name(path), is_directory);
    msy_buf_fini(&patterns);
    return matches;
}

/* A node's store holds all its spaces and their tickets, even if its key is protected. */
static bool private_is_node(struct msy_folder *folder, const char *directory)
{
    struct msy_disk_stamp stamp;
    meshsync_bytes key;
    return msy_disk_stat(&folder->disk, msy_rows_join(&folder->rows, directory, "data.mdb"),
                         &stamp) == 0 &&
           msy_patterns_read_bytes(folder,
                                   msy_rows_join(&folder->rows, directory, MSY_KEY_FILE_NAME),
                                   MSY_KEY_FILE_BYTES_MAX, &key) == 0 &&
           msy_secrets_is_key_file(key);
}

static bool private_exists(struct msy_folder *folder, const char *local)
{
    struct msy_disk_stamp stamp;
    return msy_disk_stat(&folder->disk, local, &stamp) == 0;
}

/* A work tree that arrives as a whole brings its history and its ignored files. A repository that
 * is created around synced files has only those, until it gets a remote, whose URL may have a
 * password. Clears *is_plain if the answer can change with the next file. */
static bool private_is_in_git(struct msy_folder *folder, const char *top, const char *path,
                              bool *is_plain)
{
    const char *git = msy_rows_join(&folder->rows, top, ".git");
    const size_t len = strlen(git);
    const char *config = "";
    if (!private_exists(folder, git)) {
        return false;
    }
    if (!msy_folder_has_children(folder, top)) {
        return true;
    }
    if (strncmp(path, git, len) != 0 || path[len] != '/') {
        return false;
    }
    *is_plain = false;
    return msy_patterns_read(folder, msy_rows_join(&folder->rows, git, "config"), &config) != 0 ||
           strstr(config, "[remote") != NULL || strstr(config, "://") != NULL;
}

enum msy_folder_hold msy_private_check(struct msy_folder *folder, const char *path,
                                       bool is_directory)
{
    const uint8_t key[16] = {0};
    const char *above = msy_folder_parent(folder, path);
    const uint64_t directory = msy_hash_short(key, msy_key_name(above)) | 1;
    bool is_marked = private_is_marked(folder, path);
    bool is_plain = true;
    if (directory == folder->plain_directory) {
        return is_marked ? MSY_HOLD_PRIVATE : MSY_HOLD_NONE;
    }
    bool is_in_node = private_is_node(folder, "");
    const bool is_decided = private_exists(folder, MSY_FOLDER_IGNORE_FILE);
    bool is_in_git = false;
    for (; above[0] != 0; above = msy_folder_parent(folder, above)) {
        const char *nested = msy_rows_join(&folder->rows, above, MSY_FOLDER_IGNORE_FILE);
        const char *text = "";
        const int result = msy_patterns_read(folder, nested, &text);
        const bool exists = !msy_disk_is_absent(result) && result != ENAMETOOLONG;
        if (exists && strcmp(nested, path) != 0 &&
            (result != 0 ||
             private_matches(folder, text, path + strlen(above) + 1, is_directory))) {
            msy_private_mark(folder, path); /* A peer may delete that ignore file. */
            return result != 0 ? MSY_HOLD_NESTED : MSY_HOLD_EXCLUDED;
        }
        is_marked = is_marked || private_is_marked(folder, above);
        is_in_node = is_in_node || private_is_node(folder, above);
        is_plain &= !exists;
        is_in_git = !is_decided && !exists &&
                    (is_in_git || private_is_in_git(folder, above, path, &is_plain));
    }
    is_in_git = !is_decided && (is_in_git || private_is_in_git(folder, "", path, &is_plain));
    folder->plain_directory = is_plain && !is_marked && !is_in_node && !is_in_git ? directory : 0;
    return is_in_node  ? MSY_HOLD_NODE
           : is_in_git ? MSY_HOLD_GIT
           : is_marked ? MSY_HOLD_PRIVATE
                       : MSY_HOLD_NONE;
}

bool msy_private_is_rule(const char *path)
{
    const char *config = strstr(path, ".git/config");
    return strcmp(msy_file_name(path), MSY_FOLDER_IGNORE_FILE) == 0 ||
           (config != NULL && strcmp(config, ".git/config") == 0);
}

void msy_private_approve(struct msy_folder *folder, const char *path, const char *pattern)
{
    for (; folder->has_marks && path[0] != 0 && msy_file_path_is_selected(pattern, path);
         path = msy_folder_parent(folder, path)) {
        private_unmark(folder, path);
    }
}
