/* SPDX-License-Identifier: Apache-2.0 */
/* Calls syncfs(), and knows where that is as good as syncing each file. */
#include "fs/sync_all.h"

#include <errno.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/utsname.h>
#include <unistd.h>

enum { SYNC_ALL_FUSE_MAGIC = 0x65735546, SYNC_ALL_9P_MAGIC = 0x01021997 };

int msy_fs_sync_all(int fd)
{
    struct utsname kernel;
    struct statfs system;
    if (syncfs(fd) != 0 || uname(&kernel) != 0 || fstatfs(fd, &system) != 0) {
        return errno;
    }
    /* Earlier kernels report no failed writes, and these file systems do not tell their server. */
    return strverscmp(kernel.release, "5.8") < 0 || system.f_type == SYNC_ALL_FUSE_MAGIC ||
                   system.f_type == SYNC_ALL_9P_MAGIC
               ? ENOSYS
               : 0;
}
