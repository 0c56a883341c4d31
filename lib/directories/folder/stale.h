/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a stale directory from undoing later changes (docs/internals/folders.md).
 *
 * A folder that cannot rely on its records *merges* the directory with the collection. It then
 * commits a file only on evidence that the file is new, and otherwise holds it.
 */
#ifndef MSY_FOLDER_STALE_H
#define MSY_FOLDER_STALE_H

#include "folder/versions.h"

/* Starts the hints of held files. Other hints start with 0 or a kind of content. */
enum { MSY_STALE_HINT = 0xFF };

/* Finds out what the history of the collection lacks. Call this before a step examines keys. */
void msy_stale_read_gaps(struct msy_folder *folder);
/* Checks the entry's first file, and updates record.hold. Returns true if the file is held. A file
 * that is known to be obsolete is marked as unchanged instead, so that it is replaced. */
bool msy_stale_check(struct msy_folder *folder, struct msy_folder_entry *entry);
/* True if this node has committed a rename or edit of the entry's file without knowing that it was
 * erased. The file is then marked as missing, so that the version is deleted and the file held. */
bool msy_stale_withdraw(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Queues the keys to which that may apply after an erasure. */
void msy_stale_enqueue_erased(struct msy_folder *folder);
/* Records the previous key of a renamed file that cannot be read now. That key may be gone by the
 * time it can. */
void msy_stale_note_origin(struct msy_folder *folder, struct msy_folder_record *record,
                           const struct msy_folder_copy *found);
/* Keeps a file that cannot be read now from passing as new after the merge. */
void msy_stale_defer(struct msy_folder *folder, struct msy_folder_record *record,
                     const struct msy_folder_copy *found);
/* Repeats the last erasure if it covers a file that enters .meshsync/old only now, because the file
 * had not settled when the erasure ran. */
void msy_stale_note_retired(struct msy_folder *folder, const char *path,
                            const struct msy_folder_copy *copy);
/* Returns what to do about the held files, as far as one text fits them all. */
const char *msy_stale_remedy(struct msy_folder *folder);
/* Counts the held files again. Their total is not stored. */
void msy_stale_recount(struct msy_folder *folder);
/* Lists the erased keys in MSY_ROW_RESTORE, for the next function. */
void msy_stale_list_erased(struct msy_folder *folder);
/* True during an erasure if a version was erased, and not merely compacted. */
bool msy_stale_is_erased(struct msy_folder *folder, const char *path,
                         const struct msy_folder_copy *copy);

#endif
