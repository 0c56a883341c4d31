/* SPDX-License-Identifier: Apache-2.0 */
/* Walks a directory tree in constant memory. Each name is looked up in the records, and the records
 * are searched for missing files only if the numbers differ. */
#include "folder/scan.h"

#include <errno.h>
#include <stdio.h>
#include <sys/inotify.h>

#include "folder/ignore.h"

struct scan {
    struct msy_folder *folder;
    uint64_t directories;
    uint64_t copies;          /* Number of recorded files that were found. */
    struct msy_buf directory; /* The zero-terminated path that is being listed. */
};

/* Compares a path with its record, given the result of stat(). `has_entries` is true for a
 * directory that needs no key. Returns true if the path has a recorded file. */
static bool scan_compare(struct msy_folder *folder, const char *local, int result,
                         const struct msy_disk_stamp *stamp, bool has_entries, uint32_t flags)
{
    struct msy_folder_record record;
    const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, local, &record);
    const bool is_held = record.note == MESHSYNC_FOLDER_HELD;
    if (msy_disk_is_absent(result) && copy != NULL) {
        msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record, is_held ? 0 : MSY_QUEUED_MISSING);
    } else if (record.note == MESHSYNC_FOLDER_PROBLEM || is_held ||
               record.choice == MSY_CHOICE_IGNORED ||
               (result != 0 ? !msy_disk_is_absent(result)
                            : !msy_folder_is_unchanged(folder, copy, stamp) &&
                                  (copy != NULL || !has_entries))) {
        msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, flags);
    } else if (folder->lacks_contents && copy != NULL && msy_folder_is_shared(copy) &&
               !msy_folder_content_info(folder, &copy->content.root).is_complete) {
        /* The store gave the file up while its disk or directory was away. */
        (void)msy_folder_share(folder, copy, local);
    }
    return copy != NULL;
}

static int scan_path(struct msy_folder *folder, const char *local, uint32_t flags)
{
    struct msy_disk_stamp stamp;
    bool is_empty = true;
    int result = msy_folder_stat(folder, local, &stamp);
    if (result == 0 && S_ISDIR(stamp.mode)) {
        result = msy_disk_is_empty(&folder->disk, local, &is_empty);
    }
    (void)scan_compare(folder, local, result, &stamp, !is_empty, flags);
    return result;
}

void msy_folder_check(struct msy_folder *folder, const char *local, uint32_t flags)
{
    int result = 0;
    const char *spelled = msy_folder_spell(folder, local, &result);
    if (strcmp(spelled, local) != 0 && msy_file_path_is_safe(spelled)) {
        (void)scan_path(folder, spelled, flags);
    }
    if (msy_disk_is_absent(scan_path(folder, local, flags)) && strchr(local, '/') != NULL) {
        (void)scan_path(folder, msy_folder_parent(folder, local), flags);
    }
}

bool msy_folder_is_as_recorded(struct msy_folder *folder, const char *local)
{
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, local, &record);
    const int result = msy_folder_stat(folder, local, &stamp);
    return record.note != MESHSYNC_FOLDER_PROBLEM && record.note != MESHSYNC_FOLDER_HELD &&
           (result == 0 ? msy_folder_is_unchanged(folder, copy, &stamp)
                        : msy_disk_is_absent(result) && copy == NULL);
}

static void scan_watch(struct msy_folder *folder, const char *path, int fd, uint32_t mask)
{
    const char *absolute = msy_rows_join(&folder->rows, folder->directory, path);
    char by_descriptor[32];
    uint8_t number[4];
    meshsync_bytes known;
    (void)snprintf(by_descriptor, sizeof by_descriptor, "/proc/self/fd/%d", fd);
    const int watch = inotify_add_watch(
        folder->inotify, strlen(absolute) < MESHSYNC_FILE_PATH_BYTES_MAX ? absolute : by_descriptor,
        mask | IN_ONLYDIR | IN_EXCL_UNLINK);
    if (watch < 0) {
        folder->lacks_watches |= !msy_disk_is_absent(errno);
        return;
    }
    msy_put_be32(number, (uint32_t)watch);
    const meshsync_bytes key = msy_bytes(number, sizeof number);
    if (!msy_rows_get(&folder->rows, MSY_ROW_WATCH, key, &known) ||
        !msy_bytes_equal(known, msy_key_name(path))) {
        msy_rows_put(&folder->rows, MSY_ROW_WATCH, key, msy_key_name(path));
    }
}

