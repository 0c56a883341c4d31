/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions for backup and restore. backup_restore.c copies the store, and calls back
 * here for the settings and contents of each space. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/encryption.h>

#include "api/options.h"
#include "archive/backup_place.h"
#include "archive/backup_restore.h"
#include "archive/bundle_fetch.h"
#include "archive/content_order.h"
#include "archive/content_select.h"
#include "archive/needed_files.h"
#include "files/backup_record.h"
#include "files/pack_hooks.h"
#include "files/settings.h"
#include "files/spaces.h"
#include "fs/fs.h"
#include "fs/kernel.h"

static meshsync_status backup_report(struct msy_files_archive *archive, meshsync_backup_info *info)
{
    const struct msy_files_archive_counts *counts = &archive->counts;
    const meshsync_backup_info full = {sizeof full,     counts->files,   counts->bytes,
                                       counts->omitted, counts->missing, archive->was_relay};
    return info != NULL
               ? msy_check_write_sized(info, &full, sizeof full, "info", &archive->call.error)
               : MESHSYNC_OK;
}

/* The settings are in the sealed part, which for a stream is in a temporary file. */
static void backup_seek(struct msy_files_archive *archive, const struct msy_file *file, uint64_t at,
                        const uint8_t *key, bool is_tail)
{
    msy_files_archive_seek(archive, file, at);
    msy_frames_encrypt(&archive->frames, key,
                       msy_key_name(is_tail ? "backup contents" : "backup settings"));
    archive->frames.file.is_stream = is_tail && file->is_stream;
}

/* ---- Writing ---- */

/* Fetches the selected contents from the storage, and writes each before it can be evicted. */
static meshsync_status backup_put_stored(const struct msy_selection *stored)
{
    struct msy_files_archive *archive = stored->archive;
    struct msy_bundle_window window = {.end = 0};
    struct msy_content_root root, base;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && msy_selection_at(stored, i, &root, &base); i++) {
        struct msy_cstore_info info;
        struct msy_cstore_use use = {.replaced_ms = 0};
        const uint64_t written = archive->counts.files;
        status = msy_cstore_info(stored->store, &root, &info);
        if (status == MESHSYNC_OK && !info.is_complete) {
            status = msy_bundle_fetch(stored, i, &window, &info);
        }
        if (status == MESHSYNC_OK && info.is_complete) {
            status = msy_files_archive_put(archive, stored->store, &info, &base);
        } else {
            archive->counts.missing += 1;
        }
        if (status == MESHSYNC_OK && archive->counts.files == written &&
            (archive->call.options.flags & MESHSYNC_ARCHIVE_ANYWAY) == 0) {
            status = msy_cstore_use_next(stored->store, &root, &use);
            status = status == MESHSYNC_OK ? msy_files_archive_lost(archive, &use.place)
                                           : msy_files_ended(status);
        }
    }
    return status;
}

/* Counts the contents of a store, or writes them. Replaced ones are included, so a stored file
 * that is replaced during the backup is still there. */
__attribute__((noinline)) static meshsync_status
backup_put_contents(struct msy_files_archive *archive, struct msy_cstore *store, bool writes)
{
    static const struct msy_content_root no_base;
    struct msy_cstore_info next = {.flags = 0};
    struct msy_archive_order order;
    const bool has_cold = (archive->call.options.flags & MESHSYNC_ARCHIVE_CONTENT) != 0;
    const bool has_storage = msy_pack_hooks.has_storage(archive->space);
    meshsync_status status = writes ? MESHSYNC_OK : msy_selection_check_all(archive, store);
    struct msy_selection stored = {.archive = archive, .space = archive->space, .store = store};
    msy_selection_init(&stored);
    stored.fetches = has_cold;
    msy_archive_order_begin(&order, archive, store);
    while (status == MESHSYNC_OK && (status = msy_cstore_next(store, &next)) == MESHSYNC_OK) {
        struct msy_cstore *source = store;
        struct msy_cstore_info info = next;
        const bool is_kept = (info.flags & MSY_CSTORE_KEEP) != 0 || info.is_pinned;
        const bool is_in_storage = msy_elsewhere_in_storage(archive, &info.root);
        const bool stays_out = is_in_storage && !has_cold;
        const uint64_t written = archive->counts.files;
        bool fetches = false;
        msy_elsewhere_correct(archive, &info);
        /* The cache may have the last copy of what a storage has lost. */
        if (!is_kept && (stays_out || !(has_storage ? info.is_used : info.is_live))) {
            info.is_complete = false;
        }
        if (!info.is_complete && info.is_used && archive->has_contents && !stays_out) {
            status = msy_working_files_find(archive, &source, &info);
        }
        if (status == MESHSYNC_OK && is_in_storage) {
            status = msy_bundle_fetch_is_needed(&stored, &info, &fetches);
        }
        if (fetches && writes) {
            status =
                status == MESHSYNC_OK ? msy_selection_add(&stored, &info.root, &no_base) : status;
        } else if (!info.is_complete && !fetches) {
            archive->counts.missing += info.is_live || info.is_queued ? 1 : 0;
        } else if (!archive->has_contents || (info.is_cold && !has_cold)) {
            archive->counts.omitted += 1;
        } else if (writes) {
            status = source == store ? msy_archive_order_put(&order, &info, &no_base)
                                     : msy_files_archive_put(archive, source, &info, &no_base);
        } else {
            archive->call.progress.total_count += 1;
            archive->call.progress.total_bytes += info.root.size;
        }
        /* A copy in a storage or a cold tier outlives an edit of the file. */
        if (writes && (archive->counts.files > written || is_in_storage || info.is_cold)) {
            msy_needed_files_settle(archive, &next.root);
        }
    }
    status = msy_archive_order_end(&order, msy_files_ended(status));
    status = status == MESHSYNC_OK ? backup_put_stored(&stored) : status;
    msy_selection_fini(&stored);
    return status == MESHSYNC_OK ? msy_files_archive_flush(archive) : status;
}

