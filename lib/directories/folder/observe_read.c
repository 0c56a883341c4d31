/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes the file or link of an observation, and registers it with the content store. */
#include <fcntl.h>

#include "folder/observe.h"
#include "folder/read_ahead.h"
#include "folder/secrets.h"
#include "folder/versions.h"
#include "fs/fs.h"

enum msy_observed msy_folder_unreadable(struct msy_folder *folder, struct msy_observation *seen,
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
        return msy_folder_unreadable(folder, seen, result);
    }
    seen->found.content.kind = MSY_CONTENT_SYMLINK;
    const meshsync_status status =
        msy_cstore_add_bytes(folder->contents, msy_bytes(target, len), &added, &error);
    return msy_folder_added(folder, seen, status, &added, &error);
}

static meshsync_status observe_tick(void *user)
{
    const struct msy_folder *folder = user;
    return atomic_load(folder->is_stopping) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

meshsync_status msy_folder_search_keys(struct msy_folder *folder,
                                       const struct msy_observation *seen, int fd,
                                       meshsync_error *error)
{
    const struct msy_disk_stamp *stamp = &seen->found.stamp;
    struct msy_folder_refusal *last = &folder->refusals[stamp->inode % MSY_FOLDER_REFUSALS_MAX];
    const char *problem = last->problem;
    meshsync_status status = seen->needs_search ? MESHSYNC_E_REFUSED : MESHSYNC_OK;
    if (seen->needs_search && (problem == NULL || !msy_disk_same(stamp, &last->stamp) ||
                               stamp->ctime_ns != last->stamp.ctime_ns)) {
        const bool is_racy = msy_disk_is_racy(stamp, msy_clock_unix_ms());
        status = msy_secrets_check_file(folder->alloc, fd, observe_tick, folder, &problem);
        *last = problem != NULL && !is_racy ? (struct msy_folder_refusal){*stamp, problem} : *last;
    }
    return status == MESHSYNC_E_REFUSED
               ? msy_fail(error, status,
                          "the file %s: move it out of the folder, or add the path to .meshignore",
                          problem)
               : status;
}

enum msy_observed msy_folder_ingest(struct msy_folder *folder, struct msy_observation *seen)
{
    struct msy_folder_copy *found = &seen->found;
    struct msy_cstore_source source = {.fd = seen->fd != NULL ? *seen->fd : -1,
                                       .in_place = msy_folder_absolute(folder, found->local),
                                       .progress = msy_folder_long_call(folder, found->stamp.size)};
    struct msy_cstore_added added;
    struct msy_disk_stamp stamp;
    meshsync_error error = {0};
    if (S_ISLNK(found->stamp.mode)) {
        return observe_link(folder, seen);
    }
    const int result =
        seen->fd != NULL ? 0 : msy_disk_open(&folder->disk, found->local, O_RDONLY, &source.fd);
    if (result != 0) {
        return msy_folder_unreadable(folder, seen, result);
    }
    found->content.kind = MSY_CONTENT_FILE;
    found->generation =
        msy_disk_is_racy(&found->stamp, msy_clock_unix_ms()) ? 0 : found->generation;
    meshsync_status status = MESHSYNC_E_BUSY;
    if (msy_folder_ok(folder) && msy_disk_stat_at(source.fd, "", &stamp) == 0 &&
        msy_disk_same(&stamp, &found->stamp)) {
        source.is_tentative = true; /* The file may turn out to be stale. */
        if (seen->known == NULL && stamp.ctime_ns == found->stamp.ctime_ns) {
            msy_read_ahead_take(folder, found, &source);
        }
        status = msy_folder_search_keys(folder, seen, source.fd, &error);
        status = status == MESHSYNC_OK
                     ? msy_cstore_add_file(folder->contents, &source, &added, &error)
                     : status;
    }
    if (status == MESHSYNC_OK &&
        (added.stamp.size != found->stamp.size || added.stamp.mtime_ns != found->stamp.mtime_ns)) {
        status = MESHSYNC_E_BUSY;
    }
    if (seen->fd == NULL) {
        msy_fs_close(source.fd);
    }
    return msy_folder_added(folder, seen, status, &added, &error);
}
