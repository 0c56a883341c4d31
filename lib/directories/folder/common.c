/* SPDX-License-Identifier: Apache-2.0 */
/* The settings and queues of a folder, and its dealings with the content store. */
#include "folder/common.h"

#include <errno.h>
#include <stdio.h>

#include "base/date.h"
#include "files/ignore.h"
#include "folder/work.h"

enum {
    FOLDER_FORMAT = 1,
    FOLDER_SAVE_WRITES = 8192,       /* Bounds the memory of a transaction of the rows. */
    FOLDER_BULK_YIELDS = 1024,       /* A shorter step leaves the application's pages mapped. */
    FOLDER_SLOW_READ_BYTES = 1 << 20 /* No snapshot stays open while this much is read. */
};

/* ---- Settings ---- */

/* Returns false for the settings of release 0.3. */
static bool folder_code_progress(struct msy_row_codec *codec, struct msy_folder_progress *progress)
{
    struct msy_folder_totals *totals = &progress->totals;
    uint64_t *const numbers[] = {&totals->records,       &totals->copies,    &totals->files,
                                 &totals->bytes,         &totals->conflicts, &totals->renamed,
                                 &totals->problems,      &totals->held,      &totals->pending,
                                 &totals->pending_bytes, &totals->absent,    &totals->old_bytes,
                                 &progress->store_id,    &progress->erasure, &progress->next_slot};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        *numbers[i] = msy_row_number(codec, *numbers[i]);
    }
    totals->open = msy_row_number(codec, totals->open);
    progress->copy_ms = msy_row_number(codec, progress->copy_ms);
    progress->serial = msy_row_number(codec, progress->serial);
    progress->merge_ms = msy_row_number(codec, progress->merge_ms);
    progress->generation = (uint32_t)msy_row_number(codec, progress->generation);
    progress->needs_setup = msy_row_number(codec, progress->needs_setup) != 0;
    progress->awaits_peer = msy_row_number(codec, progress->awaits_peer) != 0;
    const bool is_since_0_4 = !codec->is_decoding || msy_cursor_left(&codec->cursor) > 0;
    if (is_since_0_4) {
        progress->gap_ms = msy_row_number(codec, progress->gap_ms);
    }
    if (!codec->is_decoding || msy_cursor_left(&codec->cursor) > 0) {
        progress->dated_ms = msy_row_number(codec, progress->dated_ms);
        progress->ignore_crc = (uint32_t)msy_row_number(codec, progress->ignore_crc);
        progress->may_be_ahead = msy_row_number(codec, progress->may_be_ahead) != 0;
        progress->began_empty = msy_row_number(codec, progress->began_empty) != 0;
    }
    return is_since_0_4;
}

static void folder_code_settings(struct msy_row_codec *codec, struct msy_folder *folder)
{
    bool *const options[] = {&folder->all_links, &folder->all_modes, &folder->receive_only,
                             &folder->no_guard};
    if (msy_row_number(codec, FOLDER_FORMAT) > FOLDER_FORMAT) {
        (void)msy_fail(&folder->rows.error, MESHSYNC_E_STORE_VERSION,
                       "a later release has written the state of the folders: use that release");
        return;
    }
    msy_row_bytes(codec, folder->space_id, sizeof folder->space_id);
    msy_row_bytes(codec, folder->id, sizeof folder->id);
    const char *collection = msy_row_text(codec, folder->collection);
    const char *directory = msy_row_text(codec, folder->directory);
    const char *ignore = msy_row_text(codec, (const char *)folder->local_ignore.data);
    if (codec->is_decoding) {
        (void)snprintf(folder->collection, sizeof folder->collection, "%s", collection);
        (void)snprintf(folder->directory, sizeof folder->directory, "%s", directory);
        (void)msy_rows_check(
            &folder->rows, msy_buf_append(&folder->local_ignore, ignore, strlen(ignore) + 1), NULL);
    }
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        *options[i] = msy_row_number(codec, *options[i]) != 0;
    }
    const bool is_since_0_4 = folder_code_progress(codec, &folder->progress);
    if (codec->is_decoding && msy_cursor_left(&codec->cursor) == 0) {
        folder->is_from_0_4 = is_since_0_4;
        return;
    }
    folder->is_from_0_4 = msy_row_number(codec, folder->is_from_0_4) != 0;
    folder->guard_bytes = msy_row_number(codec, folder->guard_bytes);
    if (!codec->is_decoding || msy_cursor_left(&codec->cursor) > 0) {
        struct msy_folder_progress *progress = &folder->progress;
        const char *work_dir = msy_row_text(codec, folder->work_dir);
        if (codec->is_decoding) {
            (void)snprintf(folder->work_dir, sizeof folder->work_dir, "%s", work_dir);
        }
        folder->disk.wants_marker_file = msy_row_number(codec, folder->disk.wants_marker_file) != 0;
        progress->directory_id = msy_row_number(codec, progress->directory_id);
        progress->mount_id = msy_row_number(codec, progress->mount_id);
        progress->private_ms = msy_row_number(codec, progress->private_ms);
    }
    if (!codec->is_decoding || msy_cursor_left(&codec->cursor) > 0) {
        folder->disk.copies_links = msy_row_number(codec, folder->disk.copies_links) != 0;
    }
    if (!codec->is_decoding || msy_cursor_left(&codec->cursor) > 0) {
        folder->progress.takes_over = msy_row_number(codec, folder->progress.takes_over) != 0;
    }
}

