/* SPDX-License-Identifier: Apache-2.0 */
/* Searches both sides of a merge for hidden values. See contests.h. */
#include "ml/branch/contests.h"

#include <stdlib.h>
#include <string.h>

#include "ml/branch/conflicts.h"

/* The search of one side. */
struct contest_search {
    struct msy_contests *contests;
    struct msy_side *side, *other;
    uint64_t *dropped; /* Owned. The columns that only the other side has dropped. */
    size_t dropped_count;
    struct msy_cells_merge rows;
};

static bool contest_copy(struct msy_contests *contests, meshsync_bytes *bytes)
{
    uint8_t *copy = msy_ml_arena_alloc(&contests->arena, bytes->len + 1);
    if (copy != NULL) {
        bytes->data = bytes->len > 0 ? memcpy(copy, bytes->data, bytes->len) : copy;
    }
    return copy != NULL;
}

static meshsync_status contest_add(struct msy_contests *contests, struct msy_contest item)
{
    meshsync_error *error = contests->branch->call->error;
    meshsync_bytes *parts =
        msy_ml_arena_alloc(&contests->arena, item.path.parts_count * sizeof *parts);
    bool good = parts != NULL && contest_copy(contests, &item.column);
    for (size_t i = 0; good && i < item.path.parts_count; i++) {
        parts[i] = item.path.parts[i];
        good = contest_copy(contests, &parts[i]);
    }
    item.path.parts = parts;
    const meshsync_status status = good ? msy_ml_reserve(&contests->items, &contests->capacity,
                                                         contests->count + 1, sizeof item, error)
                                        : msy_ml_no_memory(error);
    if (status == MESHSYNC_OK) {
        contests->items[contests->count++] = item;
    }
    return status;
}

/* Adds an item for each cell of the row that conflicts. */
static meshsync_status contest_add_cells(struct msy_contests *contests, struct msy_contest item,
                                         const struct msy_cells_row *row)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < row->count && status == MESHSYNC_OK; i++) {
        item.column = row->cells[i].name;
        status = row->cells[i].conflicts ? contest_add(contests, item) : MESHSYNC_OK;
    }
    return status;
}

static void contest_clear_rows(struct contest_search *search)
{
    struct msy_cells_merge *rows = &search->rows;
    msy_ml_arena_fini(&rows->base.arena);
    msy_ml_arena_fini(&rows->ours.arena);
    msy_ml_arena_fini(&rows->theirs.arena);
    *rows = (struct msy_cells_merge){.branch = search->contests->branch,
                                     .target = search->contests->base->target};
}

/* Sets *changed if a side has another value than the base at a path. */
static meshsync_status contest_differs(const struct msy_contests *contests, struct msy_side *side,
                                       const meshsync_path *path, bool *changed)
{
    struct msy_side_summary base = {.reader = contests->base->target}, own = base;
    meshsync_status status = msy_base_summarize(contests->base, path, &base);
    status = status == MESHSYNC_OK ? msy_side_unit(side, path, msy_side_summarize, &own) : status;
    *changed = !msy_side_same(&base.digest, &own.digest);
    return status;
}

/* ---- Concurrent writes ---- */

/* Reads a row with the concurrent edits that it hides. Sets *conflicts if it cannot have all. */
static meshsync_status contest_read(struct msy_side *side, const meshsync_path *path, bool hides,
                                    struct msy_cells_row *row, struct msy_side *reader,
                                    bool *conflicts)
{
    meshsync_status status = msy_side_get(side, path, &row->item);
    if (status == MESHSYNC_OK) {
        status = hides ? msy_conflicts_preview(side, row) : msy_cells_split(row, reader, false);
    }
    *conflicts = status == MESHSYNC_E_CONFLICT;
    return *conflicts ? MESHSYNC_OK : status;
}

