/* SPDX-License-Identifier: Apache-2.0 */
/* System calls and constants that older kernels, their headers or musl lack. A container's filter
 * may answer a call that it does not know with EPERM instead of ENOSYS. */
#ifndef MSY_FS_KERNEL_H
#define MSY_FS_KERNEL_H

#include <stdbool.h>
#include <stdint.h>

#define MSY_FS_CIFS_MAGIC 0xFF534D42u
#define MSY_FS_SMB2_MAGIC 0xFE534D42u
#define MSY_FS_CEPH_MAGIC 0x00C36400u
#define MSY_FS_XFS_MAGIC 0x58465342u

/* Since Linux 5.1, a new call has the same number on all architectures that meshsync supports. */
enum { MSY_SYS_PIDFD_OPEN = 434, MSY_SYS_CLOSE_RANGE = 436, MSY_SYS_OPENAT2 = 437 };
enum { MSY_FS_RENAME_NOREPLACE = 1, MSY_FS_RENAME_EXCHANGE = 2 };
enum { MSY_FS_STAT_BLOCK_BYTES = 512 }; /* The unit of st_blocks. */

/* Like faccessat() with AT_EACCESS. */
int msy_fs_access(int dir_fd, const char *path, int mode);
/* Like realpath(). `resolved` has PATH_MAX bytes. */
char *msy_fs_realpath(const char *path, char *resolved);
/* Like renameat2() with RENAME_NOREPLACE. */
int msy_fs_rename_exclusive(int dir_fd, const char *from, const char *to);
/* Like clone() with CLONE_CHILD_CLEARTID. Returns a negative number on failure. */
long msy_fs_clone(int (*run)(void *), void *stack_end, int flags, void *user, int *cleared);
/* True if a file system of this type is a directory of the host, which gVisor reports as 9p. */
bool msy_fs_is_gvisor_volume(uint32_t type);

#endif
