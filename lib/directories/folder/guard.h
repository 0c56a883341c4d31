/* SPDX-License-Identifier: Apache-2.0 */
/* Holds local deletions, and new files with them, while the folder's net loss exceeds a limit
 * (docs/reference/folders.md). */
#ifndef MSY_FOLDER_GUARD_H
#define MSY_FOLDER_GUARD_H

#include "folder/action.h"
#include "folder/versions.h"

enum { MSY_GUARD_KEYS = 100, MSY_GUARD_PERCENT = 50 }; /* The default of a collection. */

/* Loads the recent losses. The other functions need an open guard, unless the folder has failed. */
void msy_folder_guard_open(struct msy_folder *folder);
void msy_folder_guard_close(struct msy_folder *folder);
/* Approves or holds the missing files in the queue of removals, and ends a hold that is over.
 * Returns false if that queue must wait. `entry` is scratch space. */
bool msy_folder_guard_decide(struct msy_folder *folder, struct msy_folder_entry *entry);
/* True if a deletion of .meshignore must be held. It comes first, and cannot await the decision. */
bool msy_folder_guard_holds_ignore(struct msy_folder *folder);
/* True if a queued file already waits for the hold, and has left the queue without being read. */
bool msy_folder_guard_skips(struct msy_folder *folder, const struct msy_row *row);
/* True if `file` is the held key's file under a new name. The key is then queued for removal. */
bool msy_folder_guard_renames(struct msy_folder *folder, meshsync_bytes key,
                              const struct msy_folder_copy *file);
/* Counts the batch's last action, a put that is no rename, or takes it back if it must wait.
 * `flags` are those of its queued row. Resets the arena of the rows. */
void msy_folder_guard_admit(struct msy_folder_batch *batch, uint32_t flags);
/* Counts a restored file, except during a hold, which that must not end. */
void msy_folder_guard_regain(struct msy_folder *folder, const struct msy_folder_content *content);
/* Call this when the queues rest. Returns true if the guard needs another step. */
bool msy_folder_guard_review(struct msy_folder *folder);
/* If part of a held deletion may have been committed before it reached the limit, returns the Unix
 * time by which the hold had begun, and otherwise 0. */
uint64_t msy_folder_guard_escaped(const struct msy_folder *folder);
/* True if the hold is likely to end by itself, and is not worth a warning yet. */
bool msy_folder_guard_awaits_answer(const struct msy_folder *folder);
/* Sets the reason of an idle folder with held deletions. */
void msy_folder_guard_explain(struct msy_folder *folder);

#endif