/* Compares two rows as they will be once each has merged its concurrent edits. */
static meshsync_status contest_compare(struct contest_search *search, const meshsync_path *path)
{
    struct msy_contests *contests = search->contests;
    struct msy_cells_merge *rows = &search->rows;
    meshsync_status status = msy_base_cells(contests->base, path, &rows->base);
    const bool adds = rows->theirs.item.entry.kind == MSY_SIDE_ABSENT && rows->base.is_row &&
                      rows->base.count == 0;
    const bool conflicts = !adds && (!msy_cells_choose(rows) || rows->conflicts);
    const struct msy_contest item = {.path = *path, .conflicts = conflicts, .awaits = true};
    contests->changes += !conflicts && (adds || rows->takes);
    status = status == MESHSYNC_OK ? contest_add(contests, item) : status;
    status = status == MESHSYNC_OK ? contest_add_cells(contests, item, &rows->ours) : status;
    return status == MESHSYNC_OK ? contest_add_cells(contests, item, &rows->theirs) : status;
}

/* With stamps, a write keeps the target's conflicts in the cells that it does not set. */
static meshsync_status contest_target_cells(struct contest_search *search,
                                            const meshsync_path *path)
{
    struct msy_cells_merge *rows = &search->rows;
    const meshsync_status status = msy_base_cells(search->contests->base, path, &rows->base);
    for (size_t i = 0; i < rows->theirs.count; i++) {
        struct msy_cells_cell *cell = &rows->theirs.cells[i];
        cell->conflicts &= !rows->base.is_row || msy_cells_get(rows, &rows->ours, cell->id) !=
                                                     msy_cells_get(rows, &rows->base, cell->id);
    }
    const struct msy_contest item = {.path = *path, .conflicts = true, .in_cell = true};
    return status == MESHSYNC_OK ? contest_add_cells(search->contests, item, &rows->theirs)
                                 : status;
}

