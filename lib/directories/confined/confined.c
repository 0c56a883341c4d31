/* SPDX-License-Identifier: Apache-2.0 */
/* Reaches each directory through the descriptor of its parent, with fallbacks for older kernels and
 * for file systems that lack the flags of renameat2(). */
#include "confined/confined.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"

enum {
    /* RESOLVE_NO_XDEV, _NO_SYMLINKS and _BENEATH, which the headers of older systems lack. */
    CONFINED_RESOLVE = 1 | 4 | 8,
    CONFINED_SYNCS_MAX = 256, /* For more directories, one sync of the file system is cheaper. */
    CONFINED_COPY_BYTES = 256 << 10,
    CONFINED_CREATE = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC
};

static int confined_result(long result)
{
    return result >= 0 ? 0 : errno;
}

/* ---- Syncing ---- */

static int confined_sync_deferred(struct msy_confined *at)
{
    const int failure = at->has_deferred ? confined_result(syncfs(at->deferred_fd)) : 0;
    msy_fs_close(at->has_deferred ? at->deferred_fd : -1);
    at->has_deferred = false;
    return failure;
}

static int confined_sync(struct msy_confined *at)
{
    struct stat found;
    if (at->sync == MSY_CONFINED_SYNC_DIRECTORIES && at->syncs++ < CONFINED_SYNCS_MAX) {
        return msy_fs_sync_dir(at->fd);
    }
    int failure = confined_result(fstat(at->fd, &found));
    if (failure != 0 || (at->has_deferred && found.st_dev == at->deferred_device)) {
        return failure;
    }
    failure = confined_sync_deferred(at);
    at->deferred_device = found.st_dev;
    at->deferred_fd = openat(at->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    at->has_deferred = at->deferred_fd >= 0;
    return failure != 0 ? failure : confined_result(at->deferred_fd);
}

/* Leaves the current directory for `fd`. */
static int confined_switch(struct msy_confined *at, int fd, bool owns_fd)
{
    const bool syncs = at->is_dirty && at->sync != MSY_CONFINED_SYNC_NOTHING;
    const int failure = syncs ? confined_sync(at) : 0;
    msy_fs_close(at->owns_fd ? at->fd : -1);
    at->fd = fd;
    at->owns_fd = owns_fd;
    at->is_dirty = at->is_inside = false;
    return failure;
}

int msy_confined_end(struct msy_confined *at)
{
    const int failure = confined_switch(at, -1, false);
    const int deferred = confined_sync_deferred(at);
    return failure != 0 ? failure : deferred;
}

/* ---- Resolving paths ---- */

static bool confined_escapes(const char *path)
{
    for (const char *dots = strstr(path, ".."); dots != NULL; dots = strstr(dots + 2, "..")) {
        if ((dots == path || dots[-1] == '/') && (dots[2] == '/' || dots[2] == '\0')) {
            return true;
        }
    }
    return path[0] == '/';
}

static int confined_flags(const struct msy_confined *at)
{
    return (at->sync == MSY_CONFINED_SYNC_NOTHING ? O_PATH : O_RDONLY) | O_DIRECTORY | O_CLOEXEC;
}

/* Makes the result of an open the current directory. */
static int confined_arrive(struct msy_confined *at, int fd)
{
    if (fd < 0) {
        return errno == ELOOP ? ENOTDIR : errno;
    }
    const int failure = confined_switch(at, fd, true);
    return at->avoids != NULL && at->avoids(fd, ".") ? ENOTDIR : failure;
}

static int confined_descend(struct msy_confined *at, const char *name, bool creates, int flags)
{
    struct stat above, below;
    at->name = name;
    int fd = openat(at->fd, name, confined_flags(at) | flags);
    if (fd < 0 && errno == ENOENT && creates &&
        (msy_confined_mkdir(at, 0777) == 0 || errno == EEXIST)) {
        fd = openat(at->fd, name, confined_flags(at) | flags);
    }
    if (fd >= 0 && !at->crosses_mounts) {
        const int failure = fstat(at->fd, &above) != 0 || fstat(fd, &below) != 0 ? errno
                            : above.st_dev != below.st_dev                       ? EXDEV
                                                                                 : 0;
        if (failure != 0) {
            msy_fs_close(fd);
            return failure;
        }
    }
    return confined_arrive(at, fd);
}

static int confined_walk(struct msy_confined *at, const char *path, size_t len, bool creates)
{
    int failure = 0;
    /* Only openat2() also notices a bind mount, but it does not tell where it has failed. */
    if (len > 0 && !at->crosses_mounts && at->avoids == NULL && !at->lacks_openat2) {
        const uint64_t how[3] = {(uint64_t)confined_flags(at), 0, CONFINED_RESOLVE};
        memcpy(at->directory, path, len);
        at->directory[len] = '\0';
        const long fd = syscall(MSY_SYS_OPENAT2, at->fd, at->directory, how, sizeof how);
        at->lacks_openat2 = fd < 0 && (errno == ENOSYS || errno == EPERM);
        if (!at->lacks_openat2 && (fd >= 0 || errno != ENOENT || !creates)) {
            return confined_arrive(at, (int)fd);
        }
    }
    for (size_t start = 0, end; failure == 0 && start < len; start = end + 1) {
        end = start + strcspn(path + start, "/");
        memcpy(at->directory, path, end);
        at->directory[end] = '\0';
        failure = confined_descend(at, at->directory + start, creates, O_NOFOLLOW);
    }
    return failure;
}

int msy_confined_enter(struct msy_confined *at, int base, const char *path, size_t len,
                       bool creates)
{
    if (len >= sizeof at->directory) {
        return ENAMETOOLONG;
    }
    if (confined_escapes(path) || (creates && at->may_create != NULL && !at->may_create(path))) {
        return EINVAL;
    }
    if (at->is_inside && at->base == base && strncmp(at->directory, path, len) == 0 &&
        at->directory[len] == '\0') {
        return 0;
    }
    int failure = confined_switch(at, base, false);
    at->base = base;
    at->directory[0] = '\0';
    if (failure == 0 && at->top != NULL) {
        failure = confined_descend(at, at->top, creates, at->follows_top ? 0 : O_NOFOLLOW);
    }
    failure = failure == 0 ? confined_walk(at, path, len, creates) : failure;
    at->is_inside = failure == 0;
    return failure;
}

int msy_confined_seek(struct msy_confined *at, int base, const char *path, bool creates)
{
    if (path[0] == '\0' && at->top != NULL) {
        at->name = at->top;
        at->directory[0] = '\0';
        return confined_switch(at, base, false);
    }
    const char *slash = strrchr(path, '/');
    const int failure =
        msy_confined_enter(at, base, path, slash != NULL ? (size_t)(slash - path) : 0, creates);
    at->name = slash != NULL ? slash + 1 : path;
    return failure;
}

/* ---- Changing entries ---- */

int msy_confined_mkdir(struct msy_confined *at, uint32_t mode)
{
    at->is_dirty = true; /* A process that was killed may have created it. */
    return confined_result(mkdirat(at->fd, at->name, mode));
}

int msy_confined_unlink(struct msy_confined *at, bool is_directory)
{
    const int result = unlinkat(at->fd, at->name, is_directory ? AT_REMOVEDIR : 0);
    at->is_dirty |= result == 0;
    return confined_result(result);
}

/* A network file system may report a failed write only when the file is closed. */
static int confined_close(int fd, int failure, bool syncs)
{
    failure = failure == 0 && syncs ? msy_fs_sync(fd) : failure;
    return fd >= 0 && close(fd) != 0 && failure == 0 ? errno : failure;
}

int msy_confined_stage(int dir_fd, const char *name, uint32_t mode, meshsync_bytes bytes,
                       bool syncs)
{
    if (S_ISLNK(mode)) {
        return confined_result(symlinkat((const char *)bytes.data, dir_fd, name));
    }
    const int fd = openat(dir_fd, name, CONFINED_CREATE, mode & 0777);
    return confined_close(fd, fd >= 0 ? msy_fs_write(fd, bytes) : errno, syncs);
}

int msy_confined_copy(struct msy_alloc *alloc, int from_fd, const char *from, int to_fd,
                      const char *to, bool syncs)
{
    struct stat file;
    if (fstatat(from_fd, from, &file, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno;
    }
    const size_t size =
        file.st_size < CONFINED_COPY_BYTES ? (size_t)file.st_size + 1 : CONFINED_COPY_BYTES;
    char *buffer = msy_new(alloc, size);
    int failure = ENOMEM;
    (void)unlinkat(to_fd, to, 0);
    if (buffer != NULL && S_ISLNK(file.st_mode)) {
        failure = confined_result(readlinkat(from_fd, from, buffer, size - 1));
        failure = failure == 0 ? confined_result(symlinkat(buffer, to_fd, to)) : failure;
    } else if (buffer != NULL) {
        const int in = msy_fs_open_user(from_fd, from, O_RDONLY | O_NOFOLLOW);
        const int out = in >= 0 ? openat(to_fd, to, CONFINED_CREATE, file.st_mode & 0777) : -1;
        failure = confined_result(out);
        for (size_t got = size; failure == 0 && got == size;) {
            failure = msy_fs_read(in, buffer, size, &got);
            failure = failure == 0 ? msy_fs_write(out, msy_bytes(buffer, got)) : failure;
        }
        msy_fs_close(in);
        failure = confined_close(out, failure, syncs);
    }
    msy_free(alloc, buffer, size);
    const struct timespec times[] = {file.st_atim, file.st_mtim};
    (void)utimensat(to_fd, to, times, AT_SYMLINK_NOFOLLOW); /* Or else it is hashed again. */
    return failure;
}

int msy_confined_put(struct msy_confined *at, int from_fd, const char *from,
                     enum msy_confined_put how)
{
    struct stat found;
    at->is_dirty = true;
    if (how != MSY_CONFINED_REPLACE) {
        const bool exchanges = how == MSY_CONFINED_EXCHANGE;
        const int failure =
            confined_result(syscall(SYS_renameat2, from_fd, from, at->fd, at->name,
                                    exchanges ? MSY_FS_RENAME_EXCHANGE : MSY_FS_RENAME_NOREPLACE));
        if (failure != EINVAL && failure != ENOSYS && failure != EPERM && failure != ENOTSUP) {
            return failure;
        }
        if (exchanges) {
            return ENOTSUP;
        }
        if (how == MSY_CONFINED_ADD_PRIVATE && linkat(from_fd, from, at->fd, at->name, 0) == 0) {
            return confined_result(unlinkat(from_fd, from, 0));
        }
        const int absence = confined_result(fstatat(at->fd, at->name, &found, AT_SYMLINK_NOFOLLOW));
        if (absence != ENOENT) {
            return absence == 0 ? EEXIST : absence;
        }
    }
    return confined_result(renameat(from_fd, from, at->fd, at->name));
}
