/* SPDX-License-Identifier: Apache-2.0 */
/* Decides, before a merge writes anything, whether its deletions are meant and allowed. */
#ifndef MSY_ML_BRANCH_LOSSES_H
#define MSY_ML_BRANCH_LOSSES_H

#include "ml/branch/base.h"

/* Set the first two members, and the rest to zero. */
struct msy_losses {
    struct msy_base *base;
    struct msy_branch_batch *batch;
    uint64_t deleted;                    /* Paths that the target loses. */
    uint64_t files_deleted, files_added; /* A pair of these counts as a rename. */
    uint64_t keys, next_sample;
    uint64_t drop_lsn; /* Of the branch's last drop, or 0. */
    bool emptied;      /* True if an undo or a drop removed copied data from the branch. */
    bool unexplained;  /* True if compaction has discarded the cause of a deletion. */
    bool suspect;      /* True if that cause may be an undo or a drop that left the marks. */
};

/* Looks for the marks of the copy, and adds the missing ones to the batch. */
meshsync_status msy_losses_marks(struct msy_losses *losses);
/* Notes a key or a set element that the merge deletes. Release 0.3 leaves the marks alone, so this
 * reads the histories of a sample. */
meshsync_status msy_losses_key(struct msy_losses *losses, const meshsync_path *path);
/* Returns E_REFUSED for deletions from an emptied branch, or beyond the guard of `policy`. */
meshsync_status msy_losses_check(const struct msy_losses *losses, const meshsync_policy *policy);

#endif
