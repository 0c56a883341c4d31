/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs files and directories. A failed sync is never repeated, because the kernel may have dropped
 * the unwritten pages and would then report success. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "fs/fs.h"

static int sync_file(int fd, void *user)
{
    (void)user;
    return fsync(fd);
}

int msy_fs_sync(int fd)
{
    return msy_fs_with(fd, sync_file, NULL) == 0 ? 0 : errno;
}

int msy_fs_sync_data(int fd)
{
    return fdatasync(fd) == 0 ? 0 : errno;
}

int msy_fs_sync_stream(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL || errno == EROFS ? 0 : errno;
}

/* Some network file systems cannot sync a directory, and have no need to. */
static int sync_entries(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL ? 0 : errno;
}

int msy_fs_sync_dir(int dir_fd)
{
    const int failure = sync_entries(dir_fd);
    return failure == EBADF ? msy_fs_sync_dir_at(dir_fd, ".") : failure; /* Opened with O_PATH. */
}

int msy_fs_sync_dir_at(int dir_fd, const char *path)
{
    const int fd = openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    const int failure = sync_entries(fd);
    (void)close(fd);
    errno = failure;
    return failure;
}

int msy_fs_sync_parent(const char *path)
{
    const char *slash = strrchr(path, '/');
    const size_t len = slash != NULL ? (size_t)(slash - path) + 1 : 0;
    struct msy_alloc alloc;
    int failure = ENOMEM;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char *parent = msy_new(&alloc, len + sizeof "."); /* A path can be too long for the stack. */
    if (parent != NULL) {
        memcpy(parent, path, len);
        memcpy(parent + len, ".", sizeof ".");
        failure = msy_fs_sync_dir_at(AT_FDCWD, parent);
        msy_free(&alloc, parent, len + sizeof ".");
    }
    errno = failure;
    return failure;
}
