/* SPDX-License-Identifier: Apache-2.0 */
/* Splits typed rows, JSON objects and msgpack maps into cells, and merges them cell by cell. */
#ifndef MSY_ML_BRANCH_CELLS_H
#define MSY_ML_BRANCH_CELLS_H

#include "ml/branch/batch.h"

struct msy_cells_cell {
    uint64_t id, digest;             /* Of the name and of the value. */
    meshsync_bytes name, key, value; /* The name, and in an object both halves as stored. */
    bool from_branch;                /* True if the merged row has the branch's cell. */
    bool conflicts;
};

/* A zeroed struct is empty. It borrows from the item. */
struct msy_cells_row {
    struct msy_side_item item;
    struct msy_cells_cell *cells; /* In order of id. */
    size_t count;
    bool is_row, is_object;
    bool is_beyond_json; /* True if JSON cannot hold one of the cells. */
    struct msy_ml_arena arena;
};

/* True for a msgpack map, the only kind of object that can have stamps. */
bool msy_cells_is_map(const meshsync_value *value);
/* Reads row->item with the columns of `reader`. For `own`, see msy_side_digest(). */
meshsync_status msy_cells_split(struct msy_cells_row *row, struct msy_side *reader, bool own);

struct msy_cells_merge {
    struct msy_side *branch, *target;
    struct msy_cells_row base, ours, theirs;
    bool prefers_branch;
    bool conflicts, takes; /* True if a cell conflicts, and if one comes from the branch. */
};

/* Chooses a side for each cell. Returns false if the values can only be compared whole. */
bool msy_cells_choose(struct msy_cells_merge *merge);
/* Makes the cells of a base unknown where another base differs. Returns false without memory. */
bool msy_cells_intersect(struct msy_cells_row *base, const struct msy_cells_row *other);
/* Gives merge->theirs the digests of the chosen cells. Returns false without memory. */
bool msy_cells_absorb(struct msy_cells_merge *merge);
/* Returns the digest of a row's cell, or 0 if it is missing. */
uint64_t msy_cells_get(const struct msy_cells_merge *merge, const struct msy_cells_row *row,
                       uint64_t id);
/* Replaces the target's value with an object of the chosen members, in merge->ours.arena. */
meshsync_status msy_cells_join(struct msy_cells_merge *merge, meshsync_value *value);
/* Writes the chosen cells over the target's row. */
meshsync_status msy_cells_write(struct msy_cells_merge *merge, struct msy_branch_batch *batch,
                                uint64_t due_ms);

#endif
