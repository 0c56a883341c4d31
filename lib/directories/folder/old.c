/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps replaced files for a while, and rescues the writes that reach them too late. */
#include "folder/old.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/date.h"
#include "content_store/deleted.h"
#include "folder/deleted.h"
#include "folder/observe.h"
#include "folder/permissions.h"
#include "folder/stale.h"
#include "folder/versions.h"
#include "fs/fs.h"

enum {
    MSY_FOLDER_OLD_DAYS_MAX = 7, /* Long enough to notice a mistake after a weekend. */
    OLD_FREE_SPACE_DIVISOR = 10,
    OLD_FREE_BYTES_MIN = 1 << 20, /* With less, the folder cannot even note what is arriving. */
    OLD_TRIM_ROWS_PER_MS = 10,    /* As the next. */
    OLD_SHED_ROWS_PER_MS = 20,    /* Bounds the share of time that goes into reading the rows. */
    OLD_REREAD_MS = 10000,
    OLD_RESCUE_NAMES = 1000
};

static void old_code(struct msy_row_codec *codec, struct msy_folder_old *old)
{
    old->path = msy_row_text(codec, old->path);
    msy_folder_copy_code(codec, &old->copy, old->path);
    const size_t size = old->copy.content.root.size % MESHSYNC_FILE_PATH_BYTES_MAX;
    const bool has_data =
        codec->is_decoding ? msy_cursor_left(&codec->cursor) > 0 : old->data != NULL;
    char *data = has_data ? msy_rows_take(codec->rows, size + 1) : NULL;
    if (data != NULL) {
        if (old->data != NULL) {
            memcpy(data, old->data, size);
        }
        msy_row_bytes(codec, data, size);
        data[size] = 0;
        old->data = data;
    }
}

void msy_folder_old_decode(struct msy_rows *rows, meshsync_bytes key, meshsync_bytes value,
                           struct msy_folder_old *old)
{
    struct msy_row_codec codec = msy_row_decoder(rows, value);
    *old = (struct msy_folder_old){.slot = key.len == 8 ? msy_get_be64(key.data) : 0, .path = ""};
    old_code(&codec, old);
}

bool msy_folder_old_is_shed(const struct msy_folder_old *old)
{
    return old->copy.stamp.size == 0 && old->copy.content.root.size > 0;
}

static void old_mark(struct msy_folder *folder, const struct msy_folder_old *old)
{
    const struct msy_content_root *root = &old->copy.content.root;
    if (root->size >= MSY_CSTORE_SPLIT_BYTES_MIN &&
        msy_cstore_mark(folder->contents, root, MSY_CSTORE_OLD) == MESHSYNC_OK) {
        if (folder->space != NULL) {
            msy_files_marked(folder->space);
        }
        folder->old_splits =
            msy_folder_content_info(folder, root).is_split ? UINT64_MAX : folder->old_splits;
    }
}

static void old_put(struct msy_folder *folder, struct msy_folder_old *old)
{
    uint8_t key[8];
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    old_code(&codec, old);
    msy_put_be64(key, old->slot);
    msy_rows_put(&folder->rows, MSY_ROW_OLD, msy_bytes(key, sizeof key),
                 msy_buf_bytes(&folder->rows.value));
    folder->progress.totals.old_bytes += old->copy.stamp.size;
}

void msy_folder_old_add(struct msy_folder *folder, struct msy_folder_old *old)
{
    old_put(folder, old);
    (void)msy_folder_share(folder, &old->copy, msy_folder_slot(folder, MSY_FOLDER_OLD, old->slot));
    old_mark(folder, old);
    msy_stale_note_retired(folder, old->path, &old->copy);
}

bool msy_folder_old_is_expired(uint64_t slot)
{
    return (slot >> MSY_FOLDER_SLOT_SHIFT) + (uint64_t)MSY_FOLDER_OLD_DAYS_MAX * MSY_DAY_MS <
           msy_clock_unix_ms();
}

