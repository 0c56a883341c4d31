/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps shares working when the directory that holds them and their node is renamed. The library
 * finds the folders. */
#ifndef MESHNODE_SHARE_PROJECT_H
#define MESHNODE_SHARE_PROJECT_H

#include "share/sharing.h"

/* Records where the node of ctx->space is. If the share's file has moved with the node since the
 * last call, also records its new path. */
meshsync_status project_follow_file(struct sharing *sharing);

/* From now on, this process only serves shares, so 'run --shares' can take its place. */
void project_watch(const char *dir);
/* True if the watched node has moved. */
bool project_has_moved(void);
/* If project_has_moved() has said so, replaces the process with 'run --shares' at the new path.
 * The node must be closed. Returns an exit code otherwise. */
int project_restart(struct cli_context *ctx);

#endif
