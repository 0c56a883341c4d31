/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The base of a merge: for each path, what the branch had when that path was last merged. It is the
 * tag NAME.base, overlaid with the records of merges. See docs/internals/branches.md.
 */
#ifndef MSY_ML_BRANCH_BASE_H
#define MSY_ML_BRANCH_BASE_H

#include "ml/branch/cells.h"
#include "ml/branch/registry.h"

struct msy_base_record {
    meshsync_path path;
    struct msy_side_summary summary;
    uint64_t hlc;    /* The time of its merge, or 0 if that is unknown. */
    bool is_recent;  /* True if no merge of release 0.3 followed it. */
    bool is_adopted; /* True if it comes from such a merge, and is not stored yet. */
};

struct msy_base {
    const struct msy_branch_tags *tags;
    struct msy_side *target;
    struct msy_side first;           /* The branch at its tag. The caller opens it. */
    struct msy_side old;             /* The branch at the last merge of release 0.3, if any. */
    struct msy_base_record *records; /* In order of path. */
    size_t count, capacity;
    struct msy_ml_arena arena;
    bool has_marks; /* False if release 0.3 made the copy. */
    /* The number of changes by earlier releases, or 0 if the last merge knew them all. */
    uint64_t old_changes;
    /* Compaction may hide a merge of release 0.3 before this time. It is 0 if there is none. */
    uint64_t hidden_hlc;
    meshsync_sibling unmerged; /* The first edit that no such merge took. Its value is invalid. */
};

/* Reads the records from the target's snapshot. Set the first three members before. */
meshsync_status msy_base_load(struct msy_base *base, struct msy_side *branch);
void msy_base_close(struct msy_base *base);
/* Adds the items of a unit to a summary. */
meshsync_status msy_base_summarize(struct msy_base *base, const meshsync_path *path,
                                   struct msy_side_summary *summary);
/* Gets the cells of a key. An absent key is a row without cells. */
meshsync_status msy_base_cells(struct msy_base *base, const meshsync_path *path,
                               struct msy_cells_row *row);
/* Sets `unknown` if a compacted merge of release 0.3 may have covered a unit, and the target may
 * have changed it afterwards. */
meshsync_status msy_base_is_unknown(const struct msy_base *base, struct msy_side *branch,
                                    const meshsync_path *path, bool *unknown);
/* Records that the branch's item at a path, which has this summary, has been merged. */
meshsync_status msy_base_advance(const struct msy_base *base, struct msy_side *branch,
                                 const meshsync_path *path, const struct msy_side_summary *summary,
                                 struct msy_branch_batch *batch);
/* Records, at the end of a merge, that it has accounted for the changes of earlier releases. */
meshsync_status msy_base_settle(const struct msy_base *base, struct msy_branch_batch *batch);

#endif
