/* SPDX-License-Identifier: Apache-2.0 */
/* Reports conflicts with their cells. See listing.h. */
#include "ml/branch/listing.h"

#include <stdlib.h>

/* The columns of one conflict. */
struct listing_columns {
    meshsync_bytes *names; /* Owned. */
    size_t count, capacity;
};

static meshsync_status listing_add(const struct msy_branch_listing *listing,
                                   struct listing_columns *columns, meshsync_bytes stored)
{
    struct msy_side *branch = listing->contests->branch, *target = listing->contests->base->target;
    if (stored.len == 0 || listing->options == NULL || listing->options->cell == NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_ml_reserve(&columns->names, &columns->capacity, columns->count + 1,
                       sizeof *columns->names, target->call->error);
    if (status == MESHSYNC_OK) {
        const meshsync_bytes name = msy_side_column_name(target, stored);
        columns->names[columns->count++] =
            name.data != stored.data ? name : msy_side_column_name(branch, stored);
    }
    return status;
}

static int listing_order(const void *a, const void *b)
{
    return msy_bytes_compare(*(const meshsync_bytes *)a, *(const meshsync_bytes *)b);
}

static meshsync_status listing_report(struct msy_branch_listing *listing, const meshsync_path *path,
                                      struct listing_columns *columns)
{
    const meshsync_branch_merge_options *options = listing->options;
    bool cancels = false;
    listing->count += 1;
    if (columns->count > 0) {
        qsort(columns->names, columns->count, sizeof *columns->names, listing_order);
    }
    for (size_t i = 0; options != NULL && i < columns->count && !cancels; i++) {
        const meshsync_bytes parts[] = {path->parts[0], columns->names[i]};
        cancels = (i == 0 || !msy_bytes_equal(columns->names[i - 1], columns->names[i])) &&
                  options->cell(options->user, &(meshsync_path){parts, 2}) != 0;
    }
    return cancels || (options != NULL && options->conflict != NULL &&
                       options->conflict(options->user, path) != 0)
               ? msy_fail(listing->contests->branch->call->error, MESHSYNC_E_CANCELLED,
                          "cancelled: nothing was written")
               : MESHSYNC_OK;
}

/* Lists one path with the contests at it. `conflicts` tells that it is a conflict without them. */
static meshsync_status listing_path(struct msy_branch_listing *listing, const meshsync_path *path,
                                    const struct msy_cells_merge *rows, bool conflicts)
{
    const struct msy_contests *contests = listing->contests;
    struct listing_columns columns = {.count = 0};
    meshsync_status status = path->parts_count == 2 && contests->base->target->has_columns
                                 ? listing_add(listing, &columns, path->parts[1])
                                 : MESHSYNC_OK;
    for (; status == MESHSYNC_OK && listing->next < contests->count &&
           msy_side_path_order(&contests->items[listing->next].path, path) == 0;
         listing->next++) {
        conflicts = conflicts || contests->items[listing->next].conflicts;
        status = listing_add(listing, &columns, contests->items[listing->next].column);
    }
    for (size_t i = 0;
         rows != NULL && i < rows->ours.count + rows->theirs.count && status == MESHSYNC_OK; i++) {
        const struct msy_cells_cell *cell =
            i < rows->ours.count ? &rows->ours.cells[i] : &rows->theirs.cells[i - rows->ours.count];
        status = cell->conflicts ? listing_add(listing, &columns, cell->name) : MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK && conflicts ? listing_report(listing, path, &columns) : status;
    free(columns.names);
    return status;
}

meshsync_status msy_branch_list(struct msy_branch_listing *listing, const meshsync_path *path,
                                const struct msy_cells_merge *rows)
{
    const struct msy_contests *contests = listing->contests;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && listing->next < contests->count &&
           (path == NULL || msy_side_path_order(&contests->items[listing->next].path, path) < 0)) {
        status = listing_path(listing, &contests->items[listing->next].path, NULL, false);
    }
    return status == MESHSYNC_OK && path != NULL ? listing_path(listing, path, rows, true) : status;
}
