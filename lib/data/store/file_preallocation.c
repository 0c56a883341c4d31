/* SPDX-License-Identifier: Apache-2.0 */
/* Preallocates disk space for the store's files, including LMDB's reader table (lock.mdb). */
#include "store/file_preallocation.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <linux/fs.h>
#include <linux/magic.h>

#include "fs/fs.h"
#include "fs/range_lock.h"

#define DISK_LOCK_NAME "lock.mdb"
#define DISK_NEW_NAME "lock.new"

enum { DISK_BLOCK_BYTES = 4096, DISK_SECTOR_BYTES = 512 };

const uint8_t msy_disk_zeros[MSY_DISK_ZEROS_BYTES];
/* LMDB's default number of reader slots, the size of a slot, and an allowance for the header. */
enum { DISK_READERS = 126, DISK_READER_BYTES = 64, DISK_HEAD_BYTES = 512 };

bool msy_disk_is_cow(int fd)
{
    struct statfs system;
    return fstatfs(fd, &system) == 0 && (unsigned long)system.f_type == BTRFS_SUPER_MAGIC;
}

void msy_disk_disable_cow(int fd)
{
    int flags = 0;
    if (msy_disk_is_cow(fd) && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
        (flags & FS_NOCOW_FL) == 0) {
        flags |= FS_NOCOW_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags); /* If this fails, the file only uses more disk
                                                     space. */
    }
}

bool msy_disk_is_full(int errno_value)
{
    return errno_value == ENOSPC || errno_value == EDQUOT || errno_value == EFBIG;
}

int msy_disk_reserve(int fd, uint64_t from, uint64_t len)
{
    int result = 0;
    do {
        result = fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)len) == 0 ? 0 : errno;
    } while (result == EINTR);
    return result;
}

/* True if the error means that the file system does not support preallocation. */
static bool disk_is_unsupported(int result)
{
    return result == EOPNOTSUPP || result == ENOSYS || result == EINVAL;
}

/* Allocates space by writing zeros, which works on every file system. */
static int disk_write(int fd, uint64_t bytes)
{
    for (uint64_t at = 0; at < bytes; at += sizeof msy_disk_zeros) {
        if (msy_fs_write_at(fd, msy_bytes(msy_disk_zeros, sizeof msy_disk_zeros), at) != 0) {
            return errno;
        }
    }
    return msy_fs_sync(fd);
}

/* Creates LMDB's reader table under a temporary name, and renames the file once it is complete.
 * Otherwise another process could map the file before its disk space is allocated. */
static int disk_make_lock(int folder_fd, uint64_t bytes, bool replaces)
{
    struct msy_fs_replacement file = {.dir_fd = folder_fd,
                                      .name = DISK_LOCK_NAME,
                                      .temporary = DISK_NEW_NAME,
                                      .is_exclusive = !replaces,
                                      .skips_syncs = true};
    if (msy_fs_replace_begin(&file) != 0) {
        return errno;
    }
    msy_disk_disable_cow(file.fd);
    int result = msy_disk_reserve(file.fd, 0, bytes);
    result = disk_is_unsupported(result) ? disk_write(file.fd, bytes) : result;
    result = msy_fs_replace_end(&file, result);
    return result == EEXIST ? 0 : result; /* Another process has created the table. */
}

/* Allocates any missing disk space for LMDB's existing reader table, which may be in use. A file
 * that is copy-on-write or cannot be preallocated is replaced, unless a process has it open. */
static int disk_repair_lock(int folder_fd, int fd, uint64_t bytes)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = 1}; /* LMDB locks this
                                                                                  byte too. */
    struct stat file;
    int flags = 0;
    if (fstat(fd, &file) != 0) {
        return errno;
    }
    bool recreate = msy_disk_is_cow(fd) && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
                    (flags & FS_NOCOW_FL) == 0;
    uint64_t need = (uint64_t)file.st_size > bytes ? (uint64_t)file.st_size : bytes;
    uint64_t have = (uint64_t)file.st_blocks * DISK_SECTOR_BYTES;
    /* If the space is already allocated, do not request it again, because a full disk may refuse
     * even that request. */
    int result = have >= need ? 0 : msy_disk_reserve(fd, 0, need);
    if (disk_is_unsupported(result)) {
        recreate = true;
        result = 0;
    }
    if (recreate && msy_fs_set_lock(fd, &lock) == 0) {
        result = disk_make_lock(folder_fd, bytes, true);
    }
    return result;
}

int msy_disk_reserve_lock(int folder_fd, uint32_t readers_max)
{
    uint64_t readers = readers_max == 0 ? DISK_READERS : readers_max;
    uint64_t bytes = readers * DISK_READER_BYTES + DISK_HEAD_BYTES;
    int result = 0;
    bytes = (bytes + DISK_BLOCK_BYTES - 1) / DISK_BLOCK_BYTES * DISK_BLOCK_BYTES;
    int fd = openat(folder_fd, DISK_LOCK_NAME, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0) {
        result = disk_repair_lock(folder_fd, fd, bytes);
        msy_fs_close_locked(fd);
    } else if (errno == ENOENT) {
        result = disk_make_lock(folder_fd, bytes, false);
    }
    /* Report only a full disk. LMDB will run into any other error itself and report it. */
    return msy_disk_is_full(result) ? result : 0;
}
