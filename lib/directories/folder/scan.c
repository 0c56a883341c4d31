/* SPDX-License-Identifier: Apache-2.0 */
/* Walks a directory tree in constant memory. Each name is looked up in the records, and the records
 * are searched for missing files only if the numbers differ. */
#include "folder/scan.h"

#include <errno.h>
#include <stdio.h>
#include <sys/inotify.h>

#include "files/ignore.h"
#include "folder/live.h"
#include "folder/permissions.h"
#include "folder/private.h"
#include "system/thread.h"

enum {
    SCAN_ENTRIES = 2048,
    SCAN_THREAD_ENTRIES = 128, /* Fewer take hardly longer than starting a thread. */
    SCAN_SHARE = 16            /* Entries that a thread takes at a time. */
};

/* Some entries of one directory. */
struct scan_page {
    int fd;
    uint32_t count;
    _Atomic uint32_t taken;
    struct scan_entry {
        const char *name;
        int result;
        struct msy_disk_stamp stamp;
        struct msy_disk_stamp synced; /* With this stamp the file needs no work. May be zero. */
    } entries[SCAN_ENTRIES];
    size_t names_len;
    char names[32 * SCAN_ENTRIES];
};

struct scan {
    struct scan_page *page;
    struct msy_folder *folder;
    uint64_t directories;
    uint64_t copies;          /* Number of recorded files that were found. */
    struct msy_buf directory; /* The zero-terminated path that is being listed. */
};

/* True if the content store gave the file up while its disk or directory was away. */
static bool scan_is_unshared(struct msy_folder *folder, const struct msy_folder_copy *copy)
{
    return folder->lacks_contents && msy_folder_is_shared(copy) &&
           !msy_folder_content_info(folder, &copy->content.root).is_complete;
}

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
               record.choice == MSY_CHOICE_IGNORED || record.hold == MSY_HOLD_EXCLUDED ||
               (result != 0 ? !msy_disk_is_absent(result)
                            : !msy_folder_is_unchanged(folder, copy, stamp) &&
                                  (copy != NULL || !has_entries)) ||
               (copy != NULL && !msy_live_secure(folder, copy))) {
        msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, flags);
    } else if (copy != NULL && scan_is_unshared(folder, copy)) {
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
    const char *absolute = msy_folder_absolute(folder, path);
    char by_descriptor[32];
    uint8_t number[4];
    meshsync_bytes known;
    (void)snprintf(by_descriptor, sizeof by_descriptor, "/proc/self/fd/%d", fd);
    const int watch = inotify_add_watch(
        folder->inotify, strlen(absolute) < MESHSYNC_FILE_PATH_BYTES_MAX ? absolute : by_descriptor,
        mask | IN_ONLYDIR | IN_EXCL_UNLINK);
    if (watch < 0) {
        if (folder->watch_state == MESHSYNC_FOLDER_WATCHED && !msy_disk_is_absent(errno)) {
            folder->watch_state = folder->inotify < 0 ? MESHSYNC_FOLDER_NO_INSTANCE
                                  : errno == ENOSPC   ? MESHSYNC_FOLDER_NO_WATCHES
                                                      : MESHSYNC_FOLDER_WATCH_REFUSED;
        }
        return;
    }
    msy_put_be32(number, (uint32_t)watch);
    const meshsync_bytes key = msy_bytes(number, sizeof number);
    if (!msy_rows_get(&folder->rows, MSY_ROW_WATCH, key, &known) ||
        !msy_bytes_equal(known, msy_key_name(path))) {
        msy_rows_put(&folder->rows, MSY_ROW_WATCH, key, msy_key_name(path));
    }
}

/* A new directory may have been renamed into place unwatched. Its closed files do not wait to
 * settle, or the youngest would miss the transaction of the others. */
static uint32_t scan_flags(const struct scan *scan, const char *directory, const char *local,
                           const struct msy_disk_stamp *stamp)
{
    struct msy_folder *folder = scan->folder;
    const int64_t age_ms = (int64_t)folder->watched_ms - stamp->mtime_ns / 1000000;
    if (scan->directory.len == 0 || !S_ISREG(stamp->mode) || age_ms < 0 ||
        age_ms >= MSY_FOLDER_IDLE_MS) {
        return 0;
    }
    const bool is_new = !msy_folder_has_children(folder, directory);
    msy_folder_close_snapshot(folder);
    return is_new && !msy_disk_is_open(&folder->disk, local, true) ? MSY_QUEUED_CLOSED : 0;
}

static void scan_entry(struct scan *scan, const char *directory, const struct scan_entry *entry)
{
    struct msy_folder *folder = scan->folder;
    const char *local = msy_rows_join(&folder->rows, directory, entry->name);
    const struct msy_disk_stamp stamp = entry->stamp;
    if (!msy_file_path_is_safe(entry->name) ||
        (strcmp(local, MSY_FOLDER_IGNORE_FILE) != 0 &&
         msy_ignore_match_entry(msy_buf_bytes(&folder->ignore), msy_key_name(local),
                                S_ISDIR(stamp.mode)))) {
        return;
    }
    msy_private_uncover(folder, local, S_ISDIR(stamp.mode));
    if (S_ISDIR(stamp.mode)) {
        uint8_t key[8];
        msy_put_be64(key, scan->directories++);
        msy_rows_put(&folder->rows, MSY_ROW_DIRECTORY, msy_bytes(key, sizeof key),
                     msy_key_name(local));
    } else if (entry->result == 0 && msy_disk_same(&entry->synced, &stamp) &&
               entry->synced.ctime_ns == stamp.ctime_ns && entry->synced.mode == stamp.mode) {
        scan->copies++;
    } else {
        scan->copies += scan_compare(folder, local, entry->result, &stamp, false,
                                     scan_flags(scan, directory, local, &stamp));
    }
}

