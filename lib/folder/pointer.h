/* SPDX-License-Identifier: Apache-2.0 */
/* A pointer is a link, or a small file such as "latest", that names another path of the folder. */
#ifndef MSY_FOLDER_POINTER_H
#define MSY_FOLDER_POINTER_H

#include "folder/versions.h"

#define MSY_POINTER_WAIT_TEXT "waits for the files that it names"

/* True for a small file with a name that programs give to pointers. */
bool msy_pointer_is_likely(const char *path, uint64_t size);
/* True if an available version names a path whose files have yet to arrive. */
bool msy_pointer_waits(struct msy_folder *folder, const char *path,
                       const struct msy_folder_version *version);
/* Replaces the entry's only version with the last one whose target has arrived, if there is one.
 * Over a slow link, the target of the current version may never be here. */
bool msy_pointer_rewind(struct msy_folder *folder, struct msy_folder_entry *entry);

#endif
