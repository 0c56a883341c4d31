/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ignore files of a folder. Each version of .meshignore gives one *set*: its text and the
 * folder's local patterns, both zero-terminated. A path is ignored if any set ignores it. */
#include "folder/patterns.h"

#include <errno.h>

#include "files/ignore.h"
#include "folder/follow.h"
#include "folder/private.h"
#include "folder/scan.h"
#include "folder/serial.h"
#include "fs/fs.h"
#include "fs/tree.h"

/* These are in the directory, so that they outlast a restore or repair of the node. */
#define PATTERNS_NAME "patterns"
#define PATTERNS_STORED MSY_FOLDER_META "/" PATTERNS_NAME /* The sets that were last in force. */
#define PATTERNS_FOREIGN PATTERNS_STORED ".peer" /* Their next change is no edit by the user. */

#define PATTERNS_UNUSABLE_TEXT                                                                     \
    "is unreadable, in UTF-16 instead of UTF-8, or longer than 65536 bytes"
#define PATTERNS_LINK_TEXT "is a link that does not lead directly to a file in the folder"
#define PATTERNS_ARRIVING_TEXT "has a version that is not in the directory yet"

struct patterns_search {
    struct msy_folder *folder;
    struct msy_buf sets;
    const char *lack; /* As folder->lacks_ignore. */
    bool checks_writers, is_being_written;
    bool has_file, has_conflict;
};

/* ---- Sets ---- */

/* Removes the first set from `rest`. */
static bool patterns_next(meshsync_bytes *rest, const char *texts[2])
{
    for (size_t i = 0; i < 2; i++) {
        if (rest->len == 0 || memchr(rest->data, 0, rest->len) == NULL) {
            return false;
        }
        texts[i] = (const char *)rest->data;
        const size_t size = strlen(texts[i]) + 1;
        *rest = msy_bytes(rest->data + size, rest->len - size);
    }
    return true;
}

static void patterns_add(struct patterns_search *search, const char *text, const char *local)
{
    const char *known[2];
    bool is_new = text[0] != 0 || local[0] != 0;
    for (meshsync_bytes rest = msy_buf_bytes(&search->sets); patterns_next(&rest, known);) {
        is_new &= strcmp(known[0], text) != 0 || strcmp(known[1], local) != 0;
    }
    if (is_new) {
        const size_t start = msy_buf_begin(&search->sets);
        (void)msy_buf_append(&search->sets, text, strlen(text) + 1);
        (void)msy_buf_append(&search->sets, local, strlen(local) + 1);
        (void)msy_rows_check(&search->folder->rows, msy_buf_end(&search->sets, start), NULL);
    }
}

/* Returns a checksum of the texts. */
static uint32_t patterns_compile(struct msy_folder *folder, meshsync_bytes sets,
                                 struct msy_buf *out)
{
    const char *texts[2];
    uint32_t crc = 0;
    msy_buf_reset(out);
    while (patterns_next(&sets, texts)) {
        (void)msy_rows_check(&folder->rows, msy_ignore_begin_set(out), NULL);
        for (size_t i = 0; i < 2; i++) {
            (void)msy_rows_check(&folder->rows, msy_ignore_parse(msy_key_name(texts[i]), out),
                                 NULL);
            crc = msy_crc32c(crc, texts[i], strlen(texts[i]));
        }
    }
    return crc;
}

/* ---- The ignore files ---- */

static void patterns_add_source(struct msy_folder *folder, const char *path)
{
    (void)msy_rows_check(&folder->rows,
                         msy_buf_append(&folder->ignore_sources, path, strlen(path) + 1), NULL);
}