void msy_folder_decode_settings(struct msy_folder *folder, meshsync_bytes value)
{
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    folder_code_settings(&codec, folder);
}

void msy_folder_copy_settings(struct msy_folder *folder, bool exists)
{
    struct msy_rows *rows = &folder->rows;
    const meshsync_bytes key =
        msy_key_name(msy_rows_join(rows, MSY_FILES_FOLDER_ROWS, folder->collection));
    struct msy_row_codec codec = msy_row_encoder(rows);
    if (msy_rows_ok(rows)) {
        folder_code_settings(&codec, folder);
    }
    if (msy_folder_open_contents(folder)) {
        folder->has_shared = msy_rows_check(
            rows,
            exists ? msy_cstore_row_put(folder->contents, key, msy_buf_bytes(&rows->value))
                   : msy_cstore_row_delete(folder->contents, key),
            NULL);
    }
}

bool msy_folder_load(struct msy_folder *folder)
{
    meshsync_bytes value;
    if (!msy_rows_get(&folder->rows, MSY_ROW_SETTINGS, msy_key_name(""), &value)) {
        return false;
    }
    msy_folder_decode_settings(folder, value);
    folder->saved = folder->progress;
    return msy_folder_ok(folder);
}

void msy_folder_put_settings(struct msy_folder *folder)
{
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    if (msy_folder_ok(folder)) {
        folder_code_settings(&codec, folder);
        msy_rows_put(&folder->rows, MSY_ROW_SETTINGS, msy_key_name(""),
                     msy_buf_bytes(&folder->rows.value));
    }
}

bool msy_folder_save(struct msy_folder *folder)
{
    meshsync_error error = {0};
    if (folder->rows.writes > 0) {
        msy_folder_put_settings(folder);
    }
    if (folder->has_shared && msy_folder_ok(folder)) {
        folder->has_shared =
            !msy_rows_check(&folder->rows, msy_cstore_sync(folder->contents, &error), &error);
    }
    if (msy_rows_commit(&folder->rows)) {
        folder->saved = folder->progress;
    } else {
        folder->progress = folder->saved;
    }
    return msy_folder_ok(folder);
}

/* ---- Long work ---- */

