/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the local changes of a batch to the space. */
#ifndef MSY_FOLDER_COMMIT_H
#define MSY_FOLDER_COMMIT_H

#include "folder/action.h"

/* Commits in one transaction, and updates the records. */
void msy_batch_commit(struct msy_folder_batch *batch);
/* Finds out whether an action of the journal was committed, and updates its record. */
void msy_batch_recover_commit(struct msy_folder_batch *batch, struct msy_folder_action *action);

#endif