static int old_rescue(struct msy_folder *folder, const struct msy_folder_old *old, const char *file)
{
    const char *time = msy_folder_time_text(folder, old->slot >> MSY_FOLDER_SLOT_SHIFT);
    const char *path = old->path;
    int result = EEXIST;
    (void)msy_permissions_make_directory(folder, msy_folder_parent(folder, path));
    for (int i = 1; i <= OLD_RESCUE_NAMES && result != 0 && msy_folder_ok(folder); i++) {
        char label[64];
        (void)snprintf(label, sizeof label, "recovered %s %d", time, i);
        path = result == EEXIST ? path : msy_file_name(path); /* Its directory is unusable. */
        result = msy_disk_rename(&folder->disk, file, msy_folder_labelled(folder, path, label));
    }
    if (result == 0 && folder->space != NULL) {
        msy_folder_notify(folder,
                          "a program wrote to a file that a peer had replaced; that version "
                          "now has \"recovered\" in its name");
        folder->scan_ms = 0;
    }
    return result;
}

/* Copies a file into the content store if another key needs it and this node has no other copy.
 * Returns false if the file must stay. */
static bool old_hand_over(struct msy_folder *folder, const struct msy_folder_old *old,
                          const char *file)
{
    struct msy_cstore_source source = {.fd = -1};
    struct msy_cstore_added added;
    if (!msy_folder_is_shared(&old->copy)) {
        return true;
    }
    msy_folder_unshare(folder, &old->copy, file);
    const struct msy_cstore_info info = msy_folder_content_info(folder, &old->copy.content.root);
    if (info.is_complete || !info.is_live || (info.flags & MSY_CSTORE_KEEP) == 0 ||
        msy_disk_open(&folder->disk, file, O_RDONLY, &source.fd) != 0) {
        return msy_folder_ok(folder);
    }
    source.progress = msy_folder_long_call(folder, info.root.size);
    const bool is_copied =
        msy_cstore_add_file(folder->contents, &source, &added, NULL) == MESHSYNC_OK &&
        msy_cstore_sync(folder->contents, NULL) == MESHSYNC_OK;
    msy_fs_close(source.fd);
    if (!is_copied) {
        (void)msy_folder_share(folder, &old->copy, file);
    }
    return is_copied;
}

static bool old_is_written(struct msy_folder *folder, const struct msy_folder_old *old,
                           const char *file, int *result)
{
    struct msy_disk_stamp stamp;
    /* The inode is not compared, because some file systems do not keep it when mounted again. */
    *result = msy_disk_stat(&folder->disk, file, &stamp);
    stamp.inode = old->copy.stamp.inode;
    return *result == 0 && !msy_disk_same(&stamp, &old->copy.stamp);
}

/* A copy or a remote mount may give a file another stamp, so only other bytes prove a write. Sets
 * *result to EAGAIN if they cannot be read now. */
static bool old_is_only_copied(struct msy_folder *folder, struct msy_folder_old *old,
                               const char *file, int *result)
{
    struct msy_observation seen = {.found.local = file};
    const bool exists = msy_disk_stat(&folder->disk, file, &seen.found.stamp) == 0;
    const uint64_t size =
        msy_folder_old_is_shed(old) ? old->copy.content.root.size : old->copy.stamp.size;
    if (exists && (!(S_ISREG(seen.found.stamp.mode) || S_ISLNK(seen.found.stamp.mode)) ||
                   (seen.found.stamp.size != size && !folder->disk.is_remote))) {
        return false;
    }
    if (!exists || msy_folder_ingest(folder, &seen) != MSY_SEEN_PRESENT) {
        msy_folder_due(&folder->old_ms, msy_clock_mono_ms() + OLD_REREAD_MS);
        *result = folder->is_erasing ? 0 : EAGAIN;
        return true;
    }
    if (!msy_folder_content_equal(&seen.found.content, &old->copy.content)) {
        return false;
    }
    folder->progress.totals.old_bytes -= old->copy.stamp.size;
    old->copy.stamp = seen.found.stamp;
    msy_folder_old_add(folder, old);
    return true;
}

static void old_seek(struct msy_row *row, uint64_t after)
{
    *row = (struct msy_row){.kind = MSY_ROW_OLD, .key = msy_bytes(row->bytes, 8)};
    msy_put_be64(row->bytes, after);
}

