/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reserves room on disk for files in advance. Writing to a mapped page for which a full disk has no
 * room would end the whole process.
 */
#ifndef MSY_STORE_DISK_H
#define MSY_STORE_DISK_H

#include <stdbool.h>
#include <stdint.h>

/* One block of zeros, for filling files. */
enum { MSY_DISK_ZEROS_BYTES = 4096 };
extern const uint8_t msy_disk_zeros[MSY_DISK_ZEROS_BYTES];

/* True if the file is on btrfs, which needs new room for every write unless this is turned off. */
bool msy_disk_copies(int fd);
/* Makes btrfs write an empty file in place from now on. If this fails, the file only needs more
 * room. */
void msy_disk_in_place(int fd);

/* Reserves room for these bytes. Does not change the file's length or content. Returns 0 or an
 * errno; EOPNOTSUPP if the file system cannot do this. */
int msy_disk_reserve(int fd, uint64_t from, uint64_t len);

/* True for an errno that means a full disk, quota or file size limit. */
bool msy_disk_is_full(int errno_value);

/* Creates LMDB's table of readers, which LMDB maps and writes, with room for all of it. No store of
 * this process may have it open. Returns 0, or an errno when the disk is full. */
int msy_disk_reserve_lock(int folder_fd, uint32_t readers_max);

#endif
