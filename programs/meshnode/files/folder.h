/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the 'folder' commands. Functions that return int return an exit code. */
#ifndef MESHNODE_FILES_FOLDER_H
#define MESHNODE_FILES_FOLDER_H

#include <jansson.h>

#include "cli.h"

struct folders {
    meshsync_folder_info *infos; /* The caller frees this, even after a failure. */
    uint32_t count;
};

/* Sets ctx->space, and selects its folders by --collection and by `directory`, which may be NULL.
 * It is an error if either is given and no folder matches. */
int folders_select(struct cli_context *ctx, const char *space, const char *directory,
                   struct folders *folders);
/* Compares paths that need not exist, since a folder's disk may be missing. */
bool folder_is_at(const meshsync_folder_info *info, const char *directory);
/* Prints the collection and the directory as JSON. */
int folder_print_identity(struct cli_context *ctx, const meshsync_folder_info *info);
/* Warns if a folder is empty while another collection holds files. The usual cause is that
 * the directory has a different name on each node. */
void folder_warn_of_name(struct cli_context *ctx, const char *collection);
/* True if the folder has done its work, except for the files that info->reason describes. */
static inline bool folder_holds_files(const meshsync_folder_info *info)
{
    return info->state == MESHSYNC_FOLDER_IDLE && info->reason[0] != '\0';
}
/* Syncs for a moment, for callers that judge the folder's problems themselves. */
meshsync_status folder_sync_slice(meshsync_space *space, const char *collection,
                                  meshsync_error *error);
/* Combines the folder's totals, which count whole files, with the transfer's bytes. */
meshsync_content_progress folder_progress(const meshsync_folder_info *info,
                                          const meshsync_content_status *content);
/* Prints the folders of ctx->space with their notable paths. */
int folders_print(struct cli_context *ctx, const struct folders *folders);
/* Prints a folder's state and totals on one line. */
void folder_print_summary(struct cli_context *ctx, const meshsync_folder_info *info);
/* Returns the same as a new JSON object, or NULL. */
json_t *json_of_folder(const struct cli_context *ctx, const meshsync_folder_info *info);

/* Call this before adding a folder with a marker file. A running node would only log it. */
void folder_hide_marker(struct cli_context *ctx, const char *directory);

#endif
