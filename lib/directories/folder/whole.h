/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a directory appear or vanish with one rename. Where that fails, the actions of the batch
 * still handle its files one by one. */
#ifndef MSY_FOLDER_WHOLE_H
#define MSY_FOLDER_WHOLE_H

#include "folder/action.h"

/* Returns the topmost directory above a path that is not on the disk, or "". */
const char *msy_whole_missing_parent(struct msy_folder *folder, const char *path);
/* Drops the new files that were deleted while the batch was planned, if it has missed some others.
 * Peers would otherwise get a part of a directory. */
void msy_whole_drop_vanished(struct msy_folder_batch *batch);
/* Assigns the actions to new and deleted directories. Call this before staging. */
void msy_whole_plan(struct msy_folder_batch *batch);
/* If the disk was too full for a new file, fails the rest of its directory and all deletions. */
void msy_whole_check_space(struct msy_folder_batch *batch);
/* Renames the directory whose first action this is. */
void msy_whole_move(struct msy_folder_batch *batch, struct msy_folder_action *first);
/* Puts back the user's files that an unfinished msy_whole_move() has left in .meshsync. */
void msy_whole_undo(struct msy_folder_batch *batch, const struct msy_folder_action *action);
/* True if a batch that has examined `count` keys may take the one after `last`. The first full
 * batch of a burst grows to the end of its directory. */
bool msy_whole_has_room(struct msy_folder_batch *batch, const struct msy_row *last, uint32_t count);

#endif
