/* SPDX-License-Identifier: Apache-2.0 */
/* Reads rows from a snapshot, and adds them to and removes them from the columns of a view. */
#include <stdlib.h>

#include "base/all_values.h"
#include "ml/query/view.h"

enum { ROWS_PER_PROGRESS = 4096 };

void msy_rows_clear_stale(meshsync_query_view *view)
{
    for (size_t i = view->stale_shown; i < view->stale_count; i++) {
        msy_term_free(&view->stale[i], &view->stale_bytes);
    }
    view->stale_count = view->stale_shown;
    if (view->stale_count == 0) {
        free(view->stale);
        view->stale = NULL;
        view->stale_cap = 0;
    }
}

void msy_rows_clear(meshsync_query_view *view)
{
    for (size_t i = 0; i < view->count; i++) {
        msy_column_clear(view->columns[i]);
    }
    view->stale_shown = 0;
    msy_rows_clear_stale(view);
    view->slots = 0;
    view->free_slot = MSY_SLOT_NONE;
    view->complete = view->contested = false;
    view->from_ms = 0;
    view->until_ms = UINT64_MAX;
}

uint64_t msy_rows_bytes(const meshsync_query_view *view)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < view->count; i++) {
        const struct msy_column *column = view->columns[i];
        /* An index grows by doubling. */
        bytes += column->bytes + (column->indexed ? 2 * sizeof *column->order * view->slots : 0);
    }
    return bytes;
}

void msy_rows_drop_column(meshsync_query_view *view, const struct msy_column *column)
{
    for (size_t i = 1; i < view->count; i++) {
        if (view->columns[i] == column) {
            msy_column_clear(view->columns[i]);
            free(view->columns[i]->name);
            free(view->columns[i]);
            view->columns[i] = view->columns[--view->count];
            return;
        }
    }
}

bool msy_rows_evict(meshsync_query_view *view)
{
    for (size_t i = 1; i < view->count; i++) {
        if (!view->columns[i]->used && !view->columns[i]->indexed) {
            msy_rows_drop_column(view, view->columns[i]);
            return true;
        }
    }
    return false;
}

uint32_t msy_rows_find(const meshsync_query_view *view, meshsync_bytes key)
{
    const struct msy_column *keys = &view->keys;
    const struct msy_term term = msy_term_of_bytes(MSY_FAMILY_BYTES, key);
    const size_t at = msy_column_rank(keys, &term, 0);
    return at < keys->order_count &&
                   msy_term_compare(msy_column_at(keys, keys->order[at]), &term) == 0
               ? keys->order[at]
               : MSY_SLOT_NONE;
}

const meshsync_cell *msy_rows_cell(const meshsync_table_row *row, const char *name, size_t *place)
{
    for (size_t i = 0; i < row->cells_count; i++, ++*place) {
        *place = *place < row->cells_count ? *place : 0;
        if (strcmp(row->cells[*place].name, name) == 0) {
            return &row->cells[*place];
        }
    }
    return NULL;
}

static struct msy_term rows_key_term(const struct msy_query_call *call,
                                     const struct msy_column *column, meshsync_bytes key,
                                     uint8_t *scratch)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    if (call->info.key_count == 0) {
        return msy_term_of_bytes(MSY_FAMILY_TEXT, key);
    }
    return meshsync_table_key_read(call->view->table, key, cells, &count, NULL) == MESHSYNC_OK &&
                   count == call->info.key_count
               ? msy_term_of_cell(&cells[column->key_part - 1], &column->type, scratch)
               : (struct msy_term){.family = MSY_FAMILY_UNFIT};
}

/* Returns false if out of memory. A bad value fails only the queries that use its column. */
static bool rows_store(const struct msy_query_call *call, struct msy_column *column,
                       const meshsync_table_row *row, uint32_t slot)
{
    uint8_t scratch[MSY_TERM_SCRATCH_BYTES];
    const meshsync_cell *cell =
        column->key_part > 0 ? NULL : msy_rows_cell(row, column->name, &column->place);
    column->named += cell != NULL;
    if (column->length > 0) {
        msy_sketch_make(cell, column->length, call->elements, msy_column_at(column, slot));
        return true;
    }
    struct msy_term *term = msy_column_at(column, slot);
    bool stored = false;
    if (column->items && cell != NULL) {
        stored = msy_term_of_items(cell, &column->type, term, &column->bytes);
    } else {
        *term = column->key_part > 0 ? rows_key_term(call, column, row->key, scratch)
                : cell != NULL       ? msy_term_of_cell(cell, &column->type, scratch)
                                     : (struct msy_term){.family = MSY_FAMILY_MISSING};
        stored = msy_term_own(term, &column->bytes);
    }
    term->named = cell != NULL;
    column->unfit += term->family == MSY_FAMILY_UNFIT;
    return stored;
}

