/* SPDX-License-Identifier: Apache-2.0 */
/* Threads with descriptor tables of their own. A POSIX lock belongs to a table, so such a thread
 * can close a file without releasing the program's locks. Only lib/foundation/fs includes this. */
#ifndef MSY_FS_PRIVATE_TABLE_H
#define MSY_FS_PRIVATE_TABLE_H

#include <sys/socket.h>

#include "fs/fs.h"

/* One for each thread that is reading a file, and for each descriptor with emulated locks. */
enum { MSY_FS_TABLE_THREADS = 1024 };

/* Runs on the thread. *fd is its file or -1, and `borrowed` its copy of the caller's descriptor.
 * Use syscall() for calls that TSan intercepts, because it assumes one table for each process. */
typedef long msy_fs_work(int *fd, int borrowed, void *user);

/* Reserves a thread. Returns its handle, or -1 with errno set. */
int msy_fs_table_take(void);
/* Starts a new thread, and leaves the idle ones to short uses. */
int msy_fs_table_take_for_long(void);
void msy_fs_table_release(int handle);
/* Returns the result and errno of `work`. A negative `borrowed` is passed on as it is. With a plain
 * descriptor for a handle, the work runs on the calling thread. */
long msy_fs_table_run(int handle, int borrowed, msy_fs_work *work, void *user);
/* Saves a thread switch right after other work. Returns false if the caller must ask the thread. */
bool msy_fs_table_recent_stat(int handle, struct stat *found);

/* Sends bytes with a descriptor of the calling thread's table. */
long msy_fs_table_send(int socket_fd, struct iovec part, int fd);
/* Receives one byte. Returns the descriptor that came with it, or -1 with errno set. */
int msy_fs_table_receive(int socket_fd, int flags);

#endif