/* The link is at the top of the folder, so its target is a path in the folder. */
static bool patterns_follow(struct msy_folder *folder, const char *local)
{
    char *target = msy_rows_take(&folder->rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    size_t len = 0;
    if (target == NULL || msy_disk_read_link(&folder->disk, local, target,
                                             MESHSYNC_FILE_PATH_BYTES_MAX - 1, &len) != 0) {
        return false;
    }
    target[len] = 0;
    target += strncmp(target, "./", 2) == 0 ? 2 : 0;
    if (!msy_file_path_is_safe(target)) {
        return false;
    }
    patterns_add_source(folder, target);
    return true;
}

static void patterns_search_file(struct patterns_search *search, const char *local, bool is_target,
                                 bool is_recorded)
{
    struct msy_folder *folder = search->folder;
    struct msy_disk_stamp before;
    struct msy_disk_stamp after;
    const char *text = "";
    int result = msy_disk_stat(&folder->disk, local, &before);
    if (result == 0 && S_ISLNK(before.mode)) {
        search->lack =
            !is_target && patterns_follow(folder, local) ? search->lack : PATTERNS_LINK_TEXT;
        return;
    }
    result = result == 0 ? msy_patterns_read(folder, local, &text) : result;
    if (msy_disk_is_absent(result)) {
        /* An editor may be replacing the file. Its absence counts once that has been committed. */
        search->lack = is_target     ? PATTERNS_LINK_TEXT
                       : is_recorded ? "is missing, and its deletion is held or not committed"
                                     : search->lack;
    } else if (result == EILSEQ || result == EACCES || result == EXDEV) {
        search->lack = PATTERNS_UNUSABLE_TEXT;
    } else if (msy_rows_check_errno(&folder->rows, result, "read " MSY_FOLDER_IGNORE_FILE)) {
        patterns_add(search, text, (const char *)folder->local_ignore.data);
        search->has_file = true;
        search->is_being_written |=
            search->checks_writers &&
            (msy_disk_is_open(&folder->disk, local, false) ||
             msy_disk_stat(&folder->disk, local, &after) != 0 || !msy_disk_same(&before, &after));
    }
}

static void patterns_search_all(struct patterns_search *search)
{
    struct msy_folder *folder = search->folder;
    struct msy_buf *sources = &folder->ignore_sources;
    search->lack = NULL;
    search->has_file = search->has_conflict = false;
    msy_buf_reset(&search->sets);
    msy_buf_reset(sources);
    patterns_add_source(folder, MSY_FOLDER_IGNORE_FILE);
    for (size_t at = 0; at < sources->len && msy_folder_ok(folder);) {
        const char *path = msy_rows_text(&folder->rows, msy_key_name((char *)sources->data + at));
        struct msy_folder_record record;
        const bool is_recorded = msy_folder_record_at(&folder->rows, path, &record) != NULL;
        if (folder->may_write && !msy_folder_is_ignored(folder, path, false) &&
            !msy_folder_has_all_versions(folder, &record)) {
            search->lack = PATTERNS_ARRIVING_TEXT;
        }
        patterns_search_file(search, path, at > 0, is_recorded);
        for (uint32_t i = 0; i < record.copies_count; i++) {
            if (strcmp(record.copies[i].local, path) != 0) {
                search->has_conflict = true;
                patterns_search_file(search, record.copies[i].local, at > 0, true);
            }
        }
        at += strlen(path) + 1;
    }
    if (search->sets.len == 0) {
        patterns_add(search, "", (const char *)folder->local_ignore.data);
    }
    /* The earlier patterns stay in force until the new ones are known in full. */
    const char *texts[2];
    for (meshsync_bytes rest = msy_buf_bytes(&folder->ignore_sets);
         (search->lack != NULL || search->is_being_written) && patterns_next(&rest, texts);) {
        patterns_add(search, texts[0], texts[1]);
    }
}

/* ---- Changes ---- */

static meshsync_bytes patterns_stored(struct msy_folder *folder)
{
    meshsync_bytes sets;
    const int result =
        msy_patterns_read_bytes(folder, PATTERNS_STORED, MSY_IGNORE_SETS_BYTES_MAX, &sets);
    (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                               "read " PATTERNS_STORED);
    if (result == ENOENT && msy_private_get(folder, PATTERNS_STORED)) {
        const char *text = msy_rows_text(&folder->rows, msy_buf_bytes(&folder->rows.value));
        sets = msy_bytes(text, msy_folder_ok(folder) ? folder->rows.value.len : 0);
    }
    return sets;
}

static void patterns_store(struct msy_folder *folder, meshsync_bytes sets)
{
    struct msy_fs_replacement file = {.name = PATTERNS_NAME, .temporary = PATTERNS_NAME ".new"};
    meshsync_bytes stored;
    msy_private_put(folder, PATTERNS_STORED, &sets);
    (void)msy_patterns_read_bytes(folder, PATTERNS_STORED, MSY_IGNORE_SETS_BYTES_MAX, &stored);
    if (msy_bytes_equal(stored, sets) || !msy_private_has_files(folder) || !msy_folder_ok(folder)) {
        return;
    }
    DIR *meta = NULL;
    int result = msy_disk_list(&folder->disk, MSY_FOLDER_META, &meta);
    if (result == 0) {
        file.dir_fd = dirfd(meta);
        result = msy_fs_replace(&file, sets);
        (void)closedir(meta);
    }
    (void)msy_rows_check_errno(&folder->rows, result, "write " PATTERNS_STORED);
}

static bool patterns_are_foreign(struct msy_folder *folder)
{
    struct msy_disk_stamp stamp;
    return msy_disk_stat(&folder->disk, PATTERNS_FOREIGN, &stamp) != ENOENT ||
           msy_private_get(folder, PATTERNS_FOREIGN);
}

static void patterns_set_foreign(struct msy_folder *folder)
{
    const meshsync_bytes value = msy_key_name("1");
    msy_private_put(folder, PATTERNS_FOREIGN, &value);
    (void)msy_rows_check_errno(&folder->rows, msy_disk_write(&folder->disk, PATTERNS_FOREIGN, ""),
                               "write " PATTERNS_FOREIGN);
}

static void patterns_expect_foreign(struct msy_folder *folder)
{
    if (folder->ignore_sets.len > 0 && msy_folder_ok(folder)) {
        folder->has_foreign_ignore = true;
        patterns_set_foreign(folder);
    }
}

void msy_patterns_mirror(struct msy_folder *folder)
{
    const meshsync_bytes sets = patterns_stored(folder);
    if (folder->disk.has_marker_file && sets.len == 0 &&
        !msy_private_get(folder, PATTERNS_STORED) && msy_serial_read(folder) != 0) {
        folder->progress.private_ms = msy_clock_unix_ms();
        msy_folder_put_settings(folder);
        (void)msy_folder_save(folder);
    }
    patterns_store(folder, sets);
    if (patterns_are_foreign(folder)) {
        patterns_set_foreign(folder);
    }
    msy_private_open(folder, false);
    if (!msy_private_has_files(folder) &&
        msy_folder_save(folder)) { /* From before the encryption. */
        (void)msy_fs_remove_tree(folder->disk.work, PATTERNS_NAME);
        (void)msy_fs_remove_tree(folder->disk.work, msy_file_name(MSY_PRIVATE_MARKS));
    }
}

void msy_patterns_note_batch(const struct msy_folder_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        if (!msy_action_is_commit(&batch->actions[i]) &&
            msy_patterns_is_source(batch->folder, batch->actions[i].path)) {
            patterns_expect_foreign(batch->folder);
        }
    }
}