static void old_index(struct msy_folder *folder)
{
    struct msy_row row;
    for (old_seek(&row, folder->old_indexed); msy_folder_next(folder, &row);) {
        struct msy_folder_old old;
        struct msy_file_key key;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        msy_rows_put(&folder->rows, MSY_ROW_LAST_OLD, msy_file_key_of(msy_key_name(old.path), &key),
                     row.key);
        folder->old_indexed = old.slot;
    }
}

/* True unless old_index() has seen a later version of the path. */
static bool old_is_last(struct msy_folder *folder, const struct msy_folder_old *old)
{
    struct msy_file_key key;
    meshsync_bytes slot;
    return !msy_rows_get(&folder->rows, MSY_ROW_LAST_OLD,
                         msy_file_key_of(msy_key_name(old->path), &key), &slot) ||
           slot.len != 8 || msy_get_be64(slot.data) <= old->slot;
}

/* Returns how long a deleted file had existed, or 0 for an overwritten version. */
static uint64_t old_stay_ms(struct msy_folder *folder, const struct msy_folder_old *old)
{
    const struct msy_disk_stamp *stamp = &old->copy.stamp;
    struct msy_cstore_deletion known;
    (void)msy_rows_check(&folder->rows,
                         msy_cstore_deletion_get(folder->contents, &old->copy.content.root, &known),
                         NULL);
    if (known.deleted_ms != 0) { /* Unless it was restored. */
        return msy_folder_is_live(folder, old->path, &old->copy.content) ? 0 : known.stay_ms + 1;
    }
    /* The content store knows no inline files, and may not have seen the deletion yet. */
    const int64_t born_ns = stamp->mtime_ns < stamp->ctime_ns ? stamp->mtime_ns : stamp->ctime_ns;
    const int64_t lived_ms = (int64_t)(old->slot >> MSY_FOLDER_SLOT_SHIFT) - born_ns / 1000000;
    return !old_is_last(folder, old) || msy_folder_is_live(folder, old->path, NULL) ? 0
           : lived_ms > 0 ? (uint64_t)lived_ms
                          : 1;
}

/* Records that only the content store has the version. Release 0.3 drops such a row. */
static void old_note_shed(struct msy_folder *folder, struct msy_folder_old *old, const char *file)
{
    if (!msy_folder_old_is_shed(old)) {
        msy_folder_unshare(folder, &old->copy, file);
        folder->progress.totals.old_bytes -= old->copy.stamp.size;
        old->copy.stamp.size = 0;
        old_put(folder, old);
    }
}

static void old_visit(struct msy_folder *folder, const struct msy_row *row, bool removes)
{
    struct msy_folder_old old;
    msy_folder_old_decode(&folder->rows, row->key, row->value, &old);
    const char *file = msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot);
    removes |= msy_stale_is_erased(folder, old.path, &old.copy);
    if (!msy_folder_ok(folder)) {
        return;
    }
    const struct msy_content_root *root = &old.copy.content.root;
    struct msy_cstore_info info = {.is_complete = false};
    if (!removes && old.data == NULL &&
        (root->size >= MSY_CSTORE_SPLIT_BYTES_MIN || msy_folder_old_is_shed(&old))) {
        info = msy_folder_content_info(folder, root);
    }
    if (info.is_complete && !info.is_old) { /* Its index was rebuilt, or is of release 0.3. */
        old_mark(folder, &old);
    }
    folder->old_splits = info.is_split ? UINT64_MAX : folder->old_splits;
    int result = 0;
    if (old_is_written(folder, &old, file, &result) &&
        !old_is_only_copied(folder, &old, file, &result)) {
        result = old_rescue(folder, &old, file);
    } else if (result == ENOENT && (info.is_split || (old.data != NULL && !removes) ||
                                    (info.is_stored && msy_folder_old_is_shed(&old)))) {
        old_note_shed(folder, &old, file);
        return;
    } else if (result == 0 && removes && old_hand_over(folder, &old, file)) {
        result = msy_disk_remove(&folder->disk, file, false);
    } else if (result == 0 || result == EAGAIN) {
        return;
    }
    if (result == ENOENT || msy_rows_check_errno(&folder->rows, result, "clean " MSY_FOLDER_OLD)) {
        msy_folder_unshare(folder, &old.copy, file);
        (void)msy_cstore_mark(folder->contents, root, MSY_CSTORE_NOT_OLD); /* It also expires. */
        if (old_is_last(folder, &old)) {
            struct msy_file_key key;
            msy_rows_delete(&folder->rows, MSY_ROW_LAST_OLD,
                            msy_file_key_of(msy_key_name(old.path), &key));
        }
        msy_rows_delete(&folder->rows, MSY_ROW_OLD, row->key);
        folder->progress.totals.old_bytes -= old.copy.stamp.size;
    }
}

