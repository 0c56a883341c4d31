/* SPDX-License-Identifier: Apache-2.0 */
/* The files in .meshsync/old, which peers have replaced or deleted. */
#ifndef MSY_FOLDER_OLD_H
#define MSY_FOLDER_OLD_H

#include "folder/common.h"

struct msy_folder_old {
    uint64_t slot;
    const char *path;
    struct msy_folder_copy copy; /* As it was in the folder. */
    const char *data;            /* The bytes of a sealed link or inline file, or NULL. */
};
void msy_folder_old_decode(struct msy_rows *rows, meshsync_bytes key, meshsync_bytes value,
                           struct msy_folder_old *old);
/* Records a file that has been moved to its slot. */
void msy_folder_old_add(struct msy_folder *folder, struct msy_folder_old *old);
bool msy_folder_old_is_expired(uint64_t slot);
/* True if the file was given up, because the stores have its bytes, sealed or as shared pieces. */
bool msy_folder_old_is_shed(const struct msy_folder_old *old);
/* Copies a file into the encrypted stores, if it fits. The caller saves, and then removes it. */
void msy_folder_old_seal(struct msy_folder *folder, struct msy_folder_old *old);
/* Writes such a file again if `path` names its slot, and then returns true. */
bool msy_folder_old_get(struct msy_folder *folder, const char *path);
/* Gives up the files of split contents, and removes those that have expired or are displaced. */
void msy_folder_old_expire(struct msy_folder *folder);
/* Looks at every file. One that a program has written to since it was synced returns to the folder
 * under a new name. Erased ones are removed. */
void msy_folder_old_review(struct msy_folder *folder);
/* Removes all files at the user's request, and adds them to the report. */
void msy_folder_old_clean(struct msy_folder *folder, meshsync_content_report *report);
/* Removes all files, because the folder is being removed. */
void msy_folder_old_discard(struct msy_folder *folder);
/* Only returns the files that a program has written to. Needs no space and no content store. */
void msy_folder_old_rescue(struct msy_folder *folder);

#endif
