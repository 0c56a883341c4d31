/* SPDX-License-Identifier: Apache-2.0 */
#include "store/disk.h"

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

#define WHOLE_LOCK_NAME "lock.mdb"
#define WHOLE_NEW_NAME "lock.new"

enum { WHOLE_BLOCK_BYTES = 4096, WHOLE_SECTOR_BYTES = 512 };

const uint8_t msy_disk_zeros[MSY_DISK_ZEROS_BYTES];
/* LMDB's default number of readers, the bytes of each, and room for the table's head. */
enum { WHOLE_READERS = 126, WHOLE_READER_BYTES = 64, WHOLE_HEAD_BYTES = 512 };

bool msy_disk_copies(int fd)
{
    struct statfs system;
    return fstatfs(fd, &system) == 0 && (unsigned long)system.f_type == BTRFS_SUPER_MAGIC;
}

void msy_disk_in_place(int fd)
{
    int flags = 0;
    if (msy_disk_copies(fd) && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
        (flags & FS_NOCOW_FL) == 0) {
        flags |= FS_NOCOW_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags); /* If this fails, the file needs more room. */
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

/* True if the file system cannot reserve room. */
static bool disk_is_refusal(int result)
{
    return result == EOPNOTSUPP || result == ENOSYS || result == EINVAL;
}

/* Reserves room by writing zeros, which works everywhere. */
static int disk_write(int fd, uint64_t bytes)
{
    for (uint64_t at = 0; at < bytes; at += sizeof msy_disk_zeros) {
        ssize_t wrote = pwrite(fd, msy_disk_zeros, sizeof msy_disk_zeros, (off_t)at);
        if (wrote != (ssize_t)sizeof msy_disk_zeros) {
            return wrote < 0 ? errno : ENOSPC;
        }
    }
    return fsync(fd) == 0 ? 0 : errno;
}

/* Creates the table under a temporary name, and renames it when it is complete, because a process
 * that opens it maps it immediately. */
static int disk_make_lock(int folder_fd, uint64_t bytes, bool replaces)
{
    (void)unlinkat(folder_fd, WHOLE_NEW_NAME, 0); /* A crash may have left this file. */
    int fd = openat(folder_fd, WHOLE_NEW_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    msy_disk_in_place(fd);
    int result = msy_disk_reserve(fd, 0, bytes);
    result = disk_is_refusal(result) ? disk_write(fd, bytes) : result;
    (void)close(fd); /* The file has no data yet. */
    if (result == 0 && replaces) {
        result = renameat(folder_fd, WHOLE_NEW_NAME, folder_fd, WHOLE_LOCK_NAME) == 0 ? 0 : errno;
    } else if (result == 0 &&
               linkat(folder_fd, WHOLE_NEW_NAME, folder_fd, WHOLE_LOCK_NAME, 0) != 0) {
        result = errno == EEXIST ? 0 : errno;
    }
    (void)unlinkat(folder_fd, WHOLE_NEW_NAME, 0); /* Renamed, or useless. */
    return result;
}

/* Repairs an existing table, which may be in use: adds missing room, or replaces the table if no
 * process has it open. */
static int disk_mend_lock(int folder_fd, int fd, uint64_t bytes)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = 1}; /* As LMDB does. */
    struct stat file;
    int flags = 0;
    if (fstat(fd, &file) != 0) {
        return errno;
    }
    bool anew = msy_disk_copies(fd) && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
                (flags & FS_NOCOW_FL) == 0;
    uint64_t need = (uint64_t)file.st_size > bytes ? (uint64_t)file.st_size : bytes;
    uint64_t have = (uint64_t)file.st_blocks * WHOLE_SECTOR_BYTES;
    /* Do not ask for existing room, because a full disk may refuse even that. */
    int result = have >= need ? 0 : msy_disk_reserve(fd, 0, need);
    if (disk_is_refusal(result)) {
        anew = true;
        result = 0;
    }
    if (anew && fcntl(fd, F_OFD_SETLK, &lock) == 0) {
        result = disk_make_lock(folder_fd, bytes, true);
    }
    return result;
}

int msy_disk_reserve_lock(int folder_fd, uint32_t readers_max)
{
    uint64_t readers = readers_max == 0 ? WHOLE_READERS : readers_max;
    uint64_t bytes = readers * WHOLE_READER_BYTES + WHOLE_HEAD_BYTES;
    int result = 0;
    bytes = (bytes + WHOLE_BLOCK_BYTES - 1) / WHOLE_BLOCK_BYTES * WHOLE_BLOCK_BYTES;
    int fd = openat(folder_fd, WHOLE_LOCK_NAME, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0) {
        result = disk_mend_lock(folder_fd, fd, bytes);
        (void)close(fd); /* Nothing was written through it. */
    } else if (errno == ENOENT) {
        result = disk_make_lock(folder_fd, bytes, false);
    }
    /* LMDB finds and reports all other errors. */
    return msy_disk_is_full(result) ? result : 0;
}
