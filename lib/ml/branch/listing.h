/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the conflicts of a merge and passes them to the caller, each once and in order of path. */
#ifndef MSY_ML_BRANCH_LISTING_H
#define MSY_ML_BRANCH_LISTING_H

#include <meshsync/branch.h>

#include "ml/branch/contests.h"

/* Set the first two members, and the rest to zero. */
struct msy_branch_listing {
    const struct msy_contests *contests;
    const meshsync_branch_merge_options *options; /* NULL to count only. */
    size_t next;                                  /* The first contest that is not listed yet. */
    uint64_t count;
};

/* Lists the contests before a path, and then the path. `rows` has its cells, or is NULL. A NULL
 * path lists the remaining contests. */
meshsync_status msy_branch_list(struct msy_branch_listing *listing, const meshsync_path *path,
                                const struct msy_cells_merge *rows);

#endif
