/* SPDX-License-Identifier: Apache-2.0 */
/* Holds the files that were ignored until a peer changed the patterns. A *mark* on a path holds
 * each unsynced file at or below it, until the user approves the path. */
#ifndef MSY_FOLDER_PRIVATE_H
#define MSY_FOLDER_PRIVATE_H

#include "folder/common.h"

#define MSY_PRIVATE_MARKS MSY_FOLDER_META "/private"

/* Reads the row that copies a file of .meshsync into rows.value. Returns false if there is none. */
bool msy_private_get(struct msy_folder *folder, const char *local);
/* NULL deletes that row. */
void msy_private_put(struct msy_folder *folder, const char *local, const meshsync_bytes *value);
/* False if there are only the rows. */
static inline bool msy_private_has_files(const struct msy_folder *folder)
{
    return !folder->disk.has_marker_file || !folder->disk.is_sealed;
}
/* Completes both copies of the marks, and sets folder->has_marks. `leaves` deletes the rows. */
void msy_private_open(struct msy_folder *folder, bool leaves);
void msy_private_mark(struct msy_folder *folder, const char *path);
/* Makes the marks durable. */
void msy_private_sync(struct msy_folder *folder);
/* For a path that is not ignored now. If folder->former_ignore ignored it, a peer's change marks
 * it, and the user's own change removes its mark. */
void msy_private_uncover(struct msy_folder *folder, const char *path, bool is_directory);
/* Returns MSY_HOLD_NONE, or MSY_HOLD_PRIVATE or a later one, for a new or edited file. */
enum msy_folder_hold msy_private_check(struct msy_folder *folder, const char *path,
                                       bool is_directory);
/* True for a file on which msy_private_check() bases its answer for other files. */
bool msy_private_is_rule(const char *path);
/* Removes the marks of a path and of those of its directories that the pattern selects. */
void msy_private_approve(struct msy_folder *folder, const char *path, const char *pattern);

#endif
