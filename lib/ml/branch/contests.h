/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the conflicts that a comparison of the values that each side reads would miss: concurrent
 * writes within one side, and values in a column that the other side has dropped.
 */
#ifndef MSY_ML_BRANCH_CONTESTS_H
#define MSY_ML_BRANCH_CONTESTS_H

#include "ml/branch/base.h"

struct msy_contest {
    meshsync_path path;
    meshsync_bytes column; /* The stored name, or empty for the whole value. */
    bool conflicts;
    bool awaits;    /* True if the row is compared only once its concurrent edits are merged. */
    bool in_target; /* True if a write of the path would discard a concurrent value. */
    bool in_cell;   /* The same for a write of the column, whereas the rest can be written. */
};

/* Set the first group of members, and the rest to zero. */
struct msy_contests {
    struct msy_base *base;
    struct msy_side *branch;
    int32_t prefer;
    bool has_merged; /* True if the call has already merged the concurrent edits that it can. */

    struct msy_contest *items; /* In order of path. */
    size_t count, capacity;
    struct msy_ml_arena arena;
    bool merges_branch, merges_target; /* True if that side has rows that await a merge. */
    uint64_t changes;                  /* Those of the rows that will then change the target. */
};

/* Reads all keys of both sides. Returns E_REFUSED if the preferred side has values in a column
 * that the other has dropped. */
meshsync_status msy_contests_find(struct msy_contests *contests);
/* Returns the combined flags of a path's items. */
struct msy_contest msy_contests_at(const struct msy_contests *contests, const meshsync_path *path);
/* Keeps the target's side in the cells that have concurrent values there. */
void msy_contests_spare(const struct msy_contests *contests, struct msy_cells_merge *rows);
/* Records the branch's drops as merged, so that the target can undo one. */
meshsync_status msy_contests_settle(const struct msy_contests *contests,
                                    struct msy_branch_batch *batch);
void msy_contests_close(struct msy_contests *contests);

#endif
