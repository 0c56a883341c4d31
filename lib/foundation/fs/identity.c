/* SPDX-License-Identifier: Apache-2.0 */
/* Compares names with open files. */
#include "fs/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

/* The kernel's struct statx and its masks, which musl lacks before 1.2.5. */
enum { IDENTITY_INODE = 0x100, IDENTITY_SIZE = 0x200, IDENTITY_BIRTH = 0x800 };
enum { IDENTITY_MOUNT_ROOT = 0x2000 };
struct identity_statx {
    uint32_t mask, block_size;
    uint64_t attributes, before_inode[2];
    uint64_t inode, size, before_birth[4];
    int64_t birth_s;
    uint32_t birth_ns, before_device[11];
    uint32_t device_major, device_minor, rest[28];
};
_Static_assert(sizeof(struct identity_statx) == 256, "the kernel writes this many bytes");

int msy_fs_identify(int fd, const char *name, struct msy_fs_identity *identity)
{
    struct identity_statx file = {0};
    struct stat plain;
    /* After a query of the times, as by stat(), the next write would have to update the inode. */
    if (syscall(SYS_statx, fd, name, AT_EMPTY_PATH, IDENTITY_INODE | IDENTITY_SIZE, &file) == 0) {
        *identity = (struct msy_fs_identity){makedev(file.device_major, file.device_minor),
                                             file.inode, file.size};
        return 0;
    }
    if ((errno != ENOSYS && errno != EPERM) || fstatat(fd, name, &plain, AT_EMPTY_PATH) != 0) {
        return errno;
    }
    *identity = (struct msy_fs_identity){plain.st_dev, plain.st_ino, (uint64_t)plain.st_size};
    return 0;
}

void msy_fs_get_birth(const char *path, int64_t *unix_ns)
{
    struct identity_statx file = {0};
    if (syscall(SYS_statx, AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, IDENTITY_BIRTH, &file) == 0 &&
        (file.mask & IDENTITY_BIRTH) != 0 && file.birth_s > 0) {
        *unix_ns = (int64_t)((uint64_t)file.birth_s * 1000000000 + file.birth_ns);
    }
}

bool msy_fs_is_mount_root(const char *path)
{
    struct identity_statx file = {0};
    return syscall(SYS_statx, AT_FDCWD, path, 0, 0, &file) == 0 &&
           (file.attributes & IDENTITY_MOUNT_ROOT) != 0;
}

bool msy_fs_is_remote(int fd)
{
    static const uint32_t types[] = {
        0x65735546, /* FUSE and virtiofs */
        0x00006969, /* NFS */
        0xFF534D42, /* CIFS */
        0xFE534D42, /* SMB2 */
        0x01021997, /* 9P */
        0x00C36400, /* Ceph */
        0x0BD00BD0, /* Lustre */
        0x47504653, /* GPFS */
        0x19830326, /* BeeGFS */
        0xAAD7AAEA, /* PanFS */
        0x01161970, /* GFS2 */
        0x7461636F, /* OCFS2 */
        0x5346414F, /* OpenAFS */
        0x6B414653, /* kAFS */
        0x786F4256, /* VirtualBox */
    };
    struct statfs found = {0};
    bool is_remote = false;
    (void)fstatfs(fd, &found);
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        is_remote |= (uint32_t)found.f_type == types[i];
    }
    return is_remote;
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
