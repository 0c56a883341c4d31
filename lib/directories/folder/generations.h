/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a directory's last deletion from its earlier generations, for a restore. The notes are rows
 * of MSY_ROW_PUT. All times are Unix times. */
#ifndef MSY_FOLDER_GENERATIONS_H
#define MSY_FOLDER_GENERATIONS_H

#include "folder/common.h"

/* Notes a put or deletion of a key in the directory. Call this in the order of the log. */
void msy_generations_note(struct msy_folder *folder, meshsync_bytes key, uint64_t ms, bool deletes);
/* Notes a deleted file, unless the history has shown its whole life. */
void msy_generations_note_compacted(struct msy_folder *folder, meshsync_bytes key,
                                    const struct msy_folder_copy *copy, uint64_t slot);
/* Takes the earlier generations out of MSY_ROW_RESTORE. Unless `held_ms` is 0, the last deletion
 * was stopped at that time. `has_files` says that it has spared a part of the directory. */
void msy_generations_drop_earlier(struct msy_folder *folder, uint64_t held_ms, bool has_files);

#endif
