/* SPDX-License-Identifier: Apache-2.0 */
/* A pointer is a link, or a small file such as "latest", that names another path of the folder. */
#ifndef MSY_FOLDER_POINTER_H
#define MSY_FOLDER_POINTER_H

#include "folder/versions.h"

#define MSY_POINTER_WAIT_TEXT "waits for the files that it names"

/* True for a small file with a name that programs give to pointers. */
bool msy_pointer_is_likely(const char *path, uint64_t size);
/* True if an available version of the entry must wait for its target. It is then marked as
 * unavailable, or replaced by the last version whose target is here. Over a slow link, the current
 * target may never be. */
bool msy_pointer_withhold(struct msy_folder *folder, struct msy_folder_entry *entry, int32_t index);

/* Hashes of the keys that outdated pointers on the disk still name. One key keeps a directory. */
struct msy_pointer_targets {
    uint32_t count, hashes[64];
};
void msy_pointer_find_targets(struct msy_folder *folder, struct msy_pointer_targets *targets);
bool msy_pointer_is_target(const struct msy_pointer_targets *targets, meshsync_bytes key);

#endif