static meshsync_status backup_put_folders(struct msy_files_space *own, struct msy_frames *frames)
{
    struct msy_buf key;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&key, own->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_row_next(own->store, msy_key_name(MSY_FILES_FOLDER_ROWS), &key,
                                         &own->row)) == MESHSYNC_OK) {
        (void)msy_buf_append_u8(&frames->buf, (uint8_t)key.len);
        (void)msy_buf_append(&frames->buf, key.data, key.len);
        (void)msy_buf_append(&frames->buf, own->row.data, own->row.len);
        status = msy_frames_put(frames, MSY_FRAME_FOLDER);
    }
    msy_buf_fini(&key);
    return msy_files_ended(status);
}

static meshsync_status backup_put_space(struct msy_files_archive *archive, meshsync_space *space,
                                        struct msy_cstore *store, bool is_tail)
{
    struct msy_files_space own = {.store = store, .alloc = &archive->node->alloc};
    struct msy_files_state state;
    /* In a callback the worker cannot be awaited, and the counts may then be slightly behind. */
    if (!is_tail && msy_node_may_block(space->node, false, NULL) == MESHSYNC_OK &&
        msy_files_archive_index(archive, space, &state) == MESHSYNC_E_CANCELLED) {
        return MESHSYNC_E_CANCELLED;
    }
    msy_error_clear(&archive->call.error); /* A node whose disk is full can still be backed up. */
    msy_buf_init(&own.row, own.alloc, MESHSYNC_VALUE_BYTES_MAX);
    (void)msy_buf_append(&archive->frames.buf, space->id, sizeof space->id);
    meshsync_status status = msy_frames_put(&archive->frames, MSY_FRAME_SPACE);
    status =
        status == MESHSYNC_OK && !is_tail ? msy_settings_write(&own, &archive->frames) : status;
    status =
        status == MESHSYNC_OK && !is_tail ? backup_put_folders(&own, &archive->frames) : status;
    msy_buf_fini(&own.row);
    status = status == MESHSYNC_OK && archive->has_contents ? msy_elsewhere_open(archive) : status;
    status = status == MESHSYNC_OK && !is_tail ? msy_needed_files_extend(archive, store) : status;
    status = status == MESHSYNC_OK ? backup_put_contents(archive, store, is_tail) : status;
    status = status == MESHSYNC_OK && is_tail ? msy_needed_files_report(archive, store) : status;
    msy_elsewhere_close(archive);
    return status;
}

static meshsync_status backup_put_spaces(struct msy_files_archive *archive, bool is_tail)
{
    struct msy_frames *frames = &archive->frames;
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    archive->counts.missing = 0;
    archive->counts.omitted = 0;
    for (uint32_t i = 0; status == MESHSYNC_OK &&
                         (status = msy_spaces_at(archive->node, i, &space, NULL)) == MESHSYNC_OK;
         i++) {
        struct msy_files_space *own = NULL;
        status = msy_files_archive_acquire(archive, space, &own);
        if (status == MESHSYNC_OK && own != NULL) {
            status = backup_put_space(archive, space, own->store, is_tail);
        }
        msy_files_release(own);
    }
    if (status != MESHSYNC_E_END || !(is_tail || frames->has_begun || archive->was_relay != 0)) {
        return msy_files_ended(status);
    }
    (void)msy_buf_append_varint(&frames->buf, archive->counts.omitted);
    (void)msy_buf_append_varint(&frames->buf, archive->counts.missing);
    (void)msy_buf_append_varint(&frames->buf, archive->was_relay);
    status = msy_frames_put(frames, MSY_FRAME_COUNTS);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return is_tail ? msy_files_archive_finish(archive) : msy_frames_put(frames, MSY_FRAME_END);
}

