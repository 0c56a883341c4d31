/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/foundation/fs: complete reads and writes, syncs and atomic replacement
 * of files. A function that returns an int returns 0 or an errno value, which it also leaves in
 * errno. */
#ifndef MSY_FS_FS_H
#define MSY_FS_FS_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/error.h"

/* ---- Reading and writing ---- */

/* These read until the buffer is full or the file ends. They set *got also after a failure. */
int msy_fs_read(int fd, void *buffer, size_t len, size_t *got);
int msy_fs_read_at(int fd, void *buffer, size_t len, uint64_t offset, size_t *got);

int msy_fs_write(int fd, meshsync_bytes bytes);
int msy_fs_write_at(int fd, meshsync_bytes bytes, uint64_t offset);
/* For a descriptor that can block. Calls msy_interrupt_poll() after each incomplete write, and
 * returns ECANCELED if the handler cancels. */
int msy_fs_write_interruptible(int fd, meshsync_bytes bytes);

meshsync_status msy_fs_status(int errno_value);
/* Sets the message "label: doing: description of errno_value", and returns msy_fs_status(). */
meshsync_status msy_fs_fail(const char *label, int errno_value, const char *doing,
                            meshsync_error *error);

/* ---- The user's files ---- */

/* Closing any descriptor of a file releases the process's POSIX locks on it, which harms a SQLite
 * database. A file that the program may have locked is therefore opened on a thread with its own
 * descriptor table, and is known by a handle. One thread at a time may use a handle.
 *
 * The functions of this section return what their system calls return. They, msy_fs_read(),
 * msy_fs_read_at() and msy_fs_sync() accept both handles and descriptors. */
enum { MSY_FS_FIRST_HANDLE = 1 << 30 };
struct flock;
struct stat;

int msy_fs_open_user(int dir_fd, const char *path, int flags);
/* Ignores a negative `file`, and preserves errno. */
void msy_fs_close(int file);
bool msy_fs_is_handle(int file);
int msy_fs_stat(int file, struct stat *found);
/* An `offset` of -1 selects the file's position. */
ssize_t msy_fs_pread(int file, void *buffer, size_t len, int64_t offset);
off_t msy_fs_seek(int file, off_t offset, int whence);
int msy_fs_lock(int file, int command, struct flock *lock);
int msy_fs_chmod(int file, uint32_t mode);
int msy_fs_reflink(int file, int to_fd);
/* Calls a function with the file's descriptor. The function may use no other descriptor. */
int msy_fs_with(int file, int (*call)(int fd, void *user), void *user);
/* Sends bytes and the file through a Unix socket. */
ssize_t msy_fs_send(int file, int socket_fd, void *bytes, size_t len);
/* Sets *file to a handle if a read-only regular file comes with the socket's next byte, and
 * otherwise to -1. After getting a handle, receive that byte without its descriptor. */
int msy_fs_peek_user(int socket_fd, int *file);
void msy_fs_stop_idle_threads(void);
/* Makes all handles plain descriptors, which are faster. A program that never locks a user's file
 * may call this before it starts a thread. */
void msy_fs_assume_no_locks(void);

/* ---- Syncing ---- */

int msy_fs_sync(int fd);
/* Omits the metadata that reading does not need, such as the modification time. */
int msy_fs_sync_data(int fd);
/* Also succeeds for a pipe, socket or device that cannot be synced. */
int msy_fs_sync_stream(int fd);

/* These make a directory's entries durable. They succeed on a file system that cannot sync
 * directories. `dir_fd` may have been opened with O_PATH. */
int msy_fs_sync_dir(int dir_fd);
int msy_fs_sync_dir_at(int dir_fd, const char *path);
/* Syncs the directory that contains the file `path`. */
int msy_fs_sync_parent(const char *path);

/* ---- Replacing ---- */

/* The atomic creation or replacement of a file, with mode 0600 and msy_fs_match_owner(). */
struct msy_fs_replacement {
    int dir_fd;
    const char *name;
    const char *temporary; /* No other writer may use this name meanwhile. */
    bool is_exclusive;     /* Fail with EEXIST if `name` exists. */
    bool skips_syncs;      /* The file need not survive a power failure. */

    int fd; /* Output: the temporary file, between begin and end. */
    /* Output: `name` has the new content. If the replacement failed nevertheless, the directory is
     * not synced: readers see the new content, but a power failure can restore the old one. The
     * caller must then keep everything that either content needs. */
    bool is_published;
};

int msy_fs_replace(struct msy_fs_replacement *replacement, meshsync_bytes bytes);
/* The same in steps. After a successful begin, write to `fd` and then call end. If `failure` is not
 * 0, end discards the temporary file and returns `failure`. */
int msy_fs_replace_begin(struct msy_fs_replacement *replacement);
int msy_fs_replace_end(struct msy_fs_replacement *replacement, int failure);

/* ---- Ownership ---- */

/* Gives a file or private directory that root has just created in another user's folder to that
 * user, who could not open it otherwise. The file is opened only with O_PATH, because closing an
 * ordinary descriptor would release this process's locks on the file. */
void msy_fs_match_owner(int folder_fd, const char *name);
/* Gives the file `fd` the owner, group, mode and ACL of `model_fd`. If this process may not set the
 * group or the ACL, the file gets fewer permissions than the model, never more. */
int msy_fs_match_access(int fd, int model_fd);

#endif
