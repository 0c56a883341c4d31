/* SPDX-License-Identifier: Apache-2.0 */
/* Commits deletions and small edits in rounds, so that a peer on a slow link can finish one. Hard
 * links keep the unsent files of a round, and the next round waits until a peer has them. */
#ifndef MSY_FOLDER_LINGER_H
#define MSY_FOLDER_LINGER_H

#include "folder/action.h"

/* Notes the commits of a batch. */
void msy_linger_note(struct msy_folder_batch *batch);
/* Begins or ends a round, before a step examines keys. Returns when to call it again. */
uint64_t msy_linger_step(struct msy_folder *folder);
/* True during a round, and shortly after one that has delayed changes. */
bool msy_linger_is_congested(const struct msy_folder *folder);
/* True during a round, whose links are among the staged files. */
bool msy_linger_is_active(const struct msy_folder *folder);
/* Forgets the links, which the cleaning of .meshsync/new then removes. */
void msy_linger_close(struct msy_folder *folder);

#endif