static meshsync_status backup_settings(void *user, const struct msy_file *file, uint64_t *at)
{
    struct msy_files_archive *archive = user;
    backup_seek(archive, file, *at, msy_node_store_key(archive->node), false);
    const meshsync_status status = backup_put_spaces(archive, false);
    *at = archive->frames.at;
    return status;
}

static meshsync_status backup_tail(void *user, const struct msy_file *file, uint64_t *at)
{
    struct msy_files_archive *archive = user;
    backup_seek(archive, file, *at, msy_node_store_key(archive->node), true);
    const meshsync_status status = backup_put_spaces(archive, true);
    *at = archive->frames.at;
    return status;
}

static meshsync_status backup_capture(struct msy_files_archive *archive)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK &&
                         (status = msy_spaces_at(archive->node, i, &space, NULL)) == MESHSYNC_OK;
         i++) {
        status = msy_files_archive_capture(archive, space);
        status = status == MESHSYNC_OK ? msy_needed_files_begin(archive, space) : status;
    }
    return msy_files_ended(status);
}

static bool backup_has_mailboxes(const meshsync_node *node)
{
    const int fd = open(node->options.path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool has = fd >= 0 && msy_fs_access(fd, "mailboxes/data.mdb", F_OK) == 0;
    msy_fs_close(fd);
    return has;
}

/* The spaces are listed first, because the backup lacks one that is created meanwhile. */
static meshsync_status backup_write_recorded(meshsync_node *node, const char *file,
                                             const struct msy_backup_job *job,
                                             meshsync_error *error)
{
    meshsync_space *space = NULL;
    struct msy_buf lines;
    msy_buf_init(&lines, &node->alloc, SIZE_MAX / 2);
    meshsync_status status = msy_backup_record_add(&lines, node->id, NULL);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = msy_spaces_at(node, i, &space, NULL)) == MESHSYNC_OK;
         i++) {
        status = msy_backup_record_add(&lines, node->id, space->id);
    }
    status = status == MESHSYNC_E_END
                 ? msy_backup_write(node, file, job, error)
                 : msy_fail(error, status, "cannot list the spaces: %s", meshsync_strerror(status));
    if (status == MESHSYNC_OK) {
        /* A node with a full disk needs its backup most. Without the record, doctor asks again. */
        (void)msy_backup_record_save(node->folder_fd, msy_buf_bytes(&lines));
    }
    msy_buf_fini(&lines);
    return status;
}

meshsync_status meshsync_node_backup_with(meshsync_node *node, const char *file,
                                          const meshsync_content_options *options,
                                          meshsync_backup_info *info, meshsync_error *error)
{
    struct msy_files_archive archive;
    meshsync_error *inner = &archive.call.error;
    meshsync_status status =
        msy_files_archive_begin(&archive, file, options, MSY_ARCHIVE_WRITE_FLAGS);
    const struct msy_backup_job job = {.has_tail = archive.has_contents,
                                       .settings = backup_settings,
                                       .tail = backup_tail,
                                       .user = &archive};
    status = status == MESHSYNC_OK ? msy_check_node(node, &node, inner) : status;
    status = status == MESHSYNC_OK ? backup_report(&archive, info) : status;
    /* A backup contains the secret key, which a read-only node has not loaded. */
    status = status == MESHSYNC_OK ? msy_node_may_write(node, inner) : status;
    status = status == MESHSYNC_OK ? msy_node_not_simulated(node, "meshsync_sim_backup()", inner)
                                   : status;
    status = status == MESHSYNC_OK ? msy_files_archive_enter(&archive, node) : status;
    if (status == MESHSYNC_OK && msy_node_store_key(node) == NULL) {
        status = msy_backup_check_place(node, file, inner);
    }
    if (status == MESHSYNC_OK && archive.has_contents) {
        status = backup_capture(&archive);
    }
    archive.is_backup = true;
    archive.was_relay = status == MESHSYNC_OK && backup_has_mailboxes(node);
    status = status == MESHSYNC_OK ? backup_write_recorded(node, file, &job, inner) : status;
    status = status == MESHSYNC_OK ? backup_report(&archive, info) : status;
    msy_needed_files_free(&archive);
    return msy_files_archive_end(&archive, status, "backup", error);
}