static meshsync_status contest_row(struct contest_search *search, const meshsync_path *path,
                                   bool in_branch, bool in_target)
{
    struct msy_contests *contests = search->contests;
    struct msy_cells_merge *rows = &search->rows;
    struct msy_contest item = {.path = *path, .conflicts = true};
    bool stuck = false;
    contest_clear_rows(search);
    meshsync_status status =
        contest_read(rows->branch, path, in_branch, &rows->ours, rows->target, &stuck);
    if (status == MESHSYNC_OK) {
        status = contest_read(rows->target, path, in_target, &rows->theirs, rows->target,
                              &item.in_target);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (item.in_target && rows->target->has_stamps && rows->ours.is_row && rows->theirs.is_row &&
        (msy_cells_is_map(&rows->theirs.item.entry.value)
             ? msy_cells_is_map(&rows->ours.item.entry.value) &&
                   !msy_side_lacks_stamps(rows->target, path->parts[0])
             : rows->target->has_columns && !rows->ours.is_object)) {
        item.in_target = false;
        status = contest_target_cells(search, path);
        status = status == MESHSYNC_OK && in_branch ? contest_add(contests, item) : status;
        return status == MESHSYNC_OK ? contest_add_cells(contests, item, &rows->ours) : status;
    }
    contests->merges_branch |= in_branch && !stuck && !contests->has_merged;
    contests->merges_target |= in_target && !item.in_target && !contests->has_merged;
    if (!stuck && !item.in_target && !contests->has_merged) {
        return contest_compare(search, path);
    }
    item.in_target = in_target;
    status = contest_add(contests, item);
    status = status == MESHSYNC_OK ? contest_add_cells(contests, item, &rows->ours) : status;
    return status == MESHSYNC_OK ? contest_add_cells(contests, item, &rows->theirs) : status;
}

/* The target's concurrent values matter only where the branch has changed something. */
static meshsync_status contest_siblings(struct contest_search *search, const meshsync_path *path)
{
    struct msy_contests *contests = search->contests;
    struct msy_side *branch = contests->branch, *target = contests->base->target;
    bool in_branch = false, in_target = false, changed = true;
    meshsync_status status = msy_side_hides(branch, path, &in_branch);
    status = status == MESHSYNC_OK ? msy_side_hides(target, path, &in_target) : status;
    if (status != MESHSYNC_OK || (search->side == branch ? !in_branch : in_branch || !in_target)) {
        return status;
    }
    status = in_branch ? MESHSYNC_OK : contest_differs(contests, branch, path, &changed);
    if (status != MESHSYNC_OK || !changed) {
        return status;
    }
    return target->type == MESHSYNC_REGISTER
               ? contest_row(search, path, in_branch, in_target)
               : contest_add(contests, (struct msy_contest){.path = *path,
                                                            .conflicts = true,
                                                            .in_target = in_target});
}

/* ---- Dropped columns ---- */

static meshsync_status contest_add_dropped(struct contest_search *search, const meshsync_path *path,
                                           meshsync_bytes column)
{
    struct msy_contests *contests = search->contests;
    const bool by_branch = search->other == contests->branch;
    if (contests->prefer == (by_branch ? MESHSYNC_PREFER_TARGET : MESHSYNC_PREFER_BRANCH)) {
        const meshsync_bytes name = msy_side_column_name(search->other, column);
        return msy_fail(search->side->call->error, MESHSYNC_E_REFUSED,
                        "\"%s\" has dropped the column \"%.*s\", in which \"%s\" has new values, "
                        "so nothing was written: undo the drop to keep them, or else prefer the %s",
                        search->other->name, (int)(name.len < 64 ? name.len : 64),
                        (const char *)name.data, search->side->name,
                        by_branch ? "branch" : "target");
    }
    return contest_add(contests,
                       (struct msy_contest){.path = *path, .column = column, .conflicts = true});
}

static bool contest_is_dropped(const struct contest_search *search, uint64_t column)
{
    bool found = false;
    for (size_t i = 0; i < search->dropped_count; i++) {
        found = found || search->dropped[i] == column;
    }
    return found;
}

static meshsync_status contest_dropped_cells(struct contest_search *search,
                                             const struct msy_side_item *item)
{
    struct msy_cells_merge *rows = &search->rows;
    contest_clear_rows(search);
    rows->ours.item = *item;
    meshsync_status status = msy_cells_split(&rows->ours, rows->target, false);
    if (status == MESHSYNC_OK) {
        status = msy_base_cells(search->contests->base, item->path, &rows->base);
    }
    for (size_t i = 0; i < rows->ours.count && status == MESHSYNC_OK; i++) {
        const struct msy_cells_cell *cell = &rows->ours.cells[i];
        const uint64_t digest = msy_cells_get(rows, &rows->ours, cell->id);
        if (contest_is_dropped(search, cell->id) && digest != 0 &&
            digest != msy_cells_get(rows, &rows->base, cell->id)) {
            status = contest_add_dropped(search, item->path, cell->name);
        }
    }
    return status;
}

static meshsync_status contest_dropped_field(struct contest_search *search,
                                             const meshsync_path *path)
{
    bool changed = false;
    const meshsync_status status =
        path->parts_count == 2 && contest_is_dropped(search, msy_side_hash(0, path->parts[1]))
            ? contest_differs(search->contests, search->side, path, &changed)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK && changed ? contest_add_dropped(search, path, path->parts[1])
                                            : status;
}

/* The record that a merge has carried a drop to the target. It points into itself. */
struct contest_mark {
    meshsync_path path;
    meshsync_bytes parts[3];
    uint8_t column[8];
};

/* Sets *is_new if the branch's drop of a column is neither in its base nor in the target. */
static meshsync_status contest_drop_is_new(const struct msy_contests *contests, uint64_t column,
                                           struct contest_mark *mark, bool *is_new)
{
    const struct msy_side *target = contests->base->target;
    meshsync_entry entry;
    msy_put_be64(mark->column, column);
    mark->parts[0] = meshsync_bytes_of(contests->branch->name);
    mark->parts[1] = meshsync_bytes_of(MSY_BRANCHES_DROPPED);
    mark->parts[2] = msy_bytes(mark->column, sizeof mark->column);
    mark->path = (meshsync_path){mark->parts, 3};
    const meshsync_status status =
        meshsync_get(target->snapshot, MSY_BRANCHES, &mark->path, &entry, target->call->error);
    *is_new =
        status == MESHSYNC_E_NOT_FOUND && !msy_side_has_dropped(&contests->base->first, column);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_contests_settle(const struct msy_contests *contests,
                                    struct msy_branch_batch *batch)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < contests->branch->dropped_count && status == MESHSYNC_OK; i++) {
        struct contest_mark mark;
        bool is_new = false;
        status = contest_drop_is_new(contests, contests->branch->dropped[i], &mark, &is_new);
        if (status == MESHSYNC_OK && is_new) {
            status = msy_branch_batch_record(batch, &mark.path, msy_bytes(NULL, 0));
        }
    }
    return status;
}

