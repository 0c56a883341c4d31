/* SPDX-License-Identifier: Apache-2.0 */
/* A mark is an empty file that is named after the hash of its path. It thus takes no memory, and
 * stays with the directory whatever happens to the node. */
#include "folder/private.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/ignore.h"
#include "folder/patterns.h"
#include "fs/identity.h"
#include "secure/crypto.h"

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

static bool private_exists(struct msy_folder *folder, const char *local)
{
    struct msy_disk_stamp stamp;
    const int result = msy_disk_stat(&folder->disk, local, &stamp);
    return result != ENOENT &&
           msy_rows_check_errno(&folder->rows, result, "read " MSY_PRIVATE_MARKS);
}

void msy_private_open(struct msy_folder *folder)
{
    folder->has_marks = private_exists(folder, MSY_PRIVATE_MARKS);
}

void msy_private_mark(struct msy_folder *folder, const char *path)
{
    int fd = -1;
    int result = msy_disk_make_directory(&folder->disk, MSY_PRIVATE_MARKS);
    if (result == 0) {
        result = msy_disk_create(&folder->disk, private_mark_of(folder, path), 0666, &fd);
    }
    if (result == 0) {
        (void)close(fd);
    }
    folder->has_marks = true;
    folder->plain_directory = 0;
    (void)msy_rows_check_errno(&folder->rows, result == EEXIST ? 0 : result,
                               "write to " MSY_PRIVATE_MARKS);
}

static void private_unmark(struct msy_folder *folder, const char *path)
{
    const int result = msy_disk_remove(&folder->disk, private_mark_of(folder, path), false);
    (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                               "write to " MSY_PRIVATE_MARKS);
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
    return folder->has_marks && private_exists(folder, private_mark_of(folder, path));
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

enum msy_folder_hold msy_private_check(struct msy_folder *folder, const char *path,
                                       bool is_directory)
{
    const uint8_t key[16] = {0};
    const char *above = msy_folder_parent(folder, path);
    const uint64_t directory = msy_hash_short(key, msy_key_name(above)) | 1;
    bool is_marked = private_is_marked(folder, path);
    bool is_plain = true;
    for (; above[0] != 0 && directory != folder->plain_directory;
         above = msy_folder_parent(folder, above)) {
        const char *nested = msy_rows_join(&folder->rows, above, MSY_FOLDER_IGNORE_FILE);
        const char *text = "";
        const int result = msy_patterns_read(folder, nested, &text);
        const bool exists = !msy_disk_is_absent(result) && result != ENAMETOOLONG;
        if (exists && strcmp(nested, path) != 0 &&
            (result != 0 ||
             private_matches(folder, text, path + strlen(above) + 1, is_directory))) {
            msy_private_mark(folder, path); /* A peer may delete that ignore file. */
            return MSY_HOLD_NESTED;
        }
        is_marked = is_marked || private_is_marked(folder, above);
        is_plain &= !exists;
    }
    folder->plain_directory = is_plain && !is_marked ? directory : 0;
    return is_marked ? MSY_HOLD_PRIVATE : MSY_HOLD_NONE;
}

void msy_private_approve(struct msy_folder *folder, const char *path, const char *pattern)
{
    for (; folder->has_marks && path[0] != 0 && msy_file_path_is_selected(pattern, path);
         path = msy_folder_parent(folder, path)) {
        private_unmark(folder, path);
    }
}

void msy_private_get_birth(struct msy_folder *folder, const char *local, int64_t *unix_ns)
{
    msy_fs_get_birth(msy_rows_join(&folder->rows, folder->directory, local), unix_ns);
}
