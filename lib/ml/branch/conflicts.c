/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_conflicts_merge(). It starts with the last writer's row, and merges each
 * other sibling into that as if it were a branch.
 */
#include "ml/branch/conflicts.h"

#include <meshsync/branch.h>

#include <stdlib.h>
#include <string.h>

#include "base/text_note.h"

struct resolver {
    struct msy_branch_call call;
    meshsync_branch_merge_options options;
    meshsync_branch_report report;
    struct msy_side side;
    struct msy_branch_batch batch;
    /* A handle holds only one decoded row, so each sibling needs its own. */
    meshsync_table *readers[MESHSYNC_ANCESTORS_MAX];

    /* The row that is being merged. */
    struct msy_side_path path;
    struct msy_side_item item;
    meshsync_sibling siblings[MESHSYNC_ANCESTORS_MAX]; /* The latest comes first. */
    struct msy_cells_row rows[MESHSYNC_ANCESTORS_MAX];
    uint32_t count;
    struct msy_cells_merge merge; /* `theirs` is the result so far. */
};

static meshsync_status resolve_split(struct resolver *at, struct msy_cells_row *row,
                                     meshsync_value value)
{
    *row = (struct msy_cells_row){.item = {.path = at->item.path, .entry.value = value},
                                  .arena = row->arena};
    return msy_cells_split(row, &at->side, false);
}

/* Sets at->merge.base to the base of a sibling and those before it. */
static meshsync_status resolve_base(struct resolver *at, uint32_t index)
{
    struct msy_cells_merge *merge = &at->merge;
    meshsync_ancestry ancestry = {.size = sizeof ancestry,
                                  .key = at->path.parts[0],
                                  .siblings = at->siblings,
                                  .siblings_count = index + 1};
    struct msy_cells_row other = {.count = 0};
    /* Reads have already merged rows with stamps, so what still differs is in conflict. */
    meshsync_status status = at->side.has_stamps && !msy_side_lacks_stamps(&at->side, ancestry.key)
                                 ? MESHSYNC_E_FORGOTTEN
                                 : meshsync_table_ancestors(at->side.table, at->side.snapshot,
                                                            &ancestry, at->call.error);
    merge->base = (struct msy_cells_row){.is_row = true, .arena = merge->base.arena};
    if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_LIMIT) {
        /* With this base, every difference between the two sides is a conflict. */
        status = resolve_split(at, &merge->base, at->siblings[index].value);
        return status == MESHSYNC_OK && !msy_cells_intersect(&merge->base, &merge->theirs)
                   ? msy_ml_no_memory(at->call.error)
                   : status;
    }
    for (size_t i = 0; i < ancestry.ancestors_count && status == MESHSYNC_OK; i++) {
        status = resolve_split(at, i == 0 ? &merge->base : &other, ancestry.ancestors[i]);
        if (status == MESHSYNC_OK && i > 0 && !msy_cells_intersect(&merge->base, &other)) {
            status = msy_ml_no_memory(at->call.error);
        }
    }
    msy_ml_arena_fini(&other.arena);
    return status;
}

/* Returns E_CONFLICT if the sibling is no row. Cells that conflict are marked in the result. */
static meshsync_status resolve_sibling(struct resolver *at, uint32_t index)
{
    struct msy_cells_merge *merge = &at->merge;
    meshsync_value joined = merge->theirs.item.entry.value;
    meshsync_status status = resolve_split(at, &merge->ours, at->siblings[index].value);
    status = status == MESHSYNC_OK ? resolve_base(at, index) : status;
    if (status != MESHSYNC_OK || !msy_cells_choose(merge)) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_CONFLICT;
    }
    if (merge->conflicts || !merge->ours.is_object || !merge->theirs.is_object) {
        return msy_cells_absorb(merge) ? MESHSYNC_OK : msy_ml_no_memory(at->call.error);
    }
    status = msy_cells_join(merge, &joined);
    return status == MESHSYNC_OK ? resolve_split(at, &merge->theirs, joined) : status;
}

