/* SPDX-License-Identifier: Apache-2.0 */
/* Assembles files in .meshsync/new, from where one rename makes each visible. */
#ifndef MSY_FOLDER_STAGE_H
#define MSY_FOLDER_STAGE_H

#include "folder/action.h"

/* A small batch syncs its own files, so that it does not wait for the writes of other programs. */
enum { MSY_BATCH_FEW_FILES = 8 };

/* Returns the permissions for a version's mode. `previous` may be NULL. */
uint32_t msy_folder_local_mode(const struct msy_folder *folder, uint32_t mode,
                               const struct msy_folder_copy *previous);
/* Stages one install from `data`, or from the content store if that is NULL. The stamp of the
 * action's copy holds the wanted mtime before, and describes the staged file afterwards. */
void msy_batch_stage_one(struct msy_folder_batch *batch, struct msy_folder_action *action,
                         const char *data);
/* Prepares for staging. A file that left the content store just before a crash may be the only
 * copy, so this registers it. */
void msy_folder_stage_open(struct msy_folder *folder);
/* Stages the other installs, saves the contents that would be lost, and syncs the staged files. */
void msy_batch_stage(struct msy_folder_batch *batch);

#endif
