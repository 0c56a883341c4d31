/* SPDX-License-Identifier: Apache-2.0 */
/* Transfers a file or directory that root created to the owner of the node's folder. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"

void msy_fs_match_owner(int folder_fd, const char *name)
{
    struct stat folder;
    struct stat file;
    if (geteuid() != 0 || fstat(folder_fd, &folder) != 0 || folder.st_uid == 0) {
        return;
    }
    int fd = openat(folder_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    /* The other user may have linked one of root's files into this folder, or moved a writable
     * directory here. Those must stay root's. */
    if (fstat(fd, &file) == 0 && file.st_uid == 0 &&
        (S_ISDIR(file.st_mode) ? (file.st_mode & 077) == 0
                               : S_ISREG(file.st_mode) && file.st_nlink == 1)) {
        /* If this fails, the folder's owner gets an error when opening the file. */
        (void)fchownat(fd, "", folder.st_uid, folder.st_gid, AT_EMPTY_PATH);
    }
    (void)close(fd);
}
