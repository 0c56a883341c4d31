/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the last version of each deleted path for a week, because compaction may discard it
 * from the history while peers still have its bytes. */
#ifndef MSY_FOLDER_DELETED_H
#define MSY_FOLDER_DELETED_H

#include "folder/action.h"

struct msy_folder_deleted {
    uint64_t slot;
    struct msy_folder_copy copy; /* `local` is the path. */
    const char *data;            /* The bytes of an inline content, or NULL. */
};
/* Call this before the batch is committed. */
void msy_deleted_note(struct msy_folder_batch *batch);
bool msy_deleted_get(struct msy_folder *folder, meshsync_bytes key,
                     struct msy_folder_deleted *deleted);
/* Drops the expired paths, and during an erasure those that have left the history. */
void msy_deleted_review(struct msy_folder *folder, bool drops_all);

#endif