static void scan_entry(struct scan *scan, const char *directory, int fd, const char *name)
{
    struct msy_folder *folder = scan->folder;
    const char *local = msy_rows_join(&folder->rows, directory, name);
    struct msy_disk_stamp stamp;
    const int result = msy_disk_stat_at(fd, name, &stamp);
    if (!msy_file_path_is_safe(name) ||
        (strcmp(local, MSY_FOLDER_IGNORE_FILE) != 0 &&
         msy_ignore_match_entry(msy_buf_bytes(&folder->ignore), msy_key_name(local),
                                S_ISDIR(stamp.mode)))) {
        return;
    }
    if (S_ISDIR(stamp.mode)) {
        uint8_t key[8];
        msy_put_be64(key, scan->directories++);
        msy_rows_put(&folder->rows, MSY_ROW_DIRECTORY, msy_bytes(key, sizeof key),
                     msy_key_name(local));
    } else {
        scan->copies += scan_compare(folder, local, result, &stamp, false, 0);
    }
}

static void scan_directory(struct scan *scan, const char *path)
{
    struct msy_folder *folder = scan->folder;
    const struct msy_disk_stamp stamp = {.mode = S_IFDIR};
    DIR *listing = NULL;
    const char *name = NULL;
    bool has_entries = false;
    int result = msy_disk_list(&folder->disk, path, &listing);
    if (result == 0) {
        scan_watch(folder, path, dirfd(listing),
                   IN_CREATE | IN_DELETE | IN_MOVE | IN_MODIFY | IN_ATTRIB | IN_CLOSE_WRITE |
                       (path[0] == 0 ? IN_MOVE_SELF : 0));
        while (msy_folder_yield(folder) && (name = msy_disk_next(listing, &result)) != NULL) {
            scan_entry(scan, path, dirfd(listing), name);
            has_entries = true;
        }
        (void)closedir(listing);
    }
    if (path[0] == 0 || result == EMFILE || result == ENFILE || result == ENOMEM) {
        (void)msy_rows_check_errno(&folder->rows, result, "list the directory");
    } else {
        scan->copies += scan_compare(folder, path, result, &stamp, has_entries, 0);
    }
}

/* Looks for the files of the records or aliases whose keys start with a prefix. */
static void scan_missing(struct msy_folder *folder, enum msy_row_kind kind, meshsync_bytes prefix)
{
    for (struct msy_row row = {.kind = kind, .prefix = prefix}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, kind == MSY_ROW_ALIAS ? row.value : row.key, &record);
        if (record.note == MESHSYNC_FOLDER_PROBLEM) {
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, 0);
        }
        for (uint32_t i = 0; i < record.copies_count; i++) {
            const struct msy_folder_copy *copy = &record.copies[i];
            struct msy_disk_stamp stamp;
            if (!msy_folder_is_ignored(folder, record.path, S_ISDIR(copy->stamp.mode))) {
                const int result = msy_folder_stat(folder, copy->local, &stamp);
                if (result != 0) {
                    (void)scan_compare(folder, copy->local, result, &stamp, false, 0);
                }
            } else if (record.choice != MSY_CHOICE_IGNORED) {
                msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, 0);
            }
        }
    }
}

void msy_folder_scan(struct msy_folder *folder, const char *path)
{
    struct scan scan = {.folder = folder, .directories = folder->directories};
    struct msy_row row = {.kind = MSY_ROW_DIRECTORY};
    char prefix[MSY_FILE_KEY_PREFIX_BYTES + 1];
    struct msy_cstore_totals totals;
    folder->lacks_contents =
        msy_cstore_totals(folder->contents, &totals) != MESHSYNC_OK || totals.queued_count > 0;
    /* Start after the rows that earlier scans deleted, which the store would step over. */
    msy_put_be64(row.bytes, scan.directories++);
    row.key = msy_bytes(row.bytes, 8);
    msy_folder_close_snapshot(folder);
    msy_buf_init(&scan.directory, folder->alloc, (size_t)2 * MESHSYNC_FILE_PATH_BYTES_MAX);
    scan_directory(&scan, path);
    while (msy_folder_next(folder, &row)) {
        msy_rows_delete(&folder->rows, row.kind, row.key);
        msy_buf_reset(&scan.directory);
        if (msy_rows_check(&folder->rows,
                           msy_buf_append(&scan.directory, row.value.data, row.value.len + 1),
                           NULL)) {
            scan_directory(&scan, (const char *)scan.directory.data);
        }
    }
    msy_buf_fini(&scan.directory);
    folder->directories = scan.directories;
    if (path[0] != 0) {
        (void)snprintf(prefix, sizeof prefix, "%s/", path);
        scan_missing(folder, MSY_ROW_RECORD, msy_key_name(prefix));
        scan_missing(folder, MSY_ROW_ALIAS, msy_key_name(prefix));
        return;
    }
    scan_watch(folder, MSY_FOLDER_OLD, -1, IN_CLOSE_WRITE);
    if (scan.copies != folder->progress.totals.copies) {
        scan_missing(folder, MSY_ROW_RECORD, msy_key_name(""));
    }
    msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, false);
}
