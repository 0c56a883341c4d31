/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the working and temporary directories, and carries old files between them. */
#include "folder/work.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"

#define WORK_PART "new/part"
enum { WORK_OPEN = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

void msy_work_close(struct msy_disk *disk)
{
    if (disk->has_marker_file) {
        msy_disk_close_parents(disk);
        msy_fs_close(disk->work);
        msy_fs_close(disk->temporary);
    }
    disk->has_marker_file = false;
}

void msy_work_open(struct msy_disk *disk)
{
    struct msy_disk_stamp marker;
    msy_work_close(disk);
    disk->has_marker_file = msy_disk_stat_at(disk->root, MSY_FOLDER_META, &marker) == 0
                                ? S_ISREG(marker.mode)
                                : disk->wants_marker_file;
    if (disk->has_marker_file) {
        disk->work = open(disk->work_path, WORK_OPEN);
        disk->temporary = openat(disk->root, MSY_FOLDER_TEMPORARY, WORK_OPEN);
        disk->is_split |= disk->temporary >= 0 || disk->is_sealed;
    }
}

static int work_make(int parent, const char *name, int *fd)
{
    struct msy_fs_replacement ignore = {
        .name = ".gitignore", .temporary = ".gitignore.new", .skips_syncs = true};
    if ((mkdirat(parent, name, 0700) != 0 && errno != EEXIST) ||
        (*fd = openat(parent, name, WORK_OPEN)) < 0) {
        return errno;
    }
    ignore.dir_fd = *fd;
    (void)msy_fs_replace(&ignore, msy_key_name("*\n"));
    (void)mkdirat(*fd, "new", 0700); /* Their users report a failure. */
    (void)mkdirat(*fd, "old", 0700);
    return msy_fs_sync_dir_at(*fd, "..");
}

int msy_work_prepare(struct msy_disk *disk)
{
    int fd = -1;
    const int result = msy_work_base(disk, MSY_FOLDER_META, true, &fd);
    disk->is_split = disk->temporary >= 0 || disk->is_sealed;
    if (result == 0 && !disk->is_split) {
        /* Bind mounts and project quotas also prevent renames, so only an attempt can tell. */
        msy_fs_close(openat(fd, "probe", O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
        disk->is_split =
            renameat(fd, "probe", disk->root, MSY_FOLDER_TEMPORARY) != 0 && errno == EXDEV;
        (void)unlinkat(disk->root, MSY_FOLDER_TEMPORARY, 0);
    }
    msy_disk_close_parents(disk);
    return result;
}

bool msy_work_has(const struct msy_disk *disk, const char *path)
{
    const size_t len = strlen(MSY_FOLDER_META);
    return disk->has_marker_file && strncmp(path, MSY_FOLDER_META, len) == 0 &&
           (path[len] == '/' || path[len] == 0);
}

static bool work_is_old(const char *path)
{
    return strncmp(path, MSY_FOLDER_OLD "/", sizeof MSY_FOLDER_OLD) == 0;
}

bool msy_work_is_temporary(const struct msy_disk *disk, const char *path)
{
    struct msy_disk_stamp stamp;
    if (!disk->is_split || strcmp(path, MSY_FOLDER_META) == 0) {
        return false;
    }
    const char *below = path + sizeof MSY_FOLDER_META;
    if (work_is_old(path)) {
        return msy_disk_stat_at(disk->temporary, below, &stamp) == 0 ||
               msy_disk_stat_at(disk->work, below, &stamp) != 0;
    }
    return strncmp(below, "new", 3) == 0 || strspn(below, "0123456789abcdef") == 16;
}

int msy_work_base(struct msy_disk *disk, const char *path, bool creates, int *fd)
{
    const bool is_temporary = msy_work_is_temporary(disk, path);
    int *base = is_temporary ? &disk->temporary : &disk->work;
    const int result = *base >= 0     ? 0
                       : !creates     ? ENOENT
                       : is_temporary ? work_make(disk->root, MSY_FOLDER_TEMPORARY, base)
                                      : work_make(AT_FDCWD, disk->work_path, base);
    *fd = *base;
    return result;
}

int msy_work_copy(struct msy_alloc *alloc, int from, int to, const char *path, bool syncs)
{
    const char *name = path + sizeof MSY_FOLDER_META;
    if (renameat(from, name, to, name) == 0) {
        return 0;
    }
    int result = msy_confined_copy(alloc, from, name, to, WORK_PART, syncs);
    result = result == 0 && renameat(to, WORK_PART, to, name) != 0 ? errno : result;
    (void)unlinkat(to, WORK_PART, 0);
    return result == 0 && syncs ? msy_fs_sync_dir_at(to, "old") : result;
}

int msy_work_recall(struct msy_disk *disk, const char *path)
{
    int fd = -1;
    if (!disk->has_marker_file || !disk->is_split || !work_is_old(path) ||
        msy_work_is_temporary(disk, path)) {
        return 0;
    }
    int result = msy_work_base(disk, MSY_FOLDER_NEW, true, &fd);
    result = result == 0 ? msy_work_copy(disk->alloc, disk->work, fd, path, true) : result;
    return result == 0 ? msy_fs_remove_tree(disk->work, path + sizeof MSY_FOLDER_META) : result;
}

int msy_work_sync(const struct msy_disk *disk)
{
    return syncfs(disk->work) == 0 ? 0 : errno;
}
