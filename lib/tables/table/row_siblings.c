/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A three-way merge for partial writes. It starts with the last writer's row, and takes each cell
 * that only another sibling has changed since their common ancestors in the log.
 */
#include "table/row_siblings.h"

#include "table/ancestors.h"
#include "table/cell_same.h"

/* What the common ancestors of two rows say about a cell in which they differ. */
enum { SIBLINGS_OURS_CHANGED = 1, SIBLINGS_THEIRS_CHANGED = 2 };

struct siblings_merge {
    const struct msy_row_write *write;
    meshsync_sibling items[MESHSYNC_ANCESTORS_MAX]; /* The latest comes first. */
    uint32_t count;
    struct msy_row_reader theirs, base;
};

static meshsync_status siblings_refuse(const struct msy_row_write *write, const char *column,
                                       const char *cause, meshsync_error *error)
{
    return msy_row_fail(&write->table->stored, column, MESHSYNC_E_STATE, cause, error);
}

/* Lists the siblings among which the rules have no preference, and merges their expiry times. */
static meshsync_status siblings_list(struct siblings_merge *merge, uint64_t *due_ms,
                                     meshsync_error *error)
{
    const struct msy_row_write *write = merge->write;
    struct msy_view *view = &write->rows->view;
    meshsync_status status = msy_view_sibling(view, 0, &merge->items[0], NULL); /* Sorts them. */
    const uint32_t all = view->siblings_count;
    uint32_t lasting = 0;
    status = status == MESHSYNC_OK ? msy_merge_prefer(view) : status;
    const uint32_t count = view->siblings_count;
    *due_ms = 0;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const uint32_t index = count - 1 - i;
        meshsync_bytes payload;
        meshsync_value value;
        status =
            msy_control_payload(view->txn, &view->leaf.entries[view->order[index].entry], &payload);
        const uint64_t own_ms = status == MESHSYNC_OK ? msy_value_decode_timed(payload, &value) : 0;
        lasting += own_ms == 0;
        *due_ms = own_ms != 0 && (*due_ms == 0 || own_ms < *due_ms) ? own_ms : *due_ms;
        if (status == MESHSYNC_OK && i < MESHSYNC_ANCESTORS_MAX) {
            status = msy_merge_sibling(view, index, &merge->items[i]);
        }
    }
    view->ordered = view->ordered && count == all;
    view->siblings_count = all;
    merge->count = count;
    if (status != MESHSYNC_OK) {
        return msy_row_fail(&write->table->stored, NULL, status, NULL, error);
    }
    return write->keeps_expiry && lasting > 0 && lasting < count
               ? siblings_refuse(write, NULL,
                                 "nodes wrote the row concurrently, with and without an expiry "
                                 "time: give this write a TTL, or turn it off",
                                 error)
               : MESHSYNC_OK;
}

static bool siblings_is_kept(const struct msy_row_write *write, const char *name)
{
    for (uint32_t i = 0; i < write->count; i++) {
        if (write->roles[i] != MSY_CELL_KEPT && strcmp(write->cells[i].name, name) == 0) {
            return false;
        }
    }
    return true;
}

/* Gets the cell of a row that has the same name as `other`. It is missing if the row lacks it. */
static meshsync_status siblings_cell(struct msy_row_reader *row, const meshsync_cell *other,
                                     meshsync_cell *cell)
{
    uint32_t place = 0;
    const meshsync_status status = msy_row_place(row, msy_key_name(other->name), true, &place);
    *cell = status == MESHSYNC_OK ? row->cells[place] : (meshsync_cell){.name = NULL};
    cell->name = other->name;
    return status;
}

static meshsync_status siblings_same(struct msy_row_reader *row, const meshsync_cell *other,
                                     bool *same)
{
    meshsync_cell cell;
    const meshsync_status status = siblings_cell(row, other, &cell);
    return status == MESHSYNC_OK ? msy_cell_same(&cell, other, &row->arena, same) : status;
}

