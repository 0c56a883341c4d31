/* SPDX-License-Identifier: Apache-2.0 */
/* Locks on byte ranges that belong to one descriptor: they exclude other descriptors of the same
 * process too, and outlast the closing of those. The functions return what fcntl() returns. */
#ifndef MSY_FS_RANGE_LOCK_H
#define MSY_FS_RANGE_LOCK_H

#include <fcntl.h>

/* Like F_OFD_SETLK. No other thread may use `fd` during its first call. Even if the call fails,
 * msy_fs_release_locks() must precede the closing of `fd`. */
int msy_fs_set_lock(int fd, struct flock *lock);
/* Like F_OFD_GETLK. */
int msy_fs_test_lock(int fd, struct flock *lock);
/* Closing alone would not release the locks while a child has a copy of the descriptor, as every
 * child has until its exec. -1 is ignored. */
void msy_fs_release_locks(int fd);
/* Releases the locks, and calls msy_inherit_close(). */
void msy_fs_close_locked(int fd);

#endif