/* The content store's row with the local patterns of a removed folder. */
static meshsync_bytes patterns_removed_key(struct msy_folder *folder)
{
    return msy_key_name(msy_rows_join(&folder->rows, "f:removed", folder->collection));
}

void msy_patterns_remember(struct msy_folder *folder)
{
    if (folder->local_ignore.len > 1 && msy_folder_ok(folder)) {
        (void)msy_rows_check(&folder->rows,
                             msy_cstore_row_put(folder->contents, patterns_removed_key(folder),
                                                msy_buf_bytes(&folder->local_ignore)),
                             NULL);
    }
}

/* Adds those patterns to the ones that were last in force. */
static void patterns_recall(struct msy_folder *folder)
{
    struct msy_rows *rows = &folder->rows;
    const meshsync_bytes key = patterns_removed_key(folder);
    const meshsync_status status = msy_cstore_row_get(folder->contents, key, &rows->value);
    if (status == MESHSYNC_E_NOT_FOUND || !msy_rows_check(rows, status, NULL)) {
        return;
    }
    struct patterns_search search = {.folder = folder, .sets = folder->ignore_sets};
    patterns_add(&search, "", msy_rows_text(rows, msy_buf_bytes(&rows->value)));
    folder->ignore_sets = search.sets;
    patterns_store(folder, msy_buf_bytes(&folder->ignore_sets));
    if (msy_folder_ok(folder)) {
        folder->has_shared =
            msy_rows_check(rows, msy_cstore_row_delete(folder->contents, key), NULL);
    }
}

