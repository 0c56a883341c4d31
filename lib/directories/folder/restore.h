/* SPDX-License-Identifier: Apache-2.0 */
/* Brings back deleted and replaced files. */
#ifndef MSY_FOLDER_RESTORE_H
#define MSY_FOLDER_RESTORE_H

#include "folder/versions.h"

/* Commits the last earlier version of each selected path, and returns their number. If the bytes of
 * some are nowhere, folder->reason says so.
 * See folder/generations.h for `held_ms`. */
uint64_t msy_folder_restore_versions(struct msy_folder *folder, struct msy_folder_entry *entry,
                                     const char *pattern, uint64_t held_ms);

#endif
