/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/fs: complete reads and writes, syncs and atomic replacement of files.
 * A function that returns an int returns 0 or an errno value, which it also leaves in errno. */
#ifndef MSY_FS_FS_H
#define MSY_FS_FS_H

#include <stdbool.h>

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
