/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a directory without a marker was rebuilt, or its disk is missing. */
#ifndef MSY_FOLDER_REBUILD_H
#define MSY_FOLDER_REBUILD_H

#include "folder/common.h"

/* What the user has said about the directory. */
enum msy_rebuild_request {
    MSY_REBUILD_UNASKED,
    MSY_REBUILD_SHARE,   /* It is no backup. */
    MSY_REBUILD_APPROVE, /* It is right, even if it is empty or on another disk. */
    MSY_REBUILD_RESTORE  /* It is to be filled again. */
};

/* Remembers the directory and the mount of a folder that has its marker. */
void msy_rebuild_note(struct msy_folder *folder);
/* Call this after msy_folder_attach() has failed. Writes the marker again and returns true, or sets
 * the folder's state and reason. */
bool msy_rebuild_resume(struct msy_folder *folder, enum msy_rebuild_request request);

#endif
