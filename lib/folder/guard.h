/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which local deletions are held (docs/internals/folders.md). */
#ifndef MSY_FOLDER_GUARD_H
#define MSY_FOLDER_GUARD_H

#include "folder/action.h"

/* Loads the recent losses. The other functions need an open guard, unless the folder has failed. */
void msy_folder_guard_open(struct msy_folder *folder);
void msy_folder_guard_close(struct msy_folder *folder);
/* Approves or holds each missing file in the queue of removals. Returns false if the queue must
 * wait, because the deletion may not be complete. */
bool msy_folder_guard_decide(struct msy_folder *folder);
/* True if the queued deletions would cause a hold. Resets the arena of the rows. */
bool msy_folder_guard_would_hold(struct msy_folder *folder);
/* Lets a new file, which is not a renamed one, make up for earlier losses. */
void msy_folder_guard_credit(struct msy_folder *folder, const struct msy_folder_action *put);
/* Queues the held deletions that have turned out to be no loss. Returns true if there are any. */
bool msy_folder_guard_review(struct msy_folder *folder);
/* True if part of a held deletion may have been committed before it reached the limit. */
bool msy_folder_guard_escaped(const struct msy_folder *folder);

#endif
