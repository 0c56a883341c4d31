/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the system calls for which the C library has no function or no complete fallback. */
#include "fs/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

int msy_fs_access(int dir_fd, const char *path, int mode)
{
    /* glibc tries faccessat2 even without flags, and falls back only after ENOSYS. */
    const int result = faccessat(dir_fd, path, mode, AT_EACCESS);
    return result != 0 && errno == EPERM ? (int)syscall(SYS_faccessat, dir_fd, path, mode) : result;
}

int msy_fs_rename_exclusive(int dir_fd, const char *from, const char *to)
{
#ifdef __GLIBC__
    return renameat2(dir_fd, from, dir_fd, to, MSY_FS_RENAME_NOREPLACE);
#else
    return (int)syscall(SYS_renameat2, dir_fd, from, dir_fd, to, MSY_FS_RENAME_NOREPLACE);
#endif
}