static void patterns_resume(struct msy_folder *folder)
{
    msy_patterns_mirror(folder);
    if (folder->ignore_sets.len == 0) {
        const meshsync_bytes sets = patterns_stored(folder);
        (void)msy_rows_check(&folder->rows,
                             msy_buf_append(&folder->ignore_sets, sets.data, sets.len), NULL);
    }
    folder->has_foreign_ignore = patterns_are_foreign(folder);
    if (folder->progress.serial == 0 && msy_folder_ok(folder)) {
        /* An old directory or node brings old patterns. */
        patterns_recall(folder);
        patterns_expect_foreign(folder);
    }
}

static void patterns_share(struct msy_folder *folder)
{
    if (msy_folder_ok(folder)) {
        (void)msy_rows_check(
            &folder->rows,
            msy_files_ignore(folder->space, folder->collection, msy_buf_bytes(&folder->ignore)),
            NULL);
    }
}

static void patterns_adopt(struct patterns_search *search)
{
    struct msy_folder *folder = search->folder;
    const struct msy_buf former = folder->ignore_sets;
    const meshsync_bytes sets = msy_buf_bytes(&search->sets);
    folder->ignore_crc = patterns_compile(folder, sets, &folder->ignore);
    patterns_share(folder);
    if (search->lack == NULL && !msy_bytes_equal(msy_buf_bytes(&former), sets) &&
        (folder->has_foreign_ignore || folder->has_marks)) {
        (void)patterns_compile(folder, msy_buf_bytes(&former), &folder->former_ignore);
        msy_folder_scan(folder, ""); /* Calls msy_private_uncover(). */
        msy_buf_reset(&folder->former_ignore);
        msy_private_sync(folder);
    }
    patterns_store(folder, sets);
    if (msy_folder_ok(folder)) {
        folder->ignore_sets = search->sets;
        search->sets = former;
    }
    folder->has_ignore = true;
    folder->scan_ms = 0;
    msy_folder_unfollow(folder);
}

static bool patterns_differ(const struct patterns_search *search)
{
    return !msy_bytes_equal(msy_buf_bytes(&search->sets),
                            msy_buf_bytes(&search->folder->ignore_sets));
}

/* True if the ignore file has gone, which a command such as `git stash` does in passing. */
static bool patterns_have_vanished(const struct patterns_search *search)
{
    const char *texts[2];
    bool had_text = false;
    for (meshsync_bytes rest = msy_buf_bytes(&search->folder->ignore_sets);
         !search->has_file && search->lack == NULL && patterns_next(&rest, texts);) {
        had_text |= texts[0][0] != 0;
    }
    return had_text;
}

