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

enum { MSY_DELETED_DAYS = 9, MSY_DELETED_KEY_LETTERS = 64 };
struct msy_deleted_keys {
    char of_day[MSY_DELETED_DAYS][MSY_DELETED_KEY_LETTERS + 1];
};
/* Reads the daily keys before an erasure destroys them. `keys` starts as zeros. */
void msy_deleted_read_keys(struct msy_folder *folder, struct msy_deleted_keys *keys);
/* Drops the expired and erased paths, or all if `former` is NULL. During an erasure, the others get
 * new keys in place of the former ones. */
void msy_deleted_review(struct msy_folder *folder, const struct msy_deleted_keys *former);

#endif