meshsync_status meshsync_node_backup(meshsync_node *node, const char *file, meshsync_error *error)
{
    return meshsync_node_backup_with(node, file, NULL, NULL, error);
}

/* ---- Restoring ---- */

struct restore_call {
    struct msy_files_archive archive;
    struct msy_files_space own; /* Only a store, an allocator and a row. */
    const char *folder, *content_path;
    const uint8_t *key; /* The store key, or NULL. */
    bool made_content_path;
    char directory[PATH_MAX], folders[PATH_MAX], path[PATH_MAX + 2 * MESHSYNC_SPACE_ID_BYTES + 1];
};

static meshsync_status restore_prepare(void *user)
{
    struct restore_call *call = user;
    meshsync_error *error = &call->archive.call.error;
    if (snprintf(call->directory, sizeof call->directory, "%s/content", call->folder) >= PATH_MAX) {
        call->directory[0] = '\0';
        return msy_fail(error, MESHSYNC_E_LIMIT, "the folder's path is too long");
    }
    if (call->content_path == NULL) {
        return MESHSYNC_OK;
    }
    if (access(call->content_path, F_OK) == 0) {
        return msy_fail(error, MESHSYNC_E_EXISTS,
                        "%.160s exists: name a new directory for the files", call->content_path);
    }
    call->made_content_path = mkdir(call->content_path, 0700) == 0;
    if (!call->made_content_path || msy_fs_realpath(call->content_path, call->path) == NULL ||
        (access(call->directory, F_OK) != 0 && symlink(call->path, call->directory) != 0)) {
        return msy_files_fail_errno(error, "create", call->content_path);
    }
    return msy_fs_sync_parent(call->path) == 0
               ? MESHSYNC_OK
               : msy_fs_fail("the content_path", errno, "cannot sync the folder", error);
}

/* The first failure is the one to report. */
static void restore_remove_contents(void *user)
{
    const struct restore_call *call = user;
    if (call->directory[0] != '\0') {
        (void)msy_cstore_destroy(call->directory, NULL);
    }
    (void)rmdir(call->folders); /* It may not exist. */
    if (call->made_content_path) {
        (void)msy_cstore_destroy(call->content_path, NULL);
    }
}

static meshsync_status restore_close_space(struct restore_call *call, meshsync_status status)
{
    if (status == MESHSYNC_OK && call->own.store != NULL) {
        status = msy_cstore_sync(call->own.store, &call->archive.call.error);
    }
    msy_cstore_abandon(call->own.store);
    call->own.store = NULL;
    return status;
}

static meshsync_status restore_synced_folder(struct restore_call *call, meshsync_bytes payload)
{
    const size_t len = payload.len > 0 ? payload.data[0] : 0;
    if (len == 0 || len >= payload.len || payload.data[1] != (uint8_t)MSY_FILES_FOLDER_ROWS[0]) {
        return MESHSYNC_E_PROTOCOL;
    }
    (void)snprintf(call->folders, sizeof call->folders, "%s/" MSY_FILES_FOLDERS, call->folder);
    if (mkdir(call->folders, 0700) != 0 && errno != EEXIST) {
        return msy_files_fail_errno(&call->archive.call.error, "create", call->folders);
    }
    return msy_cstore_row_put(call->own.store, msy_bytes(payload.data + 1, len),
                              msy_bytes(payload.data + 1 + len, payload.len - 1 - len));
}

static meshsync_status restore_frame(struct restore_call *call, uint8_t type, bool is_tail)
{
    struct msy_files_archive *archive = &call->archive;
    meshsync_bytes payload = msy_buf_bytes(&archive->frames.buf);
    if (type == MSY_FRAME_SPACE && payload.len == MESHSYNC_SPACE_ID_BYTES) {
        const struct msy_cstore_options options = {.alloc = call->own.alloc,
                                                   .path = call->path,
                                                   .bytes_max = UINT64_MAX,
                                                   .key = call->key,
                                                   .space = payload};
        char name[MSY_FILES_NAME_BYTES];
        msy_files_space_name(call->key, payload.data, name);
        (void)snprintf(call->path, sizeof call->path, "%s/%s", call->directory, name);
        const meshsync_status status = restore_close_space(call, MESHSYNC_OK);
        return status == MESHSYNC_OK
                   ? msy_cstore_open(&options, &call->own.store, &archive->call.error)
                   : status;
    }
    if (type == MSY_FRAME_COUNTS) {
        struct msy_cursor in;
        msy_cursor_init(&in, payload);
        return msy_cursor_varint(&in, &archive->counts.omitted) &&
                       msy_cursor_varint(&in, &archive->counts.missing) &&
                       (msy_cursor_left(&in) == 0 || msy_cursor_varint(&in, &archive->was_relay))
                   ? MESHSYNC_OK
                   : MESHSYNC_E_PROTOCOL;
    }
    if (call->own.store == NULL) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!is_tail) {
        return type == MSY_FRAME_FOLDER ? restore_synced_folder(call, payload)
                                        : msy_settings_read(&call->own, &archive->frames, type);
    }
    const meshsync_status status = msy_files_archive_records(archive, type, &payload);
    return status == MESHSYNC_OK ? msy_files_archive_import(&call->own, payload, &archive->counts)
                                 : status;
}

