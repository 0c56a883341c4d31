/* SPDX-License-Identifier: Apache-2.0 */
/* Checks for the commands that rely on other nodes keeping files. */
#ifndef MESHNODE_FILES_COPIES_H
#define MESHNODE_FILES_COPIES_H

#include "files/folder.h"
#include "files/progress.h"

/* Warns if ctx->space has no connected peer, and either it has a relay or the command waits. */
void copies_warn_of_route(struct cli_context *ctx, bool waits);
/* Waits until `peers` other nodes keep all files of folders that were just synced. Fails at once if
 * a local file is not committed. Returns an exit code. */
int copies_await_folders(struct progress *progress, const struct folders *folders, uint32_t peers);
/* Returns true, after a warning, if another device's folder is paused or holds changes back. */
bool copies_warn_of_stalls(struct cli_context *ctx, meshsync_space *space, const char *collection);
/* The same, and also if a local file could not be committed. */
bool copies_warn_of_differences(struct cli_context *ctx, meshsync_space *space,
                                const meshsync_folder_info *info);

#endif