/* A deleted file stays, because the store may evict. So does one that a program may still write to,
 * and one that the user has asked for, which has no ctime in its row. */
static void old_shed_one(struct msy_folder *folder, struct msy_folder_old *old)
{
    const char *file = msy_folder_slot(folder, MSY_FOLDER_OLD, old->slot);
    const struct msy_cstore_info info = msy_folder_content_info(folder, &old->copy.content.root);
    int result = 0;
    if (info.is_split && info.is_stored && info.is_old && old->copy.stamp.ctime_ns != 0 &&
        old_stay_ms(folder, old) == 0 && msy_folder_ok(folder) &&
        msy_cstore_sync(folder->contents, NULL) == MESHSYNC_OK &&
        !msy_disk_is_open(&folder->disk, file, true) &&
        !old_is_written(folder, old, file, &result) && result == 0 &&
        msy_disk_remove(&folder->disk, file, false) == 0) {
        old_note_shed(folder, old, file);
    }
}

void msy_folder_old_seal(struct msy_folder *folder, struct msy_folder_old *old)
{
    const struct msy_content_root *root = &old->copy.content.root;
    const char *file = msy_folder_slot(folder, MSY_FOLDER_OLD, old->slot);
    int result = 0;
    if (msy_folder_is_shared(&old->copy)) {
        const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
        struct msy_observation seen = {.found.local = file};
        if (!msy_folder_share(folder, &old->copy, file) &&
            msy_disk_stat(&folder->disk, file, &seen.found.stamp) == 0) {
            (void)msy_folder_ingest(folder, &seen);
        }
        if (msy_cstore_copy_in(folder->contents, root, &progress, NULL) != MESHSYNC_OK) {
            return;
        }
    } else {
        char *data = msy_rows_take(&folder->rows, root->size);
        size_t len = 0;
        if (data == NULL ||
            (S_ISLNK(old->copy.stamp.mode) ? msy_disk_read_link : msy_disk_read)(
                &folder->disk, file, data, root->size, &len) != 0 ||
            len != root->size) {
            return;
        }
        old->data = data;
    }
    if (!old_is_written(folder, old, file, &result)) {
        old_note_shed(folder, old, file);
    }
}

static void old_shed(struct msy_folder *folder)
{
    struct msy_cstore_totals totals;
    const uint64_t began_ms = msy_clock_mono_ms();
    if (folder->progress.totals.old_bytes < MSY_CSTORE_SPLIT_BYTES_MIN ||
        began_ms < folder->old_shed_ms ||
        msy_cstore_totals(folder->contents, &totals) != MESHSYNC_OK ||
        totals.splits == folder->old_splits) {
        return;
    }
    uint64_t rows = 0;
    folder->old_splits = totals.splits;
    old_index(folder);
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row); rows++) {
        struct msy_folder_old old;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        if (old.copy.stamp.size >= MSY_CSTORE_SPLIT_BYTES_MIN) {
            old_shed_one(folder, &old);
        }
    }
    folder->old_shed_ms = began_ms + rows / OLD_SHED_ROWS_PER_MS;
}

