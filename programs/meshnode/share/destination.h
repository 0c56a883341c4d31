/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses where 'clone' puts a copy, and decides whether it may use a directory that exists. These
 * functions need the manifest, and return exit codes. */
#ifndef MESHNODE_SHARE_DESTINATION_H
#define MESHNODE_SHARE_DESTINATION_H

#include "share/sharing.h"

/* Sets sharing->path if the user gave none. */
int destination_choose(struct sharing *sharing);
/* Prepares meshsync_folder_add(). Sets *resumes if the node already has the folder. */
int destination_claim(struct sharing *sharing, bool *resumes);
/* Fails unless a folder of the space may be cloned to `path`. The node need not have joined. */
int destination_check(struct cli_context *ctx, const char *path, const uint8_t *space_id);

#endif
