/* SPDX-License-Identifier: Apache-2.0 */
/* Changes entries below a path without following any link. An int result is 0 or an errno value. */
#ifndef MSY_WORKCOPY_CONFINED_H
#define MSY_WORKCOPY_CONFINED_H

#include "workcopy/place.h"

/* The name of a file while it is copied into a path on another file system. */
#define MSY_WC_COPY_NAME MSY_WC_WORK_NAME ".tmp"

/* Set the first three members, and `fd` to -1. Too large for a stack. */
struct msy_wc_confined {
    const struct msy_wc_place *place;
    bool follows_root, avoids_nodes;

    int fd;           /* The directory of the current entry, which stays open for its neighbours. */
    const char *name; /* Of that entry. */
    char directory[PATH_MAX]; /* After a failure, the one that could not be entered. */
    bool is_inside;           /* `fd` is `directory`, and not the one around the path. */
    bool is_dirty;
    uint32_t syncs;
    char buffer[1 << 16];
};

/* Goes to an entry, or with "" to the path itself. Returns ENOTDIR for a file, link or node in
 * place of a directory. `path` must outlive the calls below. */
int msy_wc_confined_seek(struct msy_wc_confined *at, const char *path, bool creates);
/* Returns 0 if the entry is missing. */
int msy_wc_confined_unlink(struct msy_wc_confined *at, int flags);
int msy_wc_confined_mkdir(struct msy_wc_confined *at);
/* Moves a durable file or link to the entry. It may always replace a tree of empty directories. */
int msy_wc_confined_put(struct msy_wc_confined *at, int from_fd, const char *from, bool replaces);
/* After EXDEV: copies the file or link to MSY_WC_COPY_NAME beside the entry, and deletes it. */
int msy_wc_confined_bring(struct msy_wc_confined *at, int from_fd, const char *from);
/* Makes all changes durable, and closes `fd`. */
int msy_wc_confined_end(struct msy_wc_confined *at);

#endif
