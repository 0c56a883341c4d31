/* SPDX-License-Identifier: Apache-2.0 */
/* The directories that a user names for a folder. */
#ifndef MSY_FOLDER_PLACES_H
#define MSY_FOLDER_PLACES_H

#include "folder/thread.h"

/* Returns the node's directory, whose path in the options may be relative. */
const char *msy_places_home(struct msy_rows *rows, const meshsync_node *node);
void msy_places_locate(const struct msy_folders *folders, struct msy_folder *folder);
/* Gets the canonical form of a path that need not exist. `*existing` is the length of the part that
 * does. The result is in the arena. */
const char *msy_places_resolve(struct msy_folder *folder, const char *path, size_t *existing);
bool msy_places_overlaps(const char *a, const char *b);
/* Returns the canonical work_dir, "" for the node's directory, or NULL for no marker file. */
const char *msy_places_work_dir(struct msy_folders *folders, struct msy_folder *folder,
                                const meshsync_folder_options *options);
/* Gives a folder the working directory of the options, if they have one. */
void msy_places_move_work(struct msy_folders *folders, struct msy_folder *folder,
                          meshsync_folder_options options);

#endif
