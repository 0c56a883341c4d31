/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a read lease for an instant, which the kernel refuses while the file has a writer. */
#include "system/file_writers.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"

/* NFS, CIFS and SMB2 also refuse a lease if the server has not delegated the file. */
static bool writers_is_remote(int fd)
{
    struct statfs found;
    return fstatfs(fd, &found) != 0 || found.f_type == 0x6969 ||
           (uint32_t)found.f_type == MSY_FS_CIFS_MAGIC ||
           (uint32_t)found.f_type == MSY_FS_SMB2_MAGIC;
}

static int writers_probe(int fd, void *user)
{
    const bool guess = *(const bool *)user;
    /* A writer that comes during the lease causes a signal, which must not reach the program. */
    const struct f_owner_ex owner = {F_OWNER_TID, (pid_t)syscall(SYS_gettid)};
    if (fcntl(fd, F_SETSIG, SIGURG) != 0 || fcntl(fd, F_SETOWN_EX, &owner) != 0) {
        return guess;
    }
    if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
        return guess || (errno == EAGAIN && !writers_is_remote(fd));
    }
    (void)fcntl(fd, F_SETLEASE, F_UNLCK); /* Closing would do it too. */
    return false;
}

bool msy_file_has_writers(int fd, bool guess)
{
    return msy_fs_with(fd, writers_probe, &guess) != 0;
}