void msy_patterns_load(struct msy_folder *folder)
{
    struct patterns_search search = {.folder = folder};
    msy_buf_init(&search.sets, folder->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    folder->plain_directory = 0;
    if (!folder->has_ignore) {
        patterns_resume(folder);
    }
    patterns_search_all(&search);
    if (patterns_differ(&search)) {
        search.checks_writers = true;
        patterns_search_all(&search);
    }
    /* Resolving a conflict may put a peer's version in force, also if the user does it. */
    if (!folder->has_foreign_ignore && (search.has_conflict || patterns_have_vanished(&search))) {
        patterns_expect_foreign(folder);
    }
    if (msy_folder_ok(folder) && (!folder->has_ignore || patterns_differ(&search) ||
                                  (folder->lacks_ignore != NULL && search.lack == NULL))) {
        patterns_adopt(&search);
    }
    folder->lacks_ignore = search.lack;
    if (folder->has_foreign_ignore && search.lack == NULL && !search.is_being_written &&
        !search.has_conflict && msy_folder_ok(folder)) {
        folder->has_foreign_ignore = false;
        /* After a failure, more files are held. */
        (void)msy_disk_remove(&folder->disk, PATTERNS_FOREIGN, false);
        msy_private_put(folder, PATTERNS_FOREIGN, NULL);
    }
    msy_buf_fini(&search.sets);
}

void msy_patterns_retire(struct msy_folder *folder)
{
    struct patterns_search search = {.folder = folder};
    int result = msy_disk_attach(&folder->disk, folder->directory);
    if (msy_rows_check_errno(&folder->rows, result,
                             "replace the ignore patterns in " MSY_FOLDER_META) &&
        msy_folder_open_contents(folder)) {
        patterns_set_foreign(folder);
        /* The folder may not have run with them yet. */
        const meshsync_bytes stored = patterns_stored(folder);
        msy_buf_init(&search.sets, folder->alloc, MSY_IGNORE_SETS_BYTES_MAX);
        (void)msy_rows_check(&folder->rows, msy_buf_append(&search.sets, stored.data, stored.len),
                             NULL);
        patterns_add(&search, "", (const char *)folder->local_ignore.data);
        patterns_store(folder, msy_buf_bytes(&search.sets));
        msy_buf_reset(&folder->ignore_sets);
        folder->has_ignore = false;
        msy_buf_fini(&search.sets);
    }
    msy_disk_detach(&folder->disk);
}

void msy_patterns_announce(struct msy_folder *folder)
{
    struct patterns_search search = {.folder = folder};
    const char *text = "";
    meshsync_bytes stored = msy_key_name("");
    if (msy_disk_attach(&folder->disk, folder->directory) == 0) {
        /* The first step reports a failure, and reads links and conflict copies too. */
        (void)msy_patterns_read(folder, MSY_FOLDER_IGNORE_FILE, &text);
        (void)msy_patterns_read_bytes(folder, PATTERNS_STORED, MSY_IGNORE_SETS_BYTES_MAX, &stored);
    }
    msy_disk_detach(&folder->disk);
    if (msy_folder_ok(folder)) {
        msy_buf_init(&search.sets, folder->alloc, MSY_IGNORE_SETS_BYTES_MAX);
        patterns_add(&search, text, (const char *)folder->local_ignore.data);
        for (const char *texts[2]; patterns_next(&stored, texts);) {
            patterns_add(&search, texts[0], (const char *)folder->local_ignore.data);
        }
        (void)patterns_compile(folder, msy_buf_bytes(&search.sets), &folder->ignore);
        patterns_share(folder);
        msy_buf_fini(&search.sets);
    }
}

void msy_patterns_discard(struct msy_folder *folder)
{
    /* Two sets or more mean a conflict, which a peer may resolve before the folder returns. */
    meshsync_bytes rest;
    const char *texts[2];
    (void)msy_patterns_read_bytes(folder, PATTERNS_STORED, MSY_IGNORE_SETS_BYTES_MAX, &rest);
    if (!patterns_are_foreign(folder) && (!patterns_next(&rest, texts) || rest.len == 0)) {
        (void)msy_disk_remove(&folder->disk, PATTERNS_STORED, false);
    }
    if (folder->contents != NULL && !folder->disk.has_marker_file) { /* The directory keeps them. */
        msy_private_open(folder, true);
        msy_private_put(folder, PATTERNS_STORED, NULL);
        msy_private_put(folder, PATTERNS_FOREIGN, NULL);
    }
    (void)msy_disk_remove(&folder->disk, MSY_PRIVATE_MARKS, true); /* Only if it is empty. */
}