/* Reads a sibling into merge->theirs, and gives table->stored a place for each of its cells. */
static meshsync_status siblings_read(struct siblings_merge *merge, const meshsync_sibling *sibling,
                                     meshsync_error *error)
{
    const struct msy_row_write *write = merge->write;
    const struct msy_table_view at = {&write->rows->view, write->txn};
    struct msy_row_reader *ours = &write->table->stored, *theirs = &merge->theirs;
    meshsync_status status = msy_row_begin(theirs, write->key, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The result borrows these cells, so they must outlast the reading of the next sibling. */
    const struct msy_arena own = theirs->arena;
    theirs->arena = ours->arena;
    status = msy_row_from_value(theirs, at, &sibling->value, sibling->lsn, error);
    ours->arena = theirs->arena;
    theirs->arena = own;
    for (uint32_t i = 0; i < theirs->count && status == MESHSYNC_OK; i++) {
        meshsync_cell unused;
        status = siblings_cell(ours, &theirs->cells[i], &unused);
        status = status == MESHSYNC_OK ? status : msy_row_fail(ours, NULL, status, NULL, error);
    }
    return status == MESHSYNC_OK && !theirs->is_row
               ? siblings_refuse(write, NULL,
                                 "a node concurrently wrote a value that is not a row: replace the "
                                 "whole row",
                                 error)
               : status;
}

/* Notes, for each cell, which sides differ from an ancestor of sibling `index` and the later ones.
 * If the ancestors are unknown, both sides count as changed. */
static meshsync_status siblings_compare(struct siblings_merge *merge, uint32_t index,
                                        uint8_t *changed, meshsync_error *error)
{
    const struct msy_row_write *write = merge->write;
    const struct msy_table_view at = {&write->rows->view, write->txn};
    struct msy_row_reader *ours = &write->table->stored;
    meshsync_ancestry ancestry = {.siblings = merge->items, .siblings_count = index + 1};
    meshsync_status status = msy_ancestors_find(write->table, msy_txn_rows_past(write->txn),
                                                write->path, at.view->leaf.last_lsn, &ancestry);
    memset(changed, 0, ours->count);
    /* Rows that were inserted independently have the empty row as their ancestor. */
    for (size_t i = 0; status == MESHSYNC_OK && (i == 0 || i < ancestry.ancestors_count); i++) {
        status = msy_row_begin(&merge->base, write->key, NULL);
        if (status == MESHSYNC_OK && ancestry.ancestors_count > 0) {
            status = msy_row_from_value(&merge->base, at, &ancestry.ancestors[i], 0, NULL);
        }
        for (uint32_t k = 0; k < ours->count && status == MESHSYNC_OK; k++) {
            bool same[2] = {false, false};
            meshsync_cell theirs;
            status = siblings_cell(&merge->theirs, &ours->cells[k], &theirs);
            if (status == MESHSYNC_OK) {
                status = siblings_same(&merge->base, &ours->cells[k], &same[0]);
            }
            status =
                status == MESHSYNC_OK ? siblings_same(&merge->base, &theirs, &same[1]) : status;
            changed[k] |= (uint8_t)((same[0] ? 0 : SIBLINGS_OURS_CHANGED) |
                                    (same[1] ? 0 : SIBLINGS_THEIRS_CHANGED));
        }
    }
    if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_TYPE) {
        memset(changed, SIBLINGS_OURS_CHANGED | SIBLINGS_THEIRS_CHANGED, ours->count);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? status : msy_row_fail(ours, NULL, status, NULL, error);
}

static meshsync_status siblings_absorb(struct siblings_merge *merge, uint32_t index,
                                       meshsync_error *error)
{
    const struct msy_row_write *write = merge->write;
    struct msy_row_reader *ours = &write->table->stored;
    meshsync_status status = siblings_read(merge, &merge->items[index], error);
    uint8_t *changed = msy_arena_take(&write->table->write_arena, ours->count + 1);
    if (status == MESHSYNC_OK && changed == NULL) {
        return msy_row_fail(ours, NULL, MESHSYNC_E_NO_MEMORY, NULL, error);
    }
    status = status == MESHSYNC_OK ? siblings_compare(merge, index, changed, error) : status;
    for (uint32_t i = 0; i < ours->count && status == MESHSYNC_OK; i++) {
        const meshsync_cell cell = ours->cells[i];
        bool settled = true;
        if (changed[i] == SIBLINGS_THEIRS_CHANGED) {
            status = siblings_cell(&merge->theirs, &cell, &ours->cells[i]);
        } else if ((changed[i] & SIBLINGS_THEIRS_CHANGED) != 0 &&
                   msy_names_current(&write->table->catalog, cell.name) != NULL &&
                   siblings_is_kept(write, cell.name)) {
            status = siblings_same(&merge->theirs, &cell, &settled);
        }
        if (status != MESHSYNC_OK) {
            return msy_row_fail(ours, NULL, status, NULL, error);
        }
        if (!settled) {
            return siblings_refuse(write, cell.name,
                                   "nodes wrote different values concurrently, and this write "
                                   "would discard one: set this column as well",
                                   error);
        }
    }
    return status;
}

meshsync_status msy_row_merge_siblings(const struct msy_row_write *write, uint64_t *due_ms,
                                       meshsync_error *error)
{
    meshsync_table *table = write->table;
    const int32_t view = write->rows->view.schema.view;
    if (view == MESHSYNC_VIEW_MAX || view == MESHSYNC_VIEW_MIN || view == MESHSYNC_VIEW_CUSTOM) {
        return MESHSYNC_OK; /* The view has settled the conflict. */
    }
    struct siblings_merge *merge = msy_arena_take(&table->write_arena, sizeof *merge);
    if (merge == NULL) {
        return msy_row_fail(&table->stored, NULL, MESHSYNC_E_NO_MEMORY, NULL, error);
    }
    merge->write = write;
    meshsync_status status = siblings_list(merge, due_ms, error);
    if (status != MESHSYNC_OK || msy_row_write_is_whole(write)) {
        return status;
    }
    if (merge->count > MESHSYNC_ANCESTORS_MAX) {
        return siblings_refuse(write, NULL,
                               "too many nodes wrote the row concurrently to merge their edits: "
                               "replace the whole row",
                               error);
    }
    msy_row_reader_init(&merge->theirs, &table->catalog);
    msy_row_reader_init(&merge->base, &table->catalog);
    merge->theirs.as_written = merge->base.as_written = table->stored.as_written;
    for (uint32_t i = 1; i < merge->count && status == MESHSYNC_OK; i++) {
        status = siblings_absorb(merge, i, error);
    }
    msy_row_reader_fini(&merge->theirs);
    msy_row_reader_fini(&merge->base);
    return status;
}