static meshsync_status restore_frames(struct restore_call *call, bool is_tail, uint64_t *at)
{
    struct msy_frames *frames = &call->archive.frames;
    meshsync_status status = MESHSYNC_OK;
    uint8_t type = 0;
    while (status == MESHSYNC_OK && (status = msy_frames_next(frames, &type)) == MESHSYNC_OK) {
        status = restore_frame(call, type, is_tail);
    }
    status = status == MESHSYNC_E_END && is_tail ? msy_frames_check_end(frames) : status;
    status = status == MESHSYNC_E_PROTOCOL ? msy_frames_damaged(frames) : status;
    status = restore_close_space(call, msy_files_ended(status));
    *at = frames->at;
    msy_frames_fini(frames); /* The file's allocator ends before this call does. */
    memset(frames, 0, sizeof *frames);
    return msy_files_is_full(status) ? msy_fail(&call->archive.call.error, MESHSYNC_E_DISK_FULL,
                                                "the backup's files do not fit: free disk space, "
                                                "or give a content path on another disk")
                                     : status;
}

static meshsync_status restore_settings(void *user, const struct msy_file *file, uint64_t *at)
{
    struct restore_call *call = user;
    backup_seek(&call->archive, file, *at, call->key, false);
    return restore_frames(call, false, at);
}

static meshsync_status restore_tail(void *user, const struct msy_file *file, uint64_t *at)
{
    struct restore_call *call = user;
    backup_seek(&call->archive, file, *at, call->key, true);
    return restore_frames(call, true, at);
}

static meshsync_status restore_run(const char *file, const meshsync_options *target,
                                   const meshsync_content_options *options,
                                   meshsync_backup_info *info, meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct restore_call *call = msy_new(&alloc, sizeof *call);
    if (call == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const struct msy_backup_job job = {.settings = restore_settings,
                                       .tail = restore_tail,
                                       .prepare = restore_prepare,
                                       .undo = restore_remove_contents,
                                       .key = &call->key,
                                       .options = target,
                                       .user = call};
    struct msy_files_archive *archive = &call->archive;
    const char *folder = target->path;
    call->folder = folder;
    call->content_path = target->content_path;
    call->own.alloc = &alloc;
    msy_buf_init(&call->own.row, &alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_reserve_std_fds();
    meshsync_status status = msy_files_archive_begin(archive, file, options, 0);
    status = msy_content_given(&archive->call, status, folder, "folder");
    status = status == MESHSYNC_OK ? backup_report(archive, info) : status;
    status = status == MESHSYNC_OK ? msy_backup_restore(file, folder, &job, &archive->call.error)
                                   : status;
    status = status == MESHSYNC_OK ? backup_report(archive, info) : status;
    status = msy_files_archive_end(archive, status, "restore", error);
    msy_buf_fini(&call->own.row);
    msy_free(&alloc, call, sizeof *call);
    return status;
}

meshsync_status meshsync_restore_into(const char *file, const meshsync_options *target,
                                      const meshsync_content_options *options,
                                      meshsync_backup_info *info, meshsync_error *error)
{
    meshsync_options full;
    const meshsync_status status = msy_options_complete(target, &full, error);
    return status == MESHSYNC_OK ? restore_run(file, &full, options, info, error) : status;
}

meshsync_status meshsync_restore_with(const char *file, const char *folder,
                                      const char *content_path,
                                      const meshsync_content_options *options,
                                      meshsync_backup_info *info, meshsync_error *error)
{
    const meshsync_options target = {.path = folder, .content_path = content_path};
    return restore_run(file, &target, options, info, error);
}

meshsync_status meshsync_restore(const char *file, const char *folder, meshsync_error *error)
{
    return meshsync_restore_with(file, folder, NULL, NULL, NULL, error);
}
