/* SPDX-License-Identifier: Apache-2.0 */
/* Files that programs are still writing: when to commit them, and how to get a consistent copy. */
#ifndef MSY_FOLDER_LIVE_H
#define MSY_FOLDER_LIVE_H

#include "folder/observe.h"

/* For a regular file that has changed. Returns false if it has no writer, and is to be hashed in
 * place once it has settled. Otherwise sets *result. */
bool msy_live_observe(struct msy_folder *folder, struct msy_observation *seen,
                      enum msy_observed *result);
/* While a tag is being made, copies a recently written file into the content store, before its
 * writer returns. Returns false if the file has changed already. */
bool msy_live_secure(struct msy_folder *folder, const struct msy_folder_copy *copy);
/* True if that call may have work to do. */
bool msy_live_must_secure(const struct msy_folder *folder, const struct msy_folder_copy *copy);
/* Like msy_folder_ingest(), but keeps a copy of a small file that is often rewritten. */
enum msy_observed msy_live_ingest(struct msy_folder *folder, struct msy_observation *seen);
/* For an open file without a record, as after a repair. If it equals a live version, completes the
 * observation and returns true, so that the next write is an edit of that version. */
bool msy_live_adopt(struct msy_folder *folder, struct msy_observation *seen,
                    const struct msy_folder_facts *facts);
/* Gives the record the problem MSY_WAIT_OPEN if the observed file is unfinished. */
void msy_live_note(struct msy_folder *folder, struct msy_folder_record *record,
                   const struct msy_observation *seen, enum msy_observed result);
/* True if the record's file is open, and was synced only because its writer had paused. */
bool msy_live_was_idle(const struct msy_folder_record *record);
/* True if the record has an open file for which deletions and small edits wait. */
bool msy_live_is_awaited(struct msy_folder *folder, const struct msy_folder_record *record);

#endif
