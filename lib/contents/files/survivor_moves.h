/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the keys to which a commit may have renamed a file, with or without an edit. */
#ifndef MSY_FILES_SURVIVOR_MOVES_H
#define MSY_FILES_SURVIVOR_MOVES_H

#include "files/survivors.h"

struct msy_moves {
    struct msy_alloc *alloc;
    struct msy_pathlog whole, earlier; /* Read a commit, and the commits that it supersedes. */
    struct msy_buf trail;              /* The keys that may have been renamed again. */
    struct msy_moves_set {
        struct msy_moves_item {
            uint64_t major, minor;
        } * items;
        uint32_t count, cap;
    } done, gone; /* The ops that were found, and the files that the current commit deletes. */
};

void msy_moves_init(struct msy_moves *moves, struct msy_alloc *alloc, struct msy_store_txn *txn,
                    uint32_t space);
void msy_moves_fini(struct msy_moves *moves);
/* The commit at `lsn` deletes `place`. Adds the keys to `found` and moves->trail with
 * msy_survivors_add(), unless moves->done has them. */
meshsync_status msy_moves_search(struct msy_moves *moves, uint64_t lsn,
                                 struct msy_cstore_place place, struct msy_buf *found);

#endif
