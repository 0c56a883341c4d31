/* SPDX-License-Identifier: Apache-2.0 */
/* One step of a folder's work. */
#ifndef MSY_FOLDER_STEP_H
#define MSY_FOLDER_STEP_H

#include "folder/versions.h"

/* Returns NULL if memory runs out. */
struct msy_folder *msy_folder_new(struct msy_alloc *alloc, struct msy_store *store,
                                  const _Atomic bool *is_stopping);
void msy_folder_free(struct msy_folder *folder);
/* Forgets all that is not stored, so that the next step recovers and scans. */
void msy_folder_restart(struct msy_folder *folder);

/* Checks the directory and the space, and returns true if work is possible. msy_folder_end() must
 * follow in any case. It saves the rows, and returns folder->reason.status unless that is only a
 * report of progress. */
bool msy_folder_begin(struct msy_folder *folder);
meshsync_status msy_folder_end(struct msy_folder *folder);
/* Looks for changes and runs at most one batch. Returns the monotonic time of the next step. */
uint64_t msy_folder_step(struct msy_folder *folder, struct msy_folder_entry *entry);
/* False if the folder has carried out the last erasure of its space. */
bool msy_folder_must_erase(struct msy_folder *folder);
/* Creates the collection and its guard, as far as this device may. */
void msy_folder_set_up(struct msy_folder *folder);

#endif