static meshsync_status folder_poll(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    struct msy_folder *folder = user;
    const uint64_t done = folder->work_start_bytes + done_bytes;
    (void)total_bytes;
    if (done > atomic_load(&folder->work_done_bytes) &&
        done <= atomic_load(&folder->work_total_bytes)) {
        atomic_store(&folder->work_done_bytes, done);
    }
    return atomic_load(folder->is_stopping) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

bool msy_folder_yield(struct msy_folder *folder)
{
    msy_rows_reset(&folder->rows);
    if (++folder->yields > FOLDER_BULK_YIELDS && folder->space != NULL) {
        msy_store_limit_resident(folder->rows.store, &folder->rows_resident, 1);
        if (folder->snapshot != NULL) {
            msy_store_limit_resident(folder->space->node->store, &folder->node_resident, 1);
        }
    }
    return msy_rows_check(&folder->rows, folder_poll(folder, 0, 0), NULL) &&
           (folder->rows.writes < FOLDER_SAVE_WRITES || msy_folder_save(folder));
}

bool msy_folder_next(struct msy_folder *folder, struct msy_row *row)
{
    return msy_folder_yield(folder) && msy_rows_next(&folder->rows, row);
}

void msy_folder_clear(struct msy_folder *folder, enum msy_row_kind kind)
{
    for (struct msy_row row = {.kind = kind}; msy_folder_next(folder, &row);) {
        msy_rows_delete(&folder->rows, kind, row.key);
    }
}

void msy_folder_close_snapshot(struct msy_folder *folder)
{
    meshsync_snapshot_close(folder->snapshot);
    folder->snapshot = NULL;
    folder->last_change.lsn = 0;
}

struct msy_cstore_progress msy_folder_long_call(struct msy_folder *folder, uint64_t size)
{
    if (size >= FOLDER_SLOW_READ_BYTES) {
        msy_folder_close_snapshot(folder);
    }
    folder->has_shared = true;
    folder->work_start_bytes = atomic_fetch_add(&folder->work_total_bytes, size);
    atomic_store(&folder->work_done_bytes, folder->work_start_bytes);
    return (struct msy_cstore_progress){.report = folder_poll, .user = folder};
}

/* ---- Paths and messages ---- */

void msy_folder_marker(const struct msy_folder *folder, char text[MSY_FOLDER_MARKER_BYTES])
{
    char space[2 * sizeof folder->space_id + 1];
    char id[2 * sizeof folder->id + 1];
    msy_hex_encode(space, folder->space_id, sizeof folder->space_id);
    msy_hex_encode(id, folder->id, sizeof folder->id);
    (void)snprintf(text, MSY_FOLDER_MARKER_BYTES, "%d %s %s\n", FOLDER_FORMAT, space, id);
}

bool msy_folder_attach(struct msy_folder *folder)
{
    char expected[MSY_FOLDER_MARKER_BYTES];
    char found[MSY_FOLDER_MARKER_BYTES] = "";
    if (folder->is_restored) {
        return false;
    }
    msy_folder_marker(folder, expected);
    msy_disk_detach(&folder->disk);
    int result = msy_disk_attach(&folder->disk, folder->directory);
    if (result == 0) {
        result = msy_disk_read_marker(&folder->disk, found, sizeof found);
    }
    return !msy_disk_is_absent(result) &&
           msy_rows_check_errno(&folder->rows, result, "read " MSY_FOLDER_META) &&
           strcmp(found, expected) == 0;
}

const char *msy_folder_absolute(struct msy_folder *folder, const char *local)
{
    struct msy_rows *rows = &folder->rows;
    if (!msy_work_has(&folder->disk, local) || strchr(local, '/') == NULL) {
        return msy_rows_join(rows, folder->directory, local);
    }
    return msy_rows_join(rows,
                         msy_work_is_temporary(&folder->disk, local)
                             ? msy_rows_join(rows, folder->directory, MSY_FOLDER_TEMPORARY)
                             : folder->disk.work_path,
                         local + sizeof MSY_FOLDER_META);
}

const char *msy_folder_spell(struct msy_folder *folder, const char *local, int *result)
{
    char *out =
        folder->disk.folds ? msy_rows_take(&folder->rows, MESHSYNC_FILE_PATH_BYTES_MAX) : NULL;
    *result = out != NULL ? msy_disk_spell(&folder->disk, local, out) : 0;
    return out != NULL && *result == 0 ? out : local;
}

int msy_folder_stat(struct msy_folder *folder, const char *local, struct msy_disk_stamp *stamp)
{
    int result = msy_disk_stat(&folder->disk, local, stamp);
    if (result == 0 && strcmp(msy_folder_spell(folder, local, &result), local) != 0) {
        result = ENOENT;
    }
    return result;
}

bool msy_folder_is_unchanged(const struct msy_folder *folder, const struct msy_folder_copy *copy,
                             const struct msy_disk_stamp *stamp)
{
    return copy != NULL && copy->generation == folder->progress.generation &&
           msy_disk_same(&copy->stamp, stamp) && copy->stamp.ctime_ns == stamp->ctime_ns &&
           copy->stamp.mode == stamp->mode;
}

bool msy_folder_is_ignored(const struct msy_folder *folder, const char *path, bool is_directory)
{
    return strcmp(path, MSY_FOLDER_IGNORE_FILE) != 0 &&
           msy_ignore_match(msy_buf_bytes(&folder->ignore), msy_key_name(path), is_directory);
}

const char *msy_folder_parent(struct msy_folder *folder, const char *path)
{
    const size_t len = (size_t)(msy_file_name(path) - path);
    return msy_rows_text(&folder->rows, msy_bytes(path, len - (len > 0)));
}

const char *msy_folder_labelled(struct msy_folder *folder, const char *path, const char *label)
{
    char *out = msy_rows_take(&folder->rows, strlen(path) + MSY_FILE_NAME_BYTES + 1);
    if (out == NULL) {
        return "";
    }
    msy_file_path_label(path, label, out);
    return out;
}

const char *msy_folder_slot(struct msy_folder *folder, const char *directory, uint64_t slot)
{
    char name[17];
    (void)snprintf(name, sizeof name, "%016llx", (unsigned long long)slot);
    return msy_rows_join(&folder->rows, directory, name);
}

const char *msy_folder_errno_text(struct msy_folder *folder, const char *what, int errno_value)
{
    meshsync_error error;
    if (errno_value == ENOLINK && folder->disk.copies_links) {
        return "the link's target is missing, or contains the link: repair or ignore the link";
    }
    if (errno_value == EXDEV) {
        return "the path is on another file system: sync that as a folder of its own";
    }
    (void)msy_fail_errno(&error, MESHSYNC_E_IO, errno_value, "cannot %s", what);
    return msy_rows_text(&folder->rows, msy_key_name(error.message));
}

const char *msy_folder_time_text(struct msy_folder *folder, uint64_t unix_ms)
{
    char text[MSY_DATE_TEXT_BYTES];
    (void)msy_date_format(unix_ms - unix_ms % 1000, text);
    text[10] = ' ';
    text[13] = '.';
    return msy_rows_text(&folder->rows, msy_bytes(text, 16));
}

void msy_folder_notify(struct msy_folder *folder, const char *message)
{
    char text[MESHSYNC_NAME_BYTES_MAX + MESHSYNC_ERROR_MESSAGE_BYTES_MAX + 32];
    (void)snprintf(text, sizeof text, "folder \"%s\": %s", folder->collection, message);
    msy_node_notice(folder->space->node, MESHSYNC_EVENT_FOLDER, folder->space->number, NULL, text);
}

/* ---- The content store ---- */

bool msy_folder_open_contents(struct msy_folder *folder)
{
    meshsync_error error = {0};
    return msy_folder_ok(folder) &&
           (folder->space == NULL
                ? folder->contents != NULL
                : msy_rows_check(&folder->rows,
                                 msy_files_store(folder->space, true, &folder->contents, &error),
                                 &error));
}

bool msy_folder_is_shared(const struct msy_folder_copy *copy)
{
    return copy->content.kind == MSY_CONTENT_FILE &&
           copy->content.root.size > MSY_CONTENT_INLINE_BYTES_MAX;
}

bool msy_folder_share(struct msy_folder *folder, const struct msy_folder_copy *copy,
                      const char *local)
{
    struct msy_disk_stamp now;
    /* A file that was copied out of the folder, or renamed on a remote mount, has another inode. */
    const bool has_moved = (folder->disk.is_split || folder->disk.is_remote) &&
                           !msy_file_path_is_safe(local) &&
                           msy_disk_stat(&folder->disk, local, &now) == 0;
    const struct msy_cstore_stamp stamp = {
        copy->stamp.size, has_moved ? now.inode : copy->stamp.inode, copy->stamp.mtime_ns};
    const char *path = msy_folder_absolute(folder, local);
    if (!msy_folder_is_shared(copy)) {
        return true;
    }
    folder->has_shared = true;
    const bool was_complete = msy_folder_content_info(folder, &copy->content.root).is_complete;
    const bool is_added =
        msy_folder_ok(folder) &&
        msy_cstore_copy_add(folder->contents, &copy->content.root, path, &stamp) == MESHSYNC_OK;
    if (is_added && !was_complete) {
        /* The store has stopped keeping it meanwhile, and this may be the only copy. */
        (void)msy_rows_check(
            &folder->rows,
            msy_cstore_set_flags(folder->contents, &copy->content.root, MSY_CSTORE_KEEP, 0), NULL);
        if (folder->space != NULL) {
            msy_files_gained(folder->space, &copy->content.root);
        }
    }
    return is_added;
}

void msy_folder_unshare(struct msy_folder *folder, const struct msy_folder_copy *copy,
                        const char *local)
{
    if (msy_folder_is_shared(copy)) {
        /* The store also notices by itself that a file has gone. */
        (void)msy_cstore_copy_forget(folder->contents, &copy->content.root,
                                     msy_folder_absolute(folder, local));
    }
}

struct msy_cstore_info msy_folder_content_info(struct msy_folder *folder,
                                               const struct msy_content_root *root)
{
    struct msy_cstore_info info = {.is_complete = false};
    (void)msy_rows_check(&folder->rows, msy_cstore_info(folder->contents, root, &info), NULL);
    return info;
}

bool msy_folder_fetch(struct msy_folder *folder, const struct msy_content_root *root)
{
    const struct msy_cstore_info info = msy_folder_content_info(folder, root);
    const bool is_large = root->size > MSY_CSTORE_PACKED_BYTES_MAX;
    const bool bypasses = folder->is_beside_store && msy_cstore_needs_outbound(root->size);
    const uint32_t flags = (folder->is_tight || is_large ? MSY_CSTORE_PASSING : 0u) |
                           (bypasses ? MSY_CSTORE_OUTBOUND : 0u);
    if (!info.is_complete && (info.flags & flags) != flags) {
        (void)msy_rows_check(&folder->rows, msy_cstore_set_flags(folder->contents, root, flags, 0),
                             NULL);
    }
    /* Until the worker has seen the reference, leave it the choice of priority and base. */
    if (!info.is_complete && info.is_live && !info.is_queued) {
        (void)msy_rows_check(&folder->rows, msy_files_request(folder->space, root), NULL);
    }
    return info.is_complete;
}

void msy_folder_stop_awaiting(struct msy_folder *folder, const struct msy_content_root *root)
{
    if (root->size > MSY_CONTENT_INLINE_BYTES_MAX) {
        (void)msy_rows_check(&folder->rows,
                             msy_cstore_set_flags(folder->contents, root, 0,
                                                  MSY_CSTORE_PASSING | MSY_CSTORE_OUTBOUND),
                             NULL);
    }
}

/* ---- Queues ---- */

meshsync_bytes msy_folder_hint(const struct msy_folder_content *content,
                               uint8_t hint[MSY_FOLDER_HINT_BYTES])
{
    hint[0] = (uint8_t)content->kind;
    memcpy(hint + 1, content->root.id, MSY_FOLDER_HINT_BYTES - 1);
    return msy_bytes(hint, MSY_FOLDER_HINT_BYTES);
}

static void folder_put_hints(struct msy_folder *folder, const struct msy_folder_record *record)
{
    uint8_t key[MSY_ROW_KEY_BYTES] = {0};
    struct msy_folder_copy *copy = &record->copies[0];
    if (copy->content.kind == MSY_CONTENT_FILE) {
        struct msy_row_codec codec = msy_row_encoder(&folder->rows);
        msy_folder_copy_code(&codec, copy, copy->local);
        msy_put_be64(key + 1, copy->stamp.inode);
        msy_rows_put(&folder->rows, MSY_ROW_HINT, msy_bytes(key, 9),
                     msy_buf_bytes(&folder->rows.value));
    }
    const size_t len = msy_folder_hint(&copy->content, key).len;
    memcpy(key + len, record->key.data, record->key.len);
    msy_rows_put(&folder->rows, MSY_ROW_HINT, msy_bytes(key, len + record->key.len),
                 msy_key_name(""));
}

bool msy_folder_find_moved(struct msy_folder *folder, uint64_t inode, struct msy_folder_copy *moved)
{
    uint8_t key[9] = {0};
    meshsync_bytes value;
    msy_put_be64(key + 1, inode);
    if (!msy_rows_get(&folder->rows, MSY_ROW_HINT, msy_bytes(key, sizeof key), &value)) {
        return false;
    }
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    msy_folder_copy_code(&codec, moved, "");
    return true;
}

static void folder_put_queued(struct msy_folder *folder, enum msy_row_kind queue,
                              const struct msy_folder_record *record, uint32_t flags)
{
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    (void)msy_row_number(&codec, flags);
    (void)msy_row_text(&codec, strlen(record->path) > record->key.len ? record->path : "");
    msy_rows_put(&folder->rows, queue, record->key, msy_buf_bytes(&folder->rows.value));
}

void msy_folder_enqueue(struct msy_folder *folder, enum msy_row_kind queue,
                        const struct msy_folder_record *record, uint32_t flags)
{
    struct msy_folder_record queued = *record;
    bool is_newly_missing = (flags & MSY_QUEUED_MISSING) != 0;
    if (strcmp(record->path, MSY_FOLDER_IGNORE_FILE) == 0) {
        queue = MSY_ROW_FIRST;
    }
    for (enum msy_row_kind other = MSY_ROW_FIRST; other <= MSY_ROW_REMOVED; other++) {
        meshsync_bytes value;
        if (msy_rows_get(&folder->rows, other, record->key, &value) && value.len > 1) {
            if (other == MSY_ROW_CHANGED && queue == other &&
                (flags & ~(uint32_t)value.data[0]) == 0 && strlen(queued.path) <= record->key.len) {
                return; /* The row says all of it already. */
            }
            flags |= value.data[0];
            is_newly_missing &= (value.data[0] & MSY_QUEUED_MISSING) == 0;
            queued.path = value.data[1] != 0 ? (const char *)value.data + 1 : queued.path;
            queue = queue == MSY_ROW_CHANGED ? other : queue;
            msy_rows_delete(&folder->rows, other, record->key);
        }
    }
    if (is_newly_missing) {
        folder->is_guard_known = false;
        folder->missing_ms = msy_clock_mono_ms();
        folder->first_missing_ms =
            folder->missing++ == 0 ? folder->missing_ms : folder->first_missing_ms;
    }
    folder_put_queued(folder, queue, &queued, flags);
    if (queue == MSY_ROW_REMOVED && record->copies_count > 0) {
        folder_put_hints(folder, record);
    }
}

void msy_folder_add_flags(struct msy_folder *folder, const struct msy_row *row, uint32_t flags)
{
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, row->value);
    flags |= (uint32_t)msy_row_number(&codec, 0);
    const struct msy_folder_record record = {.key = row->key, .path = msy_row_text(&codec, "")};
    folder_put_queued(folder, row->kind, &record, flags);
}