meshsync_status msy_rows_add(struct msy_query_call *call, const meshsync_table_row *row,
                             uint32_t *slot)
{
    meshsync_query_view *view = call->view;
    const bool fresh = view->free_slot == MSY_SLOT_NONE;
    for (size_t i = 0; fresh && view->slots % MSY_BLOCK_ROWS == 0 && i < view->count; i++) {
        const meshsync_status status = msy_column_grow(view->columns[i], call->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    *slot = fresh ? view->slots++ : view->free_slot;
    struct msy_key_slot *at = msy_column_at(&view->keys, *slot);
    view->free_slot = fresh ? MSY_SLOT_NONE : at->next_free;
    view->contested = view->contested || row->siblings_count != 1 || call->info.by_column != 0;
    at->key = msy_term_of_bytes(MSY_FAMILY_BYTES, row->key);
    at->due_ms = UINT64_MAX;
    bool stored = msy_term_own(&at->key, &view->keys.bytes);
    view->keys.named += 1;
    for (size_t i = 1; stored && i < view->count; i++) {
        stored = rows_store(call, view->columns[i], row, *slot);
    }
    return stored ? MESHSYNC_OK : msy_ml_no_memory(call->error);
}

void msy_rows_remove(meshsync_query_view *view, uint32_t slot)
{
    for (size_t i = 0; i < view->count; i++) {
        struct msy_column *column = view->columns[i];
        void *value = msy_column_at(column, slot);
        if (column->length > 0) {
            column->named -= ((const struct msy_sketch *)value)->state != MSY_VECTOR_ABSENT;
        } else {
            const struct msy_term *term = value;
            column->named -= term->named || column == &view->keys;
            column->unfit -= term->family == MSY_FAMILY_UNFIT;
            msy_term_free(term, &column->bytes);
        }
        memset(value, 0, column->stride);
    }
    ((struct msy_key_slot *)msy_column_at(&view->keys, slot))->next_free = view->free_slot;
    view->free_slot = slot;
}

const char *msy_query_show(const char *name, char out[MSY_SHOWN_BYTES])
{
    msy_text_escape(name, out, MSY_SHOWN_BYTES);
    return out;
}

const char *msy_rows_show_key(const meshsync_query_view *view, meshsync_bytes key,
                              char out[MSY_SHOWN_BYTES])
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    char text[MESHSYNC_PATH_BYTES_MAX + 1];
    size_t count = 0, used = 0;
    if (meshsync_table_key_read(view->table, key, cells, &count, NULL) != MESHSYNC_OK) {
        cells[0] = (meshsync_cell){.type.kind = MESHSYNC_KIND_BYTES, .bytes = key};
        count = 1;
    }
    for (size_t i = 0; i < count && used < MSY_SHOWN_BYTES; i++) {
        size_t len = sizeof text - used - 1;
        used += meshsync_cell_text(&cells[i], text + used, &len, NULL) == MESHSYNC_OK ? len : 0;
        text[used++] = '/';
    }
    text[used > 0 ? used - 1 : 0] = '\0';
    return msy_query_show(text, out);
}

static meshsync_status rows_merge(struct msy_query_call *call, meshsync_table_row *row)
{
    const meshsync_query_options *options = &call->view->options;
    meshsync_table_row merged = *row;
    const meshsync_status status = options->merge(options->user, &merged);
    if (status != MESHSYNC_OK) {
        return msy_fail(call->error, status, "the merge callback failed");
    }
    for (size_t i = 0; i < merged.cells_count; i++) {
        const meshsync_cell *cell = merged.cells == NULL ? NULL : &merged.cells[i];
        if (cell == NULL || cell->name == NULL ||
            (cell->bytes.data == NULL && cell->bytes.len > 0) ||
            (cell->items == NULL && cell->items_count > 0)) {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "the merge callback returned a cell without a name or data");
        }
    }
    row->is_row = 1;
    row->cells = merged.cells;
    row->cells_count = merged.cells_count;
    return MESHSYNC_OK;
}

meshsync_status msy_rows_progress(const struct msy_query_call *call)
{
    const meshsync_query_options *options = &call->view->options;
    return options->progress != NULL && options->progress(options->user, call->rows_read) != 0
               ? msy_fail(call->error, MESHSYNC_E_CANCELLED, "the query was cancelled")
               : MESHSYNC_OK;
}

meshsync_status msy_rows_read(struct msy_query_call *call, meshsync_scan *scan,
                              meshsync_table_row *row)
{
    const meshsync_query_view *view = call->view;
    char shown[MSY_SHOWN_BYTES];
    if ((call->rows_read + 1) % ROWS_PER_PROGRESS == 0 && msy_rows_progress(call) != MESHSYNC_OK) {
        return MESHSYNC_E_CANCELLED;
    }
    meshsync_snapshot_release(call->snapshot);
    row->other.reserved = MESHSYNC_MERGE_DONE;
    meshsync_status status =
        scan != NULL ? meshsync_table_next(view->table, scan, row, call->error)
                     : meshsync_table_get(view->table, call->snapshot, row->key, row, call->error);
    if (status == MESHSYNC_E_UNSUPPORTED && row->other.reserved == MESHSYNC_MERGE_MISSING &&
        view->options.merge != NULL) {
        status = MESHSYNC_OK; /* The callback stands in for the function. */
    }
    if (status != MESHSYNC_OK) {
        row->is_row = 0;
        return status == (scan != NULL ? MESHSYNC_E_END : MESHSYNC_E_NOT_FOUND) ? MESHSYNC_OK
                                                                                : status;
    }
    call->rows_read += 1;
    if (view->options.decode != 0) {
        return rows_merge(call, row);
    }
    if (row->is_row == 0) {
        return msy_fail(
            call->error, MESHSYNC_E_TYPE,
            "key \"%s\" holds a plain value, not a row with columns: replace or delete it",
            msy_rows_show_key(view, row->key, shown));
    }
    if (row->siblings_count < 2 || view->options.merge != NULL) {
        return row->siblings_count > 1 ? rows_merge(call, row) : MESHSYNC_OK;
    }
    meshsync_collection_info info = {.size = sizeof info};
    status = meshsync_collection_find(view->space, view->name, &info, call->error);
    if (status == MESHSYNC_OK && info.view == MESHSYNC_VIEW_MV) {
        return msy_fail_all_values(view->name, msy_rows_show_key(view, row->key, shown),
                                   call->error);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It may have been dropped. */
}
