/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies the content of users' files, and registers them with the content store. */
#include "folder/observe.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "folder/database.h"
#include "folder/live.h"
#include "folder/permissions.h"
#include "folder/versions.h"
#include "folder/watch.h"
#include "fs/fs.h"

static enum msy_observed observe_failed(struct msy_folder *folder, struct msy_observation *seen,
                                        int result)
{
    seen->problem = msy_folder_errno_text(folder, "read the path", result);
    return msy_disk_is_absent(result) ? MSY_SEEN_UNSETTLED : MSY_SEEN_PROBLEM;
}

enum msy_observed msy_folder_added(struct msy_folder *folder, struct msy_observation *seen,
                                   meshsync_status status, const struct msy_cstore_added *added,
                                   const meshsync_error *error)
{
    struct msy_content_root *root = &seen->found.content.root;
    if (status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY) {
        (void)msy_rows_check(&folder->rows, status, error);
    }
    if (status != MESHSYNC_OK) {
        seen->problem = error->status == status
                            ? msy_rows_text(&folder->rows, msy_key_name(error->message))
                            : meshsync_strerror(status);
        return status == MESHSYNC_E_BUSY ? MSY_SEEN_UNSETTLED : MSY_SEEN_PROBLEM;
    }
    *root = added->root;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        const meshsync_bytes data = msy_bytes(added->data, root->size);
        seen->data = msy_rows_text(&folder->rows, data);
        msy_folder_identify(folder, data, root);
    }
    /* Otherwise the commit wakes the worker, once for the whole batch. */
    if (root->size > MSY_CONTENT_INLINE_BYTES_MAX &&
        msy_folder_content_info(folder, root).is_used) {
        msy_files_gained(folder->space, root);
    }
    folder->has_shared = true;
    folder->has_new_contents = true;
    return MSY_SEEN_PRESENT;
}

