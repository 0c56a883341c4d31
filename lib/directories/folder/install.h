/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out a batch, and completes one that a crash or an error interrupted. */
#ifndef MSY_FOLDER_INSTALL_H
#define MSY_FOLDER_INSTALL_H

#include "folder/action.h"

/* Stages files, writes the journal, commits, renames, syncs, and saves the records. */
void msy_batch_run(struct msy_folder_batch *batch);
/* Brings the records up to date with the actions of the journal that took effect. */
void msy_folder_recover(struct msy_folder *folder);

#endif