/* Adds the cells of one sibling that the result has, unless an earlier one has provided them. */
static meshsync_status resolve_collect(struct resolver *at, uint32_t index, meshsync_cell *cells,
                                       size_t *count)
{
    const meshsync_table_options options = {.size = sizeof options,
                                            .naming = MESHSYNC_NAMING_STORED};
    const struct msy_cells_merge *merge = &at->merge;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status = resolve_split(at, &at->rows[index], at->siblings[index].value);
    if (status == MESHSYNC_OK && at->readers[index] == NULL) {
        status = meshsync_table_open(at->call.space, at->side.name, &options, &at->readers[index],
                                     at->call.error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_table_decode(at->readers[index], at->side.snapshot, at->item.path,
                                       &at->siblings[index], &row, at->call.error);
    }
    for (size_t i = 0; i < row.cells_count && status == MESHSYNC_OK; i++) {
        const char *name = row.cells[i].name;
        const uint64_t id = msy_side_hash(0, meshsync_bytes_of(name));
        const uint64_t wanted = msy_cells_get(merge, &merge->theirs, id);
        /* A cell that the result lacks is cleared by the first sibling that has it. */
        uint32_t first = 0;
        for (; first <= index; first++) {
            const uint64_t own = msy_cells_get(merge, &at->rows[first], id);
            if (own != 0 && (own == wanted || wanted == 0)) {
                break;
            }
        }
        if (first == index && *count < merge->theirs.count) {
            cells[(*count)++] = wanted != 0 ? row.cells[i] : meshsync_cell_null(name);
        }
    }
    return status;
}

static meshsync_status resolve_write(struct resolver *at, bool whole)
{
    struct msy_cells_row *result = &at->merge.theirs;
    meshsync_cell *cells = msy_ml_arena_alloc(&result->arena, (result->count + 1) * sizeof *cells);
    meshsync_table_write row = {
        .size = sizeof row,
        .key = at->path.parts[0],
        .cells = cells,
        .condition = {.context = at->item.entry.context, .kind = MESHSYNC_IF_CONTEXT},
        .mode = MESHSYNC_ROW_UPDATE};
    meshsync_status status =
        cells != NULL ? msy_branch_batch_between(&at->batch) : msy_ml_no_memory(at->call.error);
    at->item.entry.value = result->item.entry.value;
    if (status != MESHSYNC_OK || whole) {
        return status == MESHSYNC_OK ? msy_branch_batch_put(&at->batch, &at->item, &row.condition)
                                     : status;
    }
    for (uint32_t i = 0; i < at->count && status == MESHSYNC_OK; i++) {
        at->item.entry.value.bytes.len +=
            i > 0 ? at->siblings[i].value.bytes.len : 0; /* A bound. */
        status = resolve_collect(at, i, cells, &row.cells_count);
    }
    status = status == MESHSYNC_OK ? msy_branch_batch_prepare(&at->batch, &at->item) : status;
    return status == MESHSYNC_OK
               ? meshsync_table_put(at->side.table, at->batch.txn, &row, at->call.error)
               : status;
}

/* Reads the siblings of at->item, and sets *equal if they all have the same value. */
static meshsync_status resolve_read(struct resolver *at, bool *equal)
{
    meshsync_bytes *context = &at->item.entry.context;
    uint8_t *copy = msy_ml_arena_alloc(&at->merge.theirs.arena, context->len + 1);
    struct msy_side_digest first = {0, 0};
    if (copy == NULL) {
        return msy_ml_no_memory(at->call.error);
    }
    context->data = memcpy(copy, context->data, context->len);
    meshsync_status status =
        meshsync_entry_due(at->side.snapshot, &at->item.due_ms, at->call.error);
    for (uint32_t i = 0; i < at->count && status == MESHSYNC_OK; i++) {
        status = meshsync_sibling_at(at->side.snapshot, at->count - 1 - i, &at->siblings[i],
                                     at->call.error);
    }
    for (uint32_t i = 0; i < at->count && status == MESHSYNC_OK; i++) {
        const struct msy_side_item item = {.path = at->item.path,
                                           .entry.value = at->siblings[i].value};
        struct msy_side_digest digest = {0, 0};
        status = msy_side_digest(&at->side, &item, false, &digest);
        first = i == 0 ? digest : first;
        *equal = *equal && first.stored == digest.stored;
    }
    return status;
}

/* Merges the siblings of at->item into at->merge.theirs. */
static meshsync_status resolve_siblings(struct resolver *at, bool *equal)
{
    struct msy_cells_merge *merge = &at->merge;
    *merge = (struct msy_cells_merge){.branch = &at->side, .target = &at->side};
    meshsync_status status = resolve_read(at, equal);
    *equal = *equal || (at->path.path.parts_count == 2 &&
                        msy_side_has_dropped(&at->side, msy_side_hash(0, at->path.parts[1])));
    status =
        status == MESHSYNC_OK ? resolve_split(at, &merge->theirs, at->siblings[0].value) : status;
    for (uint32_t i = 1; i < at->count && !*equal && status == MESHSYNC_OK; i++) {
        status = merge->theirs.is_row && at->path.path.parts_count == 1 ? resolve_sibling(at, i)
                                                                        : MESHSYNC_E_CONFLICT;
    }
    return status == MESHSYNC_OK && merge->conflicts ? MESHSYNC_E_CONFLICT : status;
}

/* Copies the cells of the result, whose names may be in the memory of any sibling. */
static bool resolve_export(const struct msy_cells_row *result, struct msy_cells_row *row)
{
    row->cells = msy_ml_arena_alloc(&row->arena, (result->count + 1) * sizeof *row->cells);
    row->is_row = result->is_row;
    for (; row->cells != NULL && row->count < result->count; row->count++) {
        const struct msy_cells_cell *cell = &result->cells[row->count];
        uint8_t *name = msy_ml_arena_alloc(&row->arena, cell->name.len + 1);
        if (name == NULL) {
            return false;
        }
        if (cell->name.len > 0) {
            memcpy(name, cell->name.data, cell->name.len);
        }
        row->cells[row->count] = (struct msy_cells_cell){.id = cell->id,
                                                         .digest = cell->digest,
                                                         .name = {name, cell->name.len},
                                                         .conflicts = cell->conflicts};
    }
    return row->cells != NULL;
}

meshsync_status msy_conflicts_preview(struct msy_side *side, struct msy_cells_row *row)
{
    struct resolver *at = calloc(1, sizeof *at);
    bool equal = true;
    if (at == NULL) {
        return msy_ml_no_memory(side->call->error);
    }
    at->call = *side->call;
    at->side = *side;
    at->path.parts[0] = row->item.path->parts[0];
    at->path.path = (meshsync_path){at->path.parts, 1};
    at->item = row->item;
    meshsync_status status = side->view == MESHSYNC_VIEW_LWW
                                 ? meshsync_get(side->snapshot, side->name, at->item.path,
                                                &at->item.entry, at->call.error)
                                 : MESHSYNC_E_CONFLICT;
    at->count = at->item.entry.siblings_count;
    if (status == MESHSYNC_OK) {
        status = at->count <= MESHSYNC_ANCESTORS_MAX ? resolve_siblings(at, &equal)
                                                     : MESHSYNC_E_CONFLICT;
    }
    if (!resolve_export(&at->merge.theirs, row)) {
        status = msy_ml_no_memory(at->call.error);
    }
    msy_ml_arena_fini(&at->merge.base.arena);
    msy_ml_arena_fini(&at->merge.ours.arena);
    msy_ml_arena_fini(&at->merge.theirs.arena);
    free(at);
    return status;
}

static meshsync_status resolve_row(struct resolver *at)
{
    struct msy_cells_merge *merge = &at->merge;
    bool equal = true;
    meshsync_status status = resolve_siblings(at, &equal);
    const uint64_t flushes = at->batch.flushes;
    status = status == MESHSYNC_OK ? resolve_write(at, equal || merge->theirs.is_object) : status;
    /* A failed commit leaves no transaction. Otherwise the table has refused only this row. */
    if ((status == MESHSYNC_E_REFUSED || status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT ||
         status == MESHSYNC_E_INVALID) &&
        (at->batch.txn != NULL || (status == MESHSYNC_E_TYPE && flushes == at->batch.flushes))) {
        status = MESHSYNC_E_CONFLICT;
    }
    for (uint32_t i = 0; i < at->count; i++) {
        msy_ml_arena_fini(&at->rows[i].arena);
    }
    msy_ml_arena_fini(&merge->base.arena);
    msy_ml_arena_fini(&merge->ours.arena);
    msy_ml_arena_fini(&merge->theirs.arena);
    return status;
}

static meshsync_status resolve_next(struct resolver *at, meshsync_scan *scan)
{
    const meshsync_entry *entry = &at->item.entry;
    meshsync_snapshot_release(at->side.snapshot);
    meshsync_status status = meshsync_scan_next(scan, &at->item.entry, at->call.error);
    if (status != MESHSYNC_OK || entry->siblings_count <= 1 || entry->kind != MSY_SIDE_VALUE ||
        msy_is_text_note_path(entry->key)) {
        return status;
    }
    msy_side_path_decode(&at->path, entry->key);
    at->item.path = &at->path.path;
    at->count = entry->siblings_count;
    status = at->count <= MESHSYNC_ANCESTORS_MAX ? resolve_row(at) : MESHSYNC_E_CONFLICT;
    at->report.changes += status == MESHSYNC_OK;
    if (status != MESHSYNC_E_CONFLICT) {
        return status;
    }
    at->report.conflicts += 1;
    return at->options.conflict != NULL &&
                   at->options.conflict(at->options.user, at->item.path) != 0
               ? msy_fail(at->call.error, MESHSYNC_E_CANCELLED,
                          "cancelled: repeat the call to complete it")
               : MESHSYNC_OK;
}

static meshsync_status resolve_table(struct resolver *at, const char *table)
{
    const meshsync_scan_options all = {.size = sizeof all, .deep = 1};
    meshsync_error *error = at->call.error;
    meshsync_scan *scan = NULL;
    if (at->options.prefer != 0 || at->options.mass != 0 || (uint32_t)at->options.dry_run > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: prefer and mass must be 0, and dry_run 0 or 1");
    }
    meshsync_status status = msy_side_open(&at->side, &at->call, table, NULL);
    if (status == MESHSYNC_OK && (at->side.table == NULL || msy_collection_is_reserved(table))) {
        return msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" has no rows to merge: name a table", table);
    }
    at->batch = (struct msy_branch_batch){.call = &at->call,
                                          .name = table,
                                          .job = "merge of conflicts",
                                          .why = at->options.why,
                                          .source = table,
                                          .rehearses = at->options.dry_run != 0};
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(at->side.snapshot, table, &all, &scan, error)
                 : status;
    while (status == MESHSYNC_OK && (status = msy_branch_step(&at->call)) == MESHSYNC_OK) {
        status = resolve_next(at, scan);
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? msy_branch_batch_flush(&at->batch) : status;
}

meshsync_status meshsync_conflicts_merge(meshsync_space *space, const char *table,
                                         const meshsync_branch_merge_options *options,
                                         meshsync_branch_report *report, meshsync_error *error)
{
    meshsync_branch_merge_options given = {.size = sizeof given};
    meshsync_status status = msy_ml_given(report, "report", error);
    status = status == MESHSYNC_OK ? msy_check_result(report, "report", error) : status;
    if (status == MESHSYNC_OK && options != NULL) {
        status = msy_check_read_sized(options, &given, sizeof given, "options", error);
    }
    struct resolver *at = status == MESHSYNC_OK ? calloc(1, sizeof *at) : NULL;
    if (at == NULL) {
        return status == MESHSYNC_OK ? msy_ml_no_memory(error) : status;
    }
    at->options = given;
    at->report.size = sizeof at->report;
    at->call = (struct msy_branch_call){
        .space = space, .error = error, .interrupt = given.interrupt, .user = given.user};
    status = resolve_table(at, table);
    msy_branch_batch_abort(&at->batch);
    for (size_t i = 0; i < MESHSYNC_ANCESTORS_MAX; i++) {
        meshsync_table_close(at->readers[i]);
    }
    msy_side_close(&at->side);
    at->report.version = at->batch.version;
    (void)msy_check_write_sized(report, &at->report, sizeof at->report, "report", NULL);
    free(at);
    return status;
}