static enum msy_observed observe_link(struct msy_folder *folder, struct msy_observation *seen)
{
    char *target = msy_rows_take(&folder->rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    struct msy_cstore_added added;
    meshsync_error error = {0};
    size_t len = 0;
    if (target == NULL) {
        return MSY_SEEN_UNSETTLED;
    }
    const int result = msy_disk_read_link(&folder->disk, seen->found.local, target,
                                          MESHSYNC_FILE_PATH_BYTES_MAX, &len);
    if (result != 0) {
        return observe_failed(folder, seen, result);
    }
    seen->found.content.kind = MSY_CONTENT_SYMLINK;
    const meshsync_status status =
        msy_cstore_add_bytes(folder->contents, msy_bytes(target, len), &added, &error);
    return msy_folder_added(folder, seen, status, &added, &error);
}

enum msy_observed msy_folder_ingest(struct msy_folder *folder, struct msy_observation *seen)
{
    struct msy_folder_copy *found = &seen->found;
    struct msy_cstore_source source = {
        .in_place = msy_rows_join(&folder->rows, folder->directory, found->local),
        .progress = msy_folder_long_call(folder, found->stamp.size)};
    struct msy_cstore_added added;
    struct msy_disk_stamp stamp;
    meshsync_error error = {0};
    if (S_ISLNK(found->stamp.mode)) {
        return observe_link(folder, seen);
    }
    const int result = msy_disk_open(&folder->disk, found->local, O_RDONLY, &source.fd);
    if (result != 0) {
        return observe_failed(folder, seen, result);
    }
    found->content.kind = MSY_CONTENT_FILE;
    found->generation =
        msy_disk_is_racy(&found->stamp, msy_clock_unix_ms()) ? 0 : found->generation;
    meshsync_status status = MESHSYNC_E_BUSY;
    if (msy_folder_ok(folder) && msy_disk_stat_at(source.fd, "", &stamp) == 0 &&
        msy_disk_same(&stamp, &found->stamp)) {
        source.is_tentative = true; /* The file may turn out to be stale. */
        status = msy_cstore_add_file(folder->contents, &source, &added, &error);
    }
    if (status == MESHSYNC_OK &&
        (added.stamp.size != found->stamp.size || added.stamp.mtime_ns != found->stamp.mtime_ns)) {
        status = MESHSYNC_E_BUSY;
    }
    msy_fs_close(source.fd);
    return msy_folder_added(folder, seen, status, &added, &error);
}

/* Recognizes a file whose directory was renamed, which saves hashing it. */
static bool observe_moved(struct msy_folder *folder, struct msy_folder_copy *found)
{
    struct msy_folder_copy moved;
    if (!msy_folder_find_moved(folder, found->stamp.inode, &moved) ||
        !msy_folder_is_shared(&moved)) {
        return false;
    }
    found->content = moved.content;
    return msy_folder_is_unchanged(folder, &moved, &found->stamp) &&
           msy_folder_share(folder, found, found->local);
}

static bool observe_is_fresh(const struct msy_folder *folder, const struct msy_observation *seen)
{
    const int64_t written_ms = seen->found.stamp.mtime_ns / 1000000;
    const int64_t age_ms = (int64_t)msy_clock_unix_ms() - written_ms;
    return S_ISREG(seen->found.stamp.mode) && written_ms > (int64_t)folder->hurried_ms &&
           written_ms >
               (int64_t)((seen->flags & MSY_QUEUED_CLOSED) != 0 ? folder->watched_ms : 0) &&
           age_ms > -MSY_FOLDER_IDLE_MS && age_ms < MSY_FOLDER_IDLE_MS;
}

/* Only a change of the permissions counts, since a file system may show any mode for all files. */
static uint32_t observe_mode(const struct msy_folder *folder, const struct msy_folder_copy *known,
                             uint32_t mode)
{
    const bool has_mode = known != NULL && S_ISREG(known->stamp.mode);
    if (has_mode && ((known->stamp.mode ^ mode) & (folder->all_modes ? 0777u : 0100u)) == 0) {
        return known->mode;
    }
    const uint32_t plain = has_mode ? known->mode & 0666 : 0644;
    return folder->all_modes    ? mode & 0777
           : (mode & 0100) != 0 ? plain | 0100 | (plain & 0444) >> 2
                                : plain;
}

enum msy_observed msy_folder_observe(struct msy_folder *folder, struct msy_observation *seen)
{
    struct msy_folder_copy *found = &seen->found;
    int result = msy_folder_stat(folder, found->local, &found->stamp);
    found->generation = folder->progress.generation;
    found->mode = observe_mode(folder, seen->known, found->stamp.mode);
    found->is_conflict = seen->known != NULL && seen->known->is_conflict;
    if (msy_disk_is_absent(result)) {
        if (seen->known != NULL) {
            msy_permissions_note_missing(folder, seen->known);
        }
        return seen->known != NULL && msy_folder_is_unsettled(folder, found->local)
                   ? MSY_SEEN_UNSETTLED
                   : MSY_SEEN_ABSENT;
    }
    if (result == 0 && S_ISDIR(found->stamp.mode)) {
        bool is_empty = false;
        result = msy_disk_is_empty(&folder->disk, found->local, &is_empty);
        seen->has_entries = !is_empty;
        seen->data = "";
        found->content.kind = MSY_CONTENT_DIRECTORY;
        msy_folder_identify(folder, msy_key_name(""), &found->content.root);
        return result == 0 ? MSY_SEEN_PRESENT : observe_failed(folder, seen, result);
    }
    if (result != 0) {
        return observe_failed(folder, seen, result);
    }
    if (!S_ISREG(found->stamp.mode) && !S_ISLNK(found->stamp.mode)) {
        seen->problem = "devices, sockets and pipes are not synced: add the path to .meshignore";
        return MSY_SEEN_PROBLEM;
    }
    seen->is_database = msy_database_recognize(folder, found);
    if (seen->known != NULL && msy_folder_is_unchanged(folder, seen->known, &found->stamp)) {
        found->content = seen->known->content;
        return MSY_SEEN_PRESENT;
    }
    msy_permissions_note(folder, found->local);
    if (!seen->is_database && observe_moved(folder, found)) {
        return MSY_SEEN_PRESENT;
    }
    if (seen->is_comparison) {
        return msy_folder_ingest(folder, seen);
    }
    enum msy_observed live = MSY_SEEN_UNSETTLED;
    return msy_folder_is_unsettled(folder, found->local) ||
                   (S_ISREG(found->stamp.mode) && msy_live_observe(folder, seen, &live)) ||
                   observe_is_fresh(folder, seen)
               ? live
               : msy_folder_ingest(folder, seen);
}
