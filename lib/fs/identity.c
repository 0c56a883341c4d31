/* SPDX-License-Identifier: Apache-2.0 */
/* Compares names with open files. */
#include "fs/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

int msy_fs_identify(int fd, const char *name, struct msy_fs_identity *identity)
{
    struct statx file;
    /* After a query of the times, as by stat(), the next write would have to update the inode. */
    if (statx(fd, name, AT_EMPTY_PATH, STATX_INO | STATX_SIZE, &file) != 0) {
        return errno;
    }
    *identity = (struct msy_fs_identity){(uint64_t)file.stx_dev_major << 32 | file.stx_dev_minor,
                                         file.stx_ino, file.stx_size};
    return 0;
}

bool msy_fs_differs(int dir_fd, const char *name, const struct msy_fs_identity *identity)
{
    struct msy_fs_identity named = {0};
    const int failure = msy_fs_identify(dir_fd, name, &named);
    return failure == 0 ? named.device != identity->device || named.inode != identity->inode
                        : failure == ENOENT || failure == ENOTDIR;
}

bool msy_fs_is_replaced(int dir_fd, const char *name, int fd)
{
    struct msy_fs_identity own = {0};
    return msy_fs_identify(fd, "", &own) == 0 && msy_fs_differs(dir_fd, name, &own);
}