void msy_folder_postpone(struct msy_folder *folder, const struct msy_folder_record *record,
                         uint32_t flags, uint64_t delay_ms)
{
    folder_put_queued(folder, MSY_ROW_LATER, record, flags);
    msy_folder_due(&folder->later_ms, msy_clock_mono_ms() + delay_ms);
}

uint32_t msy_folder_queued(struct msy_folder *folder, meshsync_bytes key, meshsync_bytes value,
                           struct msy_folder_record *record)
{
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    const uint32_t flags = (uint32_t)msy_row_number(&codec, 0);
    const char *path = msy_row_text(&codec, "");
    msy_folder_record_get(&folder->rows, key, record);
    record->path = path[0] != 0 ? path : record->path;
    return flags;
}

void msy_folder_enqueue_index(struct msy_folder *folder, enum msy_row_kind index, bool only_retried)
{
    for (struct msy_row row = {.kind = index}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (record.is_retried || !only_retried) {
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, 0);
        }
    }
}

void msy_folder_postpone_parents(struct msy_folder *folder, const char *path)
{
    while ((path = msy_folder_parent(folder, path))[0] != 0) {
        struct msy_folder_record record;
        const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, path, &record);
        if (record.stored.len > 0 &&
            (copy == NULL || copy->content.kind != MSY_CONTENT_DIRECTORY)) {
            msy_folder_postpone(folder, &record, 0, 0);
        }
    }
}
