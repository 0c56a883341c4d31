/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a folder that has come to rest is really synced. */
#ifndef MSY_FOLDER_OUTCOME_H
#define MSY_FOLDER_OUTCOME_H

#include "folder/versions.h"

/* Does the work of msy_folder_conclude(), on the folder thread. */
meshsync_status msy_folder_judge(struct msy_folder *folder, struct msy_folder_entry *entry,
                                 meshsync_error *error);
/* True if the last step has left no change of the collection to be applied to the directory.
 * Otherwise `cause`, which is not NULL, may say why. */
bool msy_folder_has_installed(struct msy_folder *folder, struct msy_folder_entry *entry,
                              meshsync_error *cause);

#endif
