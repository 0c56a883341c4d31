/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes a tree of the user's files, for synced folders, pulls and Python's checkouts.
 *
 * A cursor goes to an entry, and holds its directory open. No link and no ".." leads it out of the
 * tree, and system calls get only the entry's last name. A file or link is staged under another
 * name, made durable, and then renamed, so an entry is always complete.
 *
 * An int result is 0 or an errno value.
 */
#ifndef MSY_CONFINED_CONFINED_H
#define MSY_CONFINED_CONFINED_H

#include <limits.h>

#include "base/buf.h"

enum msy_confined_sync {
    MSY_CONFINED_SYNC_NOTHING,     /* The caller syncs, in an order of its own. */
    MSY_CONFINED_SYNC_DIRECTORIES, /* Each changed directory. The files are durable already. */
    MSY_CONFINED_SYNC_ALL          /* Each changed file system, with its files. */
};

/* Starts as zeros, apart from the settings. Too large for a stack. */
struct msy_confined {
    const char *top;  /* Unless NULL, the tree is this entry of the base, and may be missing. */
    bool follows_top; /* It may be a link. */
    bool crosses_mounts;
    enum msy_confined_sync sync;
    bool (*may_create)(const char *path);         /* Unless NULL, false for reserved names. */
    bool (*avoids)(int dir_fd, const char *name); /* Unless NULL, true for foreign directories. */

    int fd;                   /* The current directory, which stays open for the next entry. */
    const char *name;         /* Of the current entry. It points into the caller's path. */
    char directory[PATH_MAX]; /* The path of `fd`, or of the one that could not be entered. */
    bool is_dirty;            /* Set this after changing the directory by other means. */

    int base, deferred_fd; /* The latter is on a file system that still needs its sync. */
    uint64_t deferred_device;
    uint32_t syncs;
    bool is_inside, owns_fd, has_deferred, lacks_openat2;
};

/* Goes to the directory whose path is the first `len` bytes. Returns ENOTDIR for a file, link or
 * foreign directory on the way, EXDEV for a mount point, and EINVAL for a forbidden path. */
int msy_confined_enter(struct msy_confined *at, int base, const char *path, size_t len,
                       bool creates);
/* The same for the directory of an entry, which need not exist. The path "" is `top`. */
int msy_confined_seek(struct msy_confined *at, int base, const char *path, bool creates);
/* Syncs all changes as `sync` says, and closes the cursor, which can then be used again. */
int msy_confined_end(struct msy_confined *at);

int msy_confined_mkdir(struct msy_confined *at, uint32_t mode);
int msy_confined_unlink(struct msy_confined *at, bool is_directory);

/* Creates a file, or if `mode` is S_IFLNK a link, whose target a zero byte must follow. */
int msy_confined_stage(int dir_fd, const char *name, uint32_t mode, meshsync_bytes bytes,
                       bool syncs);
/* Stages a copy of a file or link, with its times, in place of any file `to`. */
int msy_confined_copy(struct msy_alloc *alloc, int from_fd, const char *from, int to_fd,
                      const char *to, bool syncs);

enum msy_confined_put {
    MSY_CONFINED_REPLACE,
    MSY_CONFINED_EXCHANGE, /* Returns ENOTSUP if the file system cannot. */
    MSY_CONFINED_ADD,      /* Returns EEXIST if the entry exists. */
    /* The same, and atomic on more file systems. But a crash can leave both names, and `from` is
     * unlinked, so no other program may replace it, and nothing may write to it again. */
    MSY_CONFINED_ADD_PRIVATE
};
/* Renames `from` to the current entry. */
int msy_confined_put(struct msy_confined *at, int from_fd, const char *from,
                     enum msy_confined_put how);

#endif
