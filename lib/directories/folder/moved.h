/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a folder that has moved together with its node, as when a project is renamed. */
#ifndef MSY_FOLDER_MOVED_H
#define MSY_FOLDER_MOVED_H

#include "folder/common.h"

/* Records where the node is. Call this while the folder is at its path. */
void msy_moved_note_home(struct msy_folder *folder);
/* Returns the folder's path if it has made the same move as the node since then, or NULL. */
const char *msy_moved_directory(struct msy_folder *folder);

#endif