static void *scan_stat_entries(void *user)
{
    struct scan_page *page = user;
    for (uint32_t first; (first = atomic_fetch_add(&page->taken, SCAN_SHARE)) < page->count;) {
        for (uint32_t i = first; i < first + SCAN_SHARE && i < page->count; i++) {
            struct scan_entry *entry = &page->entries[i];
            entry->result = msy_disk_stat_at(page->fd, entry->name, &entry->stamp);
        }
    }
    return NULL;
}

/* Compares the page's entries, and empties it. A second thread calls stat() while this one reads
 * the records. */
static void scan_page(struct scan *scan, const char *directory)
{
    struct msy_folder *folder = scan->folder;
    struct scan_page *page = scan->page;
    pthread_t thread;
    atomic_store(&page->taken, 0);
    const bool has_thread = page->count >= SCAN_THREAD_ENTRIES &&
                            msy_thread_start(&thread, "meshsync-scan", false, scan_stat_entries,
                                             page, NULL) == MESHSYNC_OK;
    for (uint32_t i = 0; has_thread && folder->progress.totals.copies > 0 && i < page->count &&
                         msy_folder_yield(folder);
         i++) {
        struct msy_folder_record record;
        const struct msy_folder_copy *copy = msy_folder_record_at(
            &folder->rows, msy_rows_join(&folder->rows, directory, page->entries[i].name), &record);
        if (copy == NULL) { /* The key of each subdirectory falls on another page. */
            msy_store_limit_resident(folder->rows.store, &folder->rows_resident,
                                     MSY_RESIDENT_RANDOM);
        } else if (record.note == 0 && record.choice != MSY_CHOICE_IGNORED &&
                   copy->generation == folder->progress.generation &&
                   !scan_is_unshared(folder, copy) && !msy_live_must_secure(folder, copy)) {
            page->entries[i].synced = copy->stamp;
        }
    }
    (void)scan_stat_entries(page);
    if (has_thread) {
        (void)pthread_join(thread, NULL);
    }
    for (uint32_t i = 0; i < page->count && msy_folder_yield(folder); i++) {
        struct scan_entry *entry = &page->entries[i];
        if (folder->disk.copies_links && S_ISLNK(entry->stamp.mode)) {
            entry->result = msy_disk_stat(
                &folder->disk, msy_rows_join(&folder->rows, directory, entry->name), &entry->stamp);
        }
        scan_entry(scan, directory, entry);
    }
    page->count = 0;
    page->names_len = 0;
}

static void scan_add(struct scan *scan, const char *directory, const char *name)
{
    struct scan_page *page = scan->page;
    const size_t size = strlen(name) + 1;
    if (page->count == SCAN_ENTRIES || page->names_len + size > sizeof page->names) {
        scan_page(scan, directory);
    }
    page->entries[page->count++] =
        (struct scan_entry){.name = memcpy(page->names + page->names_len, name, size)};
    page->names_len += size;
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
        msy_permissions_note(folder, path, NULL);
        scan->page->fd = dirfd(listing);
        while (msy_folder_ok(folder) && (name = msy_disk_next(listing, &result)) != NULL) {
            scan_add(scan, path, name);
            has_entries = true;
        }
        scan_page(scan, path);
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
        if (record.note == MESHSYNC_FOLDER_PROBLEM || record.hold == MSY_HOLD_EXCLUDED) {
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

/* Compares the number of files found in a subdirectory with its records. That is conclusive only if
 * every file is at the path of its key. */
static bool scan_has_found_all(const struct scan *scan, const char *path, meshsync_bytes prefix)
{
    struct msy_folder *folder = scan->folder;
    const struct msy_folder_totals *totals = &folder->progress.totals;
    struct msy_folder_record record;
    if (totals->conflicts + totals->renamed + totals->problems > 0) {
        return false;
    }
    uint64_t copies = msy_folder_record_at(&folder->rows, path, &record) != NULL;
    for (struct msy_row row = {.kind = MSY_ROW_RECORD, .prefix = prefix};
         copies <= scan->copies && msy_folder_next(folder, &row);) {
        msy_folder_record_get(&folder->rows, row.key, &record);
        copies += record.copies_count;
    }
    return copies == scan->copies;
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
    scan.page = msy_new(folder->alloc, sizeof *scan.page);
    if (scan.page == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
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
    msy_free(folder->alloc, scan.page, sizeof *scan.page);
    folder->directories = scan.directories;
    if (path[0] != 0) {
        (void)snprintf(prefix, sizeof prefix, "%s/", path);
        if (!scan_has_found_all(&scan, path, msy_key_name(prefix))) {
            scan_missing(folder, MSY_ROW_RECORD, msy_key_name(prefix));
            scan_missing(folder, MSY_ROW_ALIAS, msy_key_name(prefix));
        }
        return;
    }
    scan_watch(folder, MSY_FOLDER_OLD, -1, IN_CLOSE_WRITE);
    if (scan.copies != folder->progress.totals.copies) {
        scan_missing(folder, MSY_ROW_RECORD, msy_key_name(""));
    }
    msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, false);
}