bool msy_folder_old_get(struct msy_folder *folder, const char *path)
{
    struct msy_folder_old old;
    meshsync_error error = {0};
    meshsync_bytes value;
    uint8_t key[8];
    int fd = -1;
    if (strncmp(path, MSY_FOLDER_OLD "/", sizeof MSY_FOLDER_OLD) != 0 ||
        meshsync_hex_parse(path + sizeof MSY_FOLDER_OLD, key, sizeof key, NULL) != MESHSYNC_OK ||
        !msy_rows_get(&folder->rows, MSY_ROW_OLD, msy_bytes(key, sizeof key), &value)) {
        return false;
    }
    msy_folder_old_decode(&folder->rows, msy_bytes(key, sizeof key), value, &old);
    const uint64_t counted = old.copy.stamp.size;
    if (msy_folder_old_is_shed(&old)) {
        const struct msy_content_root *root = &old.copy.content.root;
        const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
        const char *staged = msy_folder_slot(folder, MSY_FOLDER_NEW, old.slot);
        folder->has_leftovers = true;
        const bool is_link = S_ISLNK(old.copy.stamp.mode) && old.data != NULL;
        int result = is_link ? msy_disk_make_link(&folder->disk, staged, old.data)
                             : msy_disk_create(&folder->disk, staged,
                                               0600 | (old.copy.stamp.mode & 0100), &fd);
        if (result == 0 && !is_link && old.data != NULL) {
            result = msy_fs_write(fd, msy_bytes(old.data, root->size));
        }
        if (result == 0 && msy_rows_check(&folder->rows,
                                          old.data != NULL ? MESHSYNC_OK
                                                           : msy_cstore_save(folder->contents, root,
                                                                             fd, &progress, &error),
                                          &error)) {
            result = is_link ? 0 : msy_fs_sync_data(fd);
            result = result == 0 ? msy_disk_stat(&folder->disk, staged, &old.copy.stamp) : result;
            result = result == 0
                         ? msy_disk_rename(&folder->disk, staged,
                                           msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot))
                         : result;
        }
        msy_fs_close(fd);
        (void)msy_rows_check_errno(&folder->rows, result, "write to " MSY_FOLDER_OLD);
    }
    old.copy.stamp.ctime_ns = 0;
    old.data = NULL;
    folder->progress.totals.old_bytes -= counted;
    msy_folder_old_add(folder, &old);
    return true;
}

/* Across mounts, old files may be on either file system. */
static uint64_t old_free_bytes(struct msy_disk *disk)
{
    struct statvfs work;
    const uint64_t bytes = msy_disk_free_bytes(disk);
    return disk->has_marker_file && disk->is_split && fstatvfs(disk->work, &work) == 0 &&
                   work.f_blocks > 0 && work.f_bavail * work.f_frsize < bytes
               ? work.f_bavail * work.f_frsize
               : bytes;
}

/* True if an old file of this size must make room. Downloads that do not fit displace their bytes
 * in advance. */
static bool old_must_yield(struct msy_folder *folder, uint64_t size)
{
    const struct msy_folder_totals *own = &folder->progress.totals;
    const uint64_t free_bytes = own->old_bytes > 0 ? old_free_bytes(&folder->disk) : 0;
    const bool is_over = own->old_bytes > free_bytes / OLD_FREE_SPACE_DIVISOR;
    const int64_t most = is_over ? (int64_t)own->old_bytes : 0;
    struct msy_cstore_totals store;
    /* An arrival must not displace the files that are deleted long after it. */
    folder->old_arrived = folder->old_arrived > most                     ? most
                          : folder->old_arrived < 0 && own->pending == 0 ? 0
                                                                         : folder->old_arrived;
    return (is_over && (folder->old_arrived >= (int64_t)size || free_bytes < OLD_FREE_BYTES_MIN)) ||
           (own->pending > 0 && own->old_bytes > 0 &&
            msy_cstore_totals(folder->contents, &store) == MESHSYNC_OK &&
            store.queued_bytes > store.spare_bytes &&
            (folder->old_arrived >= 0 || (uint64_t)-folder->old_arrived < store.queued_bytes));
}

/* Displaces the files with a minimum stay of up to `limit_ms`, if that has ended. Returns the limit
 * for the next pass, which takes similar stays together, or UINT64_MAX if none is needed. */
