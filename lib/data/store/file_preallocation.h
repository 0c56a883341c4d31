/* SPDX-License-Identifier: Apache-2.0 */
/* Preallocates disk space for files. Without preallocation, writing to a mapped page on a full disk
 * would kill the process. */
#ifndef MSY_STORE_FILE_PREALLOCATION_H
#define MSY_STORE_FILE_PREALLOCATION_H

#include <stdbool.h>
#include <stdint.h>

/* One block of zeros, for filling files. */
enum { MSY_DISK_ZEROS_BYTES = 4096 };
extern const uint8_t msy_disk_zeros[MSY_DISK_ZEROS_BYTES];

/* True if the file is on btrfs. By default that file system is copy-on-write, so even overwriting
 * data needs free space. */
bool msy_disk_is_cow(int fd);
/* Turns off copy-on-write for an empty file on btrfs. If this fails, the file only uses more disk
 * space. */
void msy_disk_disable_cow(int fd);

/* Preallocates a byte range without changing the file's length or content. Returns 0 or an errno
 * value, which is EOPNOTSUPP if the file system does not support preallocation. */
int msy_disk_reserve(int fd, uint64_t from, uint64_t len);

/* True if an errno value means that the disk, a quota or the file size limit is exhausted. */
bool msy_disk_is_full(int errno_value);

/* Creates and preallocates LMDB's reader table, which LMDB writes through a memory map. No store in
 * this process may have the table open. Returns 0, or an errno value if the disk is full. */
int msy_disk_reserve_lock(int folder_fd, uint32_t readers_max);

#endif