/* ---- The search ---- */

static meshsync_status contest_visit(void *user, const struct msy_side_item *item)
{
    struct contest_search *search = user;
    const bool siblings = item->entry.siblings_count > 1;
    meshsync_status status = MESHSYNC_OK;
    if (item->entry.kind != MSY_SIDE_VALUE) {
        return MESHSYNC_OK;
    }
    if (search->dropped_count > 0) {
        status = search->side->type == MESHSYNC_REGISTER
                     ? contest_dropped_cells(search, item)
                     : contest_dropped_field(search, item->path);
    }
    return status == MESHSYNC_OK && siblings ? contest_siblings(search, item->path) : status;
}

static meshsync_status contest_search(struct msy_contests *contests, struct msy_side *side,
                                      struct msy_side *other)
{
    struct contest_search search = {.contests = contests, .side = side, .other = other};
    search.dropped = calloc(other->dropped_count + 1, sizeof *search.dropped);
    if (search.dropped == NULL) {
        return msy_ml_no_memory(side->call->error);
    }
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < other->dropped_count && status == MESHSYNC_OK; i++) {
        struct contest_mark mark;
        bool is_new = !msy_side_has_dropped(side, other->dropped[i]);
        if (is_new && other == contests->branch) {
            status = contest_drop_is_new(contests, other->dropped[i], &mark, &is_new);
        }
        search.dropped[search.dropped_count] = other->dropped[i];
        search.dropped_count += is_new;
    }
    status = status == MESHSYNC_OK ? msy_side_walk(side, NULL, contest_visit, &search) : status;
    contest_clear_rows(&search);
    free(search.dropped);
    return status;
}

static int contest_order(const void *a, const void *b)
{
    return msy_side_path_order(&((const struct msy_contest *)a)->path,
                               &((const struct msy_contest *)b)->path);
}

meshsync_status msy_contests_find(struct msy_contests *contests)
{
    struct msy_side *branch = contests->branch, *target = contests->base->target;
    if (target->type != MESHSYNC_REGISTER && !target->has_columns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = contest_search(contests, branch, target);
    status = status == MESHSYNC_OK ? contest_search(contests, target, branch) : status;
    if (contests->count > 0) {
        qsort(contests->items, contests->count, sizeof *contests->items, contest_order);
    }
    return status;
}

/* Returns the position of the first item at a path, and gets the end of those items. */
static size_t contest_seek(const struct msy_contests *contests, const meshsync_path *path,
                           size_t *end)
{
    size_t low = 0;
    for (size_t high = contests->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (msy_side_path_order(&contests->items[middle].path, path) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *end = low;
    while (*end < contests->count && msy_side_path_order(&contests->items[*end].path, path) == 0) {
        *end += 1;
    }
    return low;
}

struct msy_contest msy_contests_at(const struct msy_contests *contests, const meshsync_path *path)
{
    struct msy_contest all = {.path = *path};
    size_t end = 0;
    for (size_t i = contest_seek(contests, path, &end); i < end; i++) {
        all.conflicts |= contests->items[i].conflicts;
        all.awaits |= contests->items[i].awaits;
        all.in_target |= contests->items[i].in_target;
    }
    return all;
}

void msy_contests_spare(const struct msy_contests *contests, struct msy_cells_merge *rows)
{
    size_t end = 0;
    const size_t first = contest_seek(contests, rows->ours.item.path, &end);
    rows->takes = false;
    for (size_t i = 0; i < rows->ours.count + rows->theirs.count; i++) {
        struct msy_cells_cell *cell =
            i < rows->ours.count ? &rows->ours.cells[i] : &rows->theirs.cells[i - rows->ours.count];
        for (size_t k = first; k < end; k++) {
            cell->from_branch &= !contests->items[k].in_cell ||
                                 !msy_bytes_equal(contests->items[k].column, cell->name);
        }
        rows->takes |= cell->from_branch;
    }
}

void msy_contests_close(struct msy_contests *contests)
{
    free(contests->items);
    msy_ml_arena_fini(&contests->arena);
    *contests = (struct msy_contests){.count = 0};
}