static uint64_t old_trim(struct msy_folder *folder, uint64_t limit_ms, uint64_t *rows)
{
    uint64_t next_ms = UINT64_MAX;
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row); ++*rows) {
        struct msy_folder_old old;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        const uint64_t stay_ms = old_stay_ms(folder, &old);
        const uint64_t before = folder->progress.totals.old_bytes;
        if (old.copy.stamp.size == 0 ||
            (stay_ms > 0 && msy_clock_unix_ms() < (old.slot >> MSY_FOLDER_SLOT_SHIFT) + stay_ms)) {
            continue;
        }
        if (stay_ms > limit_ms) {
            msy_folder_due(&next_ms, stay_ms + stay_ms / 4);
        } else if (old_must_yield(folder, old.copy.stamp.size)) {
            old_visit(folder, &row, true);
            folder->old_arrived -= (int64_t)(before - folder->progress.totals.old_bytes);
        } else {
            return UINT64_MAX;
        }
    }
    return next_ms;
}

void msy_folder_old_expire(struct msy_folder *folder)
{
    struct msy_row row = {.kind = MSY_ROW_OLD};
    while (msy_folder_next(folder, &row) && msy_folder_old_is_expired(msy_get_be64(row.bytes))) {
        old_visit(folder, &row, true);
    }
    old_shed(folder);
    if (old_must_yield(folder, 1) && msy_clock_mono_ms() >= folder->old_trim_ms) {
        uint64_t rows = 0;
        old_index(folder);
        for (uint64_t limit_ms = 0; limit_ms != UINT64_MAX;) {
            limit_ms = old_trim(folder, limit_ms, &rows);
        }
        folder->old_trim_ms = rows > MSY_FOLDER_GROUP_FILES_MAX
                                  ? msy_clock_mono_ms() + rows / OLD_TRIM_ROWS_PER_MS
                                  : 0;
    }
}

/* A directory that was copied, or added again, has files that no row describes. */
static void old_remove_unknown(struct msy_folder *folder)
{
    DIR *listing = NULL;
    const char *name = NULL;
    int result = msy_disk_list(&folder->disk, MSY_FOLDER_OLD, &listing);
    while (result == 0 && msy_folder_yield(folder) &&
           (name = msy_disk_next(listing, &result)) != NULL) {
        uint8_t key[8];
        if (meshsync_hex_parse(name, key, sizeof key, NULL) == MESHSYNC_OK &&
            (folder->is_erasing || msy_folder_old_is_expired(msy_get_be64(key))) &&
            !msy_rows_get(&folder->rows, MSY_ROW_OLD, msy_bytes(key, sizeof key), NULL) &&
            msy_folder_ok(folder)) {
            result = msy_disk_remove(&folder->disk,
                                     msy_rows_join(&folder->rows, MSY_FOLDER_OLD, name), false);
        }
    }
    if (listing != NULL) {
        (void)closedir(listing);
    }
    (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                               "clean " MSY_FOLDER_OLD);
}

void msy_folder_old_review(struct msy_folder *folder)
{
    folder->old_indexed = 0; /* The rows may have been voided. */
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row);) {
        old_visit(folder, &row, false);
    }
    old_remove_unknown(folder);
}

void msy_folder_old_rescue(struct msy_folder *folder)
{
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row);) {
        struct msy_folder_old old;
        int result = 0;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        const char *file = msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot);
        if (msy_folder_ok(folder) && old_is_written(folder, &old, file, &result)) {
            result = old_rescue(folder, &old, file);
        }
        (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                                   "clean " MSY_FOLDER_OLD);
    }
}

void msy_folder_old_clean(struct msy_folder *folder, meshsync_content_report *report)
{
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row);) {
        const uint64_t before = folder->progress.totals.old_bytes;
        old_visit(folder, &row, true);
        report->count += before > folder->progress.totals.old_bytes;
        report->bytes += before - folder->progress.totals.old_bytes;
    }
    folder->retry_ms = 0;
}

void msy_folder_old_discard(struct msy_folder *folder)
{
    msy_folder_old_clean(folder, &(meshsync_content_report){.count = 0});
    msy_deleted_review(folder, NULL);
}
