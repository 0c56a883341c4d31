/* SPDX-License-Identifier: Apache-2.0 */
/* Reaches each directory of a working copy through the descriptor of its parent. */
#include "workcopy/confined.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"

/* For more directories, one sync of the file system is cheaper. */
enum { CONFINED_SYNCS_MAX = 256 };
enum { CONFINED_OPEN = O_RDONLY | O_DIRECTORY | O_CLOEXEC };

/* Replaces the current directory with `fd`, which may be -1. */
static int confined_switch(struct msy_wc_confined *at, int fd)
{
    const int failure =
        at->is_dirty && at->syncs++ < CONFINED_SYNCS_MAX ? msy_fs_sync_dir(at->fd) : 0;
    if (at->fd != at->place->parent_fd) {
        msy_fs_close(at->fd);
    }
    at->fd = fd;
    at->is_dirty = at->is_inside = false;
    return failure;
}

int msy_wc_confined_mkdir(struct msy_wc_confined *at)
{
    at->is_dirty = true;
    return mkdirat(at->fd, at->name, 0777) == 0 || errno == EEXIST ? 0 : errno;
}

static int confined_enter(struct msy_wc_confined *at, bool creates, int flags)
{
    int fd = openat(at->fd, at->name, CONFINED_OPEN | flags);
    if (fd < 0 && errno == ENOENT && creates && msy_wc_confined_mkdir(at) == 0) {
        fd = openat(at->fd, at->name, CONFINED_OPEN | flags);
    }
    if (fd < 0) {
        return errno == ELOOP ? ENOTDIR : errno;
    }
    const int failure = confined_switch(at, fd);
    return at->avoids_nodes && msy_wc_is_node(fd, ".") ? ENOTDIR : failure;
}

int msy_wc_confined_seek(struct msy_wc_confined *at, const char *path, bool creates)
{
    const char *slash = strrchr(path, '/');
    const size_t len = slash != NULL ? (size_t)(slash - path) : 0;
    int failure = 0;
    if (len >= PATH_MAX) {
        return ENAMETOOLONG;
    }
    if (!at->is_inside || path[0] == '\0' || strncmp(at->directory, path, len) != 0 ||
        at->directory[len] != '\0') {
        failure = confined_switch(at, at->place->parent_fd);
        at->name = at->place->name;
        at->directory[0] = '\0';
        if (failure != 0 || path[0] == '\0') {
            return failure;
        }
        failure = confined_enter(at, creates, at->follows_root ? 0 : O_NOFOLLOW);
        for (size_t start = 0, end; failure == 0 && start < len; start = end + 1) {
            end = start + strcspn(path + start, "/");
            memcpy(at->directory, path, end);
            at->directory[end] = '\0';
            at->name = at->directory + start;
            failure = confined_enter(at, creates, O_NOFOLLOW);
        }
        at->is_inside = failure == 0;
    }
    at->name = slash != NULL ? slash + 1 : path;
    return failure;
}

int msy_wc_confined_unlink(struct msy_wc_confined *at, int flags)
{
    if (unlinkat(at->fd, at->name, flags) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    at->is_dirty = true;
    return 0;
}

/* The limit on descriptors bounds the depth. */
static int confined_remove_empty(void *user, int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, CONFINED_OPEN | O_NOFOLLOW);
    const int failure = fd >= 0 ? msy_fs_each(fd, ".", confined_remove_empty, user) : errno;
    msy_fs_close(fd);
    return failure != 0 || unlinkat(dir_fd, name, AT_REMOVEDIR) == 0 ? failure : errno;
}

static int confined_rename(const struct msy_wc_confined *at, int from_fd, const char *from,
                           bool replaces)
{
    struct stat found;
    if (!replaces) {
        if (syscall(SYS_renameat2, from_fd, from, at->fd, at->name, MSY_FS_RENAME_NOREPLACE) == 0) {
            return 0;
        }
        if (errno != EINVAL && errno != ENOSYS && errno != EPERM) {
            return errno;
        }
        if (fstatat(at->fd, at->name, &found, AT_SYMLINK_NOFOLLOW) == 0) {
            return EEXIST;
        }
    }
    return renameat(from_fd, from, at->fd, at->name) == 0 ? 0 : errno;
}

static int confined_copy(struct msy_wc_confined *at, int from_fd, const char *from)
{
    struct stat file;
    const ssize_t len = readlinkat(from_fd, from, at->buffer, sizeof at->buffer - 1);
    if (len > 0) {
        at->buffer[len] = '\0';
        return symlinkat(at->buffer, at->fd, MSY_WC_COPY_NAME) == 0 ? 0 : errno;
    }
    const int in = openat(from_fd, from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    const int out = in >= 0 && fstat(in, &file) == 0
                        ? openat(at->fd, MSY_WC_COPY_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                                 file.st_mode & 0777)
                        : -1;
    int failure = out >= 0 ? 0 : errno;
    for (size_t got = 1; failure == 0 && got > 0;) {
        failure = msy_fs_read(in, at->buffer, sizeof at->buffer, &got);
        failure = failure == 0 ? msy_fs_write(out, msy_bytes(at->buffer, got)) : failure;
    }
    failure = failure == 0 ? msy_fs_sync(out) : failure;
    msy_fs_close(in);
    msy_fs_close(out);
    return failure;
}

int msy_wc_confined_bring(struct msy_wc_confined *at, int from_fd, const char *from)
{
    (void)unlinkat(at->fd, MSY_WC_COPY_NAME, 0);
    const int failure = confined_copy(at, from_fd, from);
    if (failure == 0) {
        (void)unlinkat(from_fd, from, 0);
    }
    return failure;
}

int msy_wc_confined_put(struct msy_wc_confined *at, int from_fd, const char *from, bool replaces)
{
    const int failure = confined_rename(at, from_fd, from, replaces);
    at->is_dirty = true;
    return failure == EEXIST && confined_remove_empty(NULL, at->fd, at->name) == 0
               ? confined_rename(at, from_fd, from, replaces)
               : failure;
}

int msy_wc_confined_end(struct msy_wc_confined *at)
{
    int failure = confined_switch(at, -1);
    if (failure == 0 && at->syncs > CONFINED_SYNCS_MAX) {
        int fd = openat(at->place->parent_fd, at->place->name, CONFINED_OPEN);
        fd = fd >= 0 ? fd : openat(at->place->parent_fd, ".", CONFINED_OPEN);
        failure = fd >= 0 && syncfs(fd) == 0 ? 0 : errno;
        msy_fs_close(fd);
    }
    return failure;
}
