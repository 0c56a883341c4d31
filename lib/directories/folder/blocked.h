/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the folders whose directories stay out of sync, which the node reports to its peers. */
#ifndef MSY_FOLDER_BLOCKED_H
#define MSY_FOLDER_BLOCKED_H

#include "folder/thread.h"

/* A file that is being written is no obstacle, since it is synced once it is closed. */
static inline bool msy_folder_is_blocked(const meshsync_folder_info *info)
{
    return info->state >= MESHSYNC_FOLDER_UNMOUNTED || info->held_deletions > 0 ||
           info->problems > info->open_files;
}

/* Implements the hook `is_blocked`. */
bool msy_folders_any_blocked(meshsync_space *space);

#endif
