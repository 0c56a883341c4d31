/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the copies of an erased file that were committed concurrently with its erasure. The
 * erasing node could not list them, and keeps no hash by which it could recognize them later. */
#ifndef MSY_FILES_SURVIVORS_H
#define MSY_FILES_SURVIVORS_H

#include "files/common.h"

struct msy_survivors {
    meshsync_space *space;
    struct msy_store_txn *txn;
    meshsync_bytes stamp;
    const struct msy_content_root *root; /* The content to find, or NULL for renames and edits. */
    struct msy_buf *found;   /* For each copy a zero-terminated name, a be16 length and a path. */
    struct msy_moves *moves; /* For renames (files/survivor_moves.h). */
    bool is_branch;          /* The place is in a branch of the erased one, so any value counts. */
};

meshsync_status msy_survivors_add(struct msy_buf *found, struct msy_cstore_place place);
/* Reads the place that was added at *offset, and advances that. */
struct msy_cstore_place msy_survivors_next(const struct msy_buf *found, size_t *offset);
/* Searches the history of a place. Returns E_EXISTS for the content, or adds renames and edits. */
meshsync_status msy_survivors_walk(const struct msy_survivors *at, struct msy_cstore_place place);
/* Sets `stamp` to the LSN and HLC of the current erasure, and the vector of one of its ops. */
meshsync_status msy_survivors_stamp(struct msy_erased *erased, const struct msy_pathlog_decoded *op,
                                    struct msy_buf *stamp);
/* Returns E_EXISTS if the history of a use's place has its reference. With a stamp, only a commit
 * that is concurrent with that erasure counts. */
meshsync_status msy_survivors_search(meshsync_space *space, struct msy_store_txn *txn,
                                     const struct msy_cstore_use *use, meshsync_bytes stamp);
/* Records an erased content and raises an alarm, if it has a concurrent copy. `use` is scratch. */
meshsync_status msy_survivors_note(struct msy_files_space *own, struct msy_store_txn *txn,
                                   const struct msy_content_root *root, struct msy_cstore_use *use,
                                   meshsync_bytes stamp);

#endif
