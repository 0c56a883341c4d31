/* SPDX-License-Identifier: Apache-2.0 */
/* Writes complete, durable files into their slots, with their final mode and mtime. */
#include "folder/stage.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "folder/whole.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "system/thread.h"

/* Writing this many files back takes longer than the flush that ends a sync. */
enum { STAGE_FLUSH_FILES = 1024 };
enum { STAGE_DEPTH_MAX = 64 }; /* Bounds the stack. Deeper leftovers are fetched again. */

/* Writes staged files back while later ones are being created, so that the batch's own sync has
 * little left to wait for. */
struct stage_flusher {
    struct msy_disk *disk;
    pthread_t thread;
    uint32_t files; /* Staged since the thread last started. */
    bool has_thread;
    _Atomic bool is_done;
    int result; /* The first error. The kernel reports it only once. */
};

uint32_t msy_folder_local_mode(const struct msy_folder *folder, uint32_t mode,
                               const struct msy_folder_copy *previous)
{
    const bool inherits = previous != NULL && S_ISREG(previous->stamp.mode);
    const uint32_t local = (inherits ? previous->stamp.mode : folder->disk.default_mode) & 0777;
    const uint32_t executable = (local & 0100) != 0 ? local : local | (local & 0444) >> 2;
    if (folder->all_modes) {
        /* A peer gives other users no rights here. The node must be able to serve the file. */
        return (inherits ? mode & (executable | 0700) : mode) | 0400;
    }
    return (mode & 0100) != 0 ? executable | 0100 : local & 0666;
}

/* Handles the result of a call of the content store. */
static void stage_check(struct msy_folder_batch *batch, struct msy_folder_action *action,
                        meshsync_status status, const meshsync_error *error)
{
    if (status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY) {
        (void)msy_rows_check(&batch->folder->rows, status, error);
    }
    if (status != MESHSYNC_OK) {
        action->lacks_space = status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_STORE_FULL;
        msy_batch_fail(batch, action,
                       error->status == status ? error->message : meshsync_strerror(status));
    }
}

static int stage_finish(struct msy_folder_action *action, uint32_t mode, int fd)
{
    const int64_t second = 1000000000;
    const int64_t mtime_ns = action->copy.stamp.mtime_ns;
    const struct timespec times[2] = {
        {.tv_nsec = UTIME_OMIT},
        {mtime_ns / second - (mtime_ns % second < 0), (mtime_ns % second + second) % second}};
    /* Some file systems support neither. The stamp records what they made of it. */
    (void)futimens(fd, times);
    if (msy_disk_stat_at(fd, "", &action->copy.stamp) == 0 &&
        (action->copy.stamp.mode & 07777) == mode) {
        return 0;
    }
    (void)fchmod(fd, mode);
    return msy_disk_stat_at(fd, "", &action->copy.stamp);
}

static int stage_file(struct msy_folder_batch *batch, struct msy_folder_action *action,
                      const char *slot, const char *data)
{
    struct msy_folder *folder = batch->folder;
    const struct msy_content_root *root = &action->copy.content.root;
    const char *absolute = msy_folder_absolute(folder, slot);
    const uint32_t mode = msy_folder_local_mode(folder, action->copy.mode,
                                                action->has_previous ? &action->previous : NULL);
    int fd = -1;
    action->is_moved_out = data == NULL && msy_folder_ok(folder) &&
                           msy_cstore_move_out(folder->contents, root, absolute) == MESHSYNC_OK;
    int result = action->is_moved_out ? msy_disk_open(&folder->disk, slot, O_RDONLY, &fd)
                                      : msy_disk_create(&folder->disk, slot, mode | 0600, &fd);
    if (result != 0) {
        return result;
    }
    if (data != NULL) {
        result = msy_fs_write(fd, msy_bytes(data, root->size));
    } else if (!action->is_moved_out) {
        const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
        meshsync_error error = {0};
        stage_check(batch, action, msy_cstore_save(folder->contents, root, fd, &progress, &error),
                    &error);
    }
    result = result == 0 ? stage_finish(action, mode, fd) : result;
    if (close(fd) != 0 && result == 0) {
        result = errno;
    }
    if (action->is_moved_out) {
        (void)msy_folder_share(folder, &action->copy, slot);
    } else if (result != 0 || action->problem != NULL) {
        (void)msy_disk_remove(&folder->disk, slot, false); /* The disk may be full. */
    }
    return result;
}

void msy_batch_stage_one(struct msy_folder_batch *batch, struct msy_folder_action *action,
                         const char *data)
{
    struct msy_folder *folder = batch->folder;
    const char *slot = msy_batch_slot(batch, action);
    int result = 0;
    action->is_staged = true;
    if (!folder->has_leftovers) { /* The user may have deleted it. */
        (void)msy_disk_make_directory(&folder->disk, MSY_FOLDER_NEW);
        msy_disk_protect(&folder->disk);
        folder->has_leftovers = true;
    }
    if (action->copy.content.kind == MSY_CONTENT_DIRECTORY) {
        action->copy.stamp = (struct msy_disk_stamp){.mode = S_IFDIR};
    } else if (action->copy.content.kind == MSY_CONTENT_SYMLINK) {
        result = msy_disk_make_link(&folder->disk, slot, data);
        result = result == 0 ? msy_disk_stat(&folder->disk, slot, &action->copy.stamp) : result;
    } else {
        result = stage_file(batch, action, slot, data);
    }
    if (result != 0) {
        action->lacks_space = result == ENOSPC || result == EDQUOT;
        msy_batch_fail(batch, action, msy_folder_errno_text(folder, "write the file", result));
    }
}

