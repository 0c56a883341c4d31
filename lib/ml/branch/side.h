/* SPDX-License-Identifier: Apache-2.0 */
/* Reads one collection at one version, including its quarantine, for a copy or a merge. */
#ifndef MSY_ML_BRANCH_SIDE_H
#define MSY_ML_BRANCH_SIDE_H

#include <meshsync/validator.h>

#include "base/branch_records.h"
#include "ml/common/common.h"

/* What the parts of one call share. */
struct msy_branch_call {
    meshsync_space *space;
    meshsync_error *error;
    meshsync_interrupt_fn interrupt; /* May be NULL. */
    void *user;
    uint64_t steps;
};
/* Counts a step, and now and then asks whether to cancel. */
meshsync_status msy_branch_step(struct msy_branch_call *call);

/* A decoded path. It points into itself, so it cannot be copied. */
struct msy_side_path {
    meshsync_path path;
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t bytes[2 * MESHSYNC_PATH_BYTES_MAX];
};
void msy_side_path_decode(struct msy_side_path *path, meshsync_bytes encoded);
bool msy_side_path_starts(const meshsync_path *path, const meshsync_path *start);
int msy_side_path_order(const meshsync_path *a, const meshsync_path *b);

/* The values of meshsync_entry.kind. */
enum {
    MSY_SIDE_ABSENT = -1,
    MSY_SIDE_VALUE,
    MSY_SIDE_COUNTER,
    MSY_SIDE_ELEMENT,
    MSY_SIDE_CONTAINER
};

/* The data at one path. It is valid until the next read of its side. */
struct msy_side_item {
    const meshsync_path *path;
    meshsync_entry entry;
    uint64_t due_ms;
    bool keeps_due; /* True if a write of cells leaves the expiry time alone. */
};

struct msy_side {
    struct msy_branch_call *call;
    const char *name;
    int32_t type; /* enum meshsync_collection_type. */
    int32_t view; /* enum meshsync_view. */
    meshsync_snapshot *snapshot;
    meshsync_table *table; /* NULL for a set. */
    bool has_columns;
    bool has_stamps;   /* True if its rows merge by cell, so that siblings are conflicts. */
    uint64_t *dropped; /* Owned. The hashes of the stored names of dropped columns. */
    size_t dropped_count;
    uint64_t now_ms; /* Values that have expired by then are absent, even at an earlier version. */
};

/* `version` is NULL for the current state. Close the side even if this fails. */
meshsync_status msy_side_open(struct msy_side *side, struct msy_branch_call *call, const char *name,
                              const char *version);
void msy_side_close(struct msy_side *side);
/* Succeeds for an absent path too. */
meshsync_status msy_side_get(struct msy_side *side, const meshsync_path *path,
                             struct msy_side_item *item);
/* Sets *hides if reads of a path omit a different concurrent value, which neither the view nor the
 * rules have rejected. */
meshsync_status msy_side_hides(struct msy_side *side, const meshsync_path *path, bool *hides);
/* True if reads show one of the stored rows whole, as they do for rows from before an upgrade. */
bool msy_side_lacks_stamps(const struct msy_side *side, meshsync_bytes key);
/* Returns E_END to end the walk without an error. */
typedef meshsync_status (*msy_side_visit_fn)(void *user, const struct msy_side_item *item);
/* Visits the items at and below a path in order, or all items if `path` is NULL. */
meshsync_status msy_side_walk(struct msy_side *side, const meshsync_path *path,
                              msy_side_visit_fn visit, void *user);
/* Visits the item at a path, and in a map also those below it. */
meshsync_status msy_side_unit(struct msy_side *side, const meshsync_path *path,
                              msy_side_visit_fn visit, void *user);
/* Visits one group of a branch's records in the side's snapshot. */
meshsync_status msy_side_records(const struct msy_side *side, const char *branch, const char *group,
                                 msy_side_visit_fn visit, void *user);
/* Fails for an item that another collection cannot take over. */
meshsync_status msy_side_check(const struct msy_side *side, const struct msy_side_item *item);

/* Merges store these hashes, so they must never change. */
uint64_t msy_side_hash(uint64_t seed, meshsync_bytes bytes);
uint64_t msy_side_hash_path(const meshsync_path *path);
/* A number has one hash in all types, so that a column can be widened. */
uint64_t msy_side_hash_cell(uint64_t seed, const meshsync_cell *cell);
bool msy_side_is_null(const meshsync_cell *cell);

/* Returns true if the side has dropped the column whose stored name has this hash. */
bool msy_side_has_dropped(const struct msy_side *side, uint64_t column);

/* Returns the current name of a column, or its last one. It lasts as long as the side. */
meshsync_bytes msy_side_column_name(const struct msy_side *side, meshsync_bytes stored);

/* Identifies data by sums over its items: of their bytes, and of their cells. */
struct msy_side_digest {
    uint64_t stored, meaning;
};
bool msy_side_same(const struct msy_side_digest *a, const struct msy_side_digest *b);
/* Adds an item of any side to a digest. A row is read with this side's columns, so the layout
 * that it was written with does not matter. `own` tells that the item is this side's last read. */
meshsync_status msy_side_digest(struct msy_side *side, const struct msy_side_item *item, bool own,
                                struct msy_side_digest *digest);
/* Reads an item as a row, like msy_side_digest(). Returns E_TYPE if it does not fit the columns. */
meshsync_status msy_side_row(struct msy_side *side, const struct msy_side_item *item, bool own,
                             meshsync_table_row *row);

/* What one side has at some paths. `reader` and `own` are as in msy_side_digest(). */
struct msy_side_summary {
    struct msy_side *reader;
    struct msy_side_digest digest;
    uint64_t due_ms; /* The sum of the expiry times. */
    int32_t kind;    /* Of the last item. */
    bool own, exists;
};
/* A visitor that adds an item to a summary. */
meshsync_status msy_side_summarize(void *summary, const struct msy_side_item *item);
/* Adds only the item that is stored at the path itself. */
meshsync_status msy_side_leaf(struct msy_side *side, const meshsync_path *path,
                              struct msy_side_summary *summary);

#endif
