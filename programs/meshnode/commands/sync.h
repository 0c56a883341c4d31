/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of 'sync' that concern the directories and shared files of one space. */
#ifndef MESHNODE_COMMANDS_SYNC_H
#define MESHNODE_COMMANDS_SYNC_H

#include "files/progress.h"

/* Lets the folders do the work that needs no peer. Returns true if none remains. */
bool sync_space_folders(struct progress *progress, meshsync_space *space, bool warns);
/* Returns true if a folder or a shared file differs in a way that no further round resolves. */
bool sync_space_warn_of_differences(struct cli_context *ctx, meshsync_space *space);

#endif
