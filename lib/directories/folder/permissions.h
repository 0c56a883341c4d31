/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps local permissions, groups and ACLs through the changes of peers. An installed file or
 * directory gets those of its predecessor, or else those that its directory passes on. */
#ifndef MSY_FOLDER_PERMISSIONS_H
#define MSY_FOLDER_PERMISSIONS_H

#include "folder/action.h"

/* Sets the permissions of the staged files, and remembers those of the files that will go. */
void msy_permissions_prepare(struct msy_folder_batch *batch);
/* Like msy_disk_make_directory(), but with the remembered permissions. */
int msy_permissions_make_directory(struct msy_folder *folder, const char *local);

/* Remembers what the records do not say about a file or directory, in case the user deletes it.
 * `fd` is the file if it is open already, or NULL. */
void msy_permissions_note(struct msy_folder *folder, const char *local, const int *fd);
void msy_permissions_note_missing(struct msy_folder *folder, const struct msy_folder_copy *copy);
void msy_permissions_expire(struct msy_folder *folder);
/* Raises an event if a file has not got the `refused` bits of a peer's mode. */
void msy_permissions_report(struct msy_folder *folder, const char *local, uint32_t refused);

#endif