static void stage_keep(struct msy_folder_batch *batch, struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    const struct msy_content_root *root = &action->previous.content.root;
    const struct msy_cstore_info info = msy_folder_content_info(folder, root);
    const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
    meshsync_error error = {0};
    /* Without this flag, the content came from a peer or was handed over to one. */
    if ((info.flags & MSY_CSTORE_KEEP) != 0) {
        stage_check(batch, action, msy_cstore_copy_in(folder->contents, root, &progress, &error),
                    &error);
    }
}

struct stage_leftovers {
    struct msy_folder *folder;
    const char *directory;
    uint32_t depth;
};

/* A failure only costs a second transfer. */
static int stage_register(void *user, int dir_fd, const char *name)
{
    const struct stage_leftovers *parent = user;
    struct msy_folder *folder = parent->folder;
    const char *path = msy_rows_join(&folder->rows, parent->directory, name);
    struct msy_cstore_source source = {.hash_only = true};
    struct msy_cstore_added added;
    struct msy_disk_stamp stamp;
    if (!msy_folder_ok(folder) || msy_disk_stat_at(dir_fd, name, &stamp) != 0) {
        return 0;
    }
    if (S_ISDIR(stamp.mode) && parent->depth < STAGE_DEPTH_MAX) {
        return msy_fs_each(dir_fd, name, stage_register,
                           &(struct stage_leftovers){folder, path, parent->depth + 1});
    }
    if (!S_ISREG(stamp.mode) || stamp.size < MSY_CSTORE_MOVED_BYTES_MIN ||
        (source.fd = msy_fs_open_user(dir_fd, name, O_RDONLY | O_NOFOLLOW)) < 0) {
        return 0;
    }
    source.progress = msy_folder_long_call(folder, stamp.size);
    if (msy_cstore_add_file(folder->contents, &source, &added, NULL) == MESHSYNC_OK) {
        const struct msy_cstore_info info = msy_folder_content_info(folder, &added.root);
        source.hash_only = false;
        source.in_place = msy_folder_absolute(folder, path);
        if (info.is_live && !info.is_complete && msy_folder_ok(folder) &&
            msy_cstore_add_file(folder->contents, &source, &added, NULL) == MESHSYNC_OK) {
            (void)msy_cstore_withdraw(folder->contents, &added.root);
            msy_files_gained(folder->space, &added.root);
        }
    }
    msy_fs_close(source.fd);
    return 0;
}

void msy_folder_stage_open(struct msy_folder *folder)
{
    struct stat here;
    int fd = -1;
    folder->is_beside_store =
        fstat(folder->disk.root, &here) == 0 && msy_cstore_is_on(folder->contents, here.st_dev);
    if (!folder->is_beside_store) {
        atomic_store(&folder->space->expects_folder, false);
    }
    if (folder->is_beside_store &&
        msy_disk_open(&folder->disk, MSY_FOLDER_NEW, O_RDONLY | O_DIRECTORY, &fd) == 0) {
        (void)msy_fs_each(fd, ".", stage_register,
                          &(struct stage_leftovers){folder, MSY_FOLDER_NEW, 0});
        msy_fs_close(fd);
    }
}

static void *stage_flush(void *user)
{
    struct stage_flusher *flusher = user;
    flusher->result = msy_disk_sync_all(flusher->disk);
    atomic_store(&flusher->is_done, true);
    return NULL;
}

static int stage_end_flush(struct stage_flusher *flusher)
{
    if (flusher->has_thread) {
        (void)pthread_join(flusher->thread, NULL);
    }
    flusher->has_thread = false;
    return flusher->result;
}

static void stage_count_file(struct stage_flusher *flusher)
{
    if (++flusher->files >= STAGE_FLUSH_FILES &&
        (!flusher->has_thread || atomic_load(&flusher->is_done)) && stage_end_flush(flusher) == 0) {
        flusher->files = 0;
        atomic_store(&flusher->is_done, false);
        flusher->has_thread = msy_thread_start(&flusher->thread, "msy-flush", false, stage_flush,
                                               flusher, NULL) == MESHSYNC_OK;
    }
}

void msy_batch_stage(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    struct stage_flusher flusher = {.disk = &folder->disk};
    bool has_staged = false;
    int result = 0;
    msy_whole_plan(batch);
    for (uint32_t i = 0; i < batch->count && result == 0 && msy_folder_yield(folder); i++) {
        struct msy_folder_action *action = &batch->actions[i];
        if (action->keeps_content && msy_folder_is_shared(&action->previous)) {
            stage_keep(batch, action);
        }
        if (action->type != MSY_DO_INSTALL || action->from[0] != 0 || action->problem != NULL) {
            continue;
        }
        if (!action->is_staged) {
            msy_batch_stage_one(batch, action, NULL);
            stage_count_file(&flusher);
        }
        has_staged = true;
        if (batch->count <= MSY_BATCH_FEW_FILES && action->problem == NULL &&
            action->copy.content.kind == MSY_CONTENT_FILE) {
            result = msy_disk_sync_file(&folder->disk, msy_batch_slot(batch, action));
        }
        if (batch->count <= MSY_BATCH_FEW_FILES && action->directory_slot != 0 && result == 0) {
            result = msy_disk_sync_parents(&folder->disk, msy_batch_slot(batch, action));
        }
    }
    const int flushed = stage_end_flush(&flusher);
    result = result == 0 ? flushed : result;
    msy_whole_check_space(batch);
    if (has_staged && result == 0 && msy_folder_ok(folder)) {
        result = batch->count <= MSY_BATCH_FEW_FILES
                     ? msy_disk_sync_parents(&folder->disk, MSY_FOLDER_NEW "/")
                     : msy_disk_sync_all(&folder->disk);
    }
    (void)msy_rows_check_errno(&folder->rows, result, "sync the new files");
}
