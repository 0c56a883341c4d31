/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where the paths below ".meshsync/" are, if .meshsync is a file. They are in the working
 * directory. If files cannot be renamed to there, the disk is *split*: staged files, and old files
 * that have not been copied out yet, are then in a temporary directory inside the folder.
 */
#ifndef MSY_FOLDER_WORK_H
#define MSY_FOLDER_WORK_H

#include "folder/disk.h"

/* Finds out the layout of an attached disk, and opens its directories. */
void msy_work_open(struct msy_disk *disk);
void msy_work_close(struct msy_disk *disk);
/* Creates the working directory, and sets disk->is_split. */
int msy_work_prepare(struct msy_disk *disk);
/* True if the path is not relative to the folder. */
bool msy_work_has(const struct msy_disk *disk, const char *path);
bool msy_work_is_temporary(const struct msy_disk *disk, const char *path);
/* Gets the directory that stands for ".meshsync" in such a path. The disk owns *fd. */
int msy_work_base(struct msy_disk *disk, const char *path, bool creates, int *fd);
/* Renames or copies an old file between two such directories. The caller removes the original. */
int msy_work_copy(struct msy_alloc *alloc, int from, int to, const char *path, bool syncs);
/* Brings an old file to the folder's mount. Does nothing for other paths. */
int msy_work_recall(struct msy_disk *disk, const char *path);
int msy_work_sync(const struct msy_disk *disk);

#endif
