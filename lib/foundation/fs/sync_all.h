/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs many files for the price of one flush of the disk. */
#ifndef MSY_FS_SYNC_ALL_H
#define MSY_FS_SYNC_ALL_H

/* Syncs the file system of `fd`, which was opened before the writes. Returns 0 or an errno value,
 * which is ENOSYS if success proves nothing here. After any failure, sync the files one by one. */
int msy_fs_sync_all(int fd);

#endif
