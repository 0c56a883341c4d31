/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that differ from their records, and queues their keys. */
#ifndef MSY_FOLDER_SCAN_H
#define MSY_FOLDER_SCAN_H

#include "folder/common.h"

/* Scans a directory and all below it, and watches them. The path "" is the whole folder. The path
 * must not be in the arena of the rows. */
void msy_folder_scan(struct msy_folder *folder, const char *path);
/* Checks one path, and whether it has left its directory empty. */
void msy_folder_check(struct msy_folder *folder, const char *local, uint32_t flags);
/* True if a file is present or absent just as recorded. */
bool msy_folder_is_as_recorded(struct msy_folder *folder, const char *local);

#endif
