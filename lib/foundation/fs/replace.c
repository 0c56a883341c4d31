/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces a file atomically: writes a temporary file, syncs it, renames it and syncs the
 * directory. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"

int msy_fs_replace_begin(struct msy_fs_replacement *replacement)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC;
    replacement->is_published = false;
    /* A file that a crash left may belong to another user, so it is not reopened. If it cannot be
     * deleted, openat() fails. */
    (void)unlinkat(replacement->dir_fd, replacement->temporary, 0);
    replacement->fd = openat(replacement->dir_fd, replacement->temporary, flags, 0600);
    if (replacement->fd < 0) {
        return errno;
    }
    msy_fs_match_owner(replacement->dir_fd, replacement->temporary);
    return 0;
}

/* Renames unless `to` exists. Some file systems lack hard links, and others RENAME_NOREPLACE. */
static bool replace_rename_exclusive(int dir_fd, const char *from, const char *to)
{
    if (linkat(dir_fd, from, dir_fd, to, 0) == 0) {
        (void)unlinkat(dir_fd, from, 0); /* A failure only leaves a second link. */
        return true;
    }
    return (errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS) &&
           msy_fs_rename_exclusive(dir_fd, from, to) == 0;
}

int msy_fs_replace_end(struct msy_fs_replacement *replacement, int failure)
{
    const int dir_fd = replacement->dir_fd;
    const char *temporary = replacement->temporary;
    if (failure == 0 && !replacement->skips_syncs) {
        failure = msy_fs_sync(replacement->fd);
    }
    (void)close(replacement->fd); /* The sync has reported any write error. */
    replacement->fd = -1;
    if (failure == 0) {
        replacement->is_published =
            replacement->is_exclusive
                ? replace_rename_exclusive(dir_fd, temporary, replacement->name)
                : renameat(dir_fd, temporary, dir_fd, replacement->name) == 0;
        failure = replacement->is_published ? 0 : errno;
    }
    if (failure != 0) {
        (void)unlinkat(dir_fd, temporary, 0);
        errno = failure;
        return failure;
    }
    return replacement->skips_syncs ? 0 : msy_fs_sync_dir(dir_fd);
}

int msy_fs_replace(struct msy_fs_replacement *replacement, meshsync_bytes bytes)
{
    const int failure = msy_fs_replace_begin(replacement);
    return failure != 0 ? failure
                        : msy_fs_replace_end(replacement, msy_fs_write(replacement->fd, bytes));
}
