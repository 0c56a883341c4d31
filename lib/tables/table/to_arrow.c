/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the rows of a table to Arrow arrays. The types of undeclared columns are inferred on the
 * way. If one has to widen, the rows are read a second time, so that every value is converted from
 * its stored form. */
#include "table/to_arrow.h"

#include <stdio.h>

#include "api/check_arguments.h"
#include "api/read.h"
#include "base/callback_wrappers.h"
#include "base/dynamic_array.h"
#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/form.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/late_writes.h"
#include "table/survey.h"
#include "table/value_cells.h"

enum {
    EXPORT_PROGRESS_ROWS = 16384,
    EXPORT_MEASURE_ROWS = 16, /* How often the size of a batch is compared with its limit. */
    /* Each row takes memory in every column, so sparse rows must not add columns without end. */
    EXPORT_COLUMNS_MAX = 4 * MESHSYNC_FIELDS_MAX
};

/* ---- Columns ---- */

static meshsync_status export_outgrown(struct msy_exporter *at)
{
    return msy_fail(&at->error, MESHSYNC_E_TYPE,
                    "a row does not fit the schema of the stream: open the table again");
}

static meshsync_status export_add_column(struct msy_exporter *at, const char *name, uint32_t *place)
{
    if (at->fixed) {
        return export_outgrown(at);
    }
    if (at->count == EXPORT_COLUMNS_MAX) {
        return msy_fail(&at->error, MESHSYNC_E_LIMIT,
                        "the rows have more than %d columns: select some", EXPORT_COLUMNS_MAX);
    }
    name = msy_arena_text(&at->names, msy_key_name(name));
    if (name == NULL ||
        !msy_array_grow(at->alloc, &at->columns, &at->cap, at->count + 1, sizeof *at->columns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *place = at->count++;
    at->columns[*place] = (struct msy_export_column){.name = name};
    return msy_name_index_add(&at->index, at->alloc, msy_key_name(name), *place);
}

/* Finds or adds the column for a name. *place is MSY_NAME_ABSENT if it is not selected. */
static meshsync_status export_find(struct msy_exporter *at, const char *name, uint32_t *place)
{
    *place = msy_name_index_find(&at->index, msy_key_name(name));
    if (*place < at->key_count) {
        const uint32_t key = *place;
        const size_t size = strlen(name) + 2;
        char *renamed = (char *)msy_arena_take(&at->scratch, size);
        if (renamed == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)snprintf(renamed, size, "%s_", name);
        const bool is_new =
            msy_name_index_find(&at->index, msy_key_name(renamed)) == MSY_NAME_ABSENT;
        const meshsync_status status = export_find(at, renamed, place);
        if (status == MESHSYNC_OK && is_new && *place != MSY_NAME_ABSENT) {
            at->columns[*place].shadows = key + 1;
        }
        return status;
    }
    return *place != MSY_NAME_ABSENT || at->options.columns != NULL
               ? MESHSYNC_OK
               : export_add_column(at, name, place);
}

static meshsync_status export_declare(struct msy_exporter *at, const meshsync_column *columns,
                                      size_t count, bool overrides)
{
    for (size_t i = 0; i < count; i++) {
        uint32_t place = 0;
        const meshsync_status status = export_find(at, columns[i].name, &place);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (place != MSY_NAME_ABSENT) {
            struct msy_export_column *column = &at->columns[place];
            meshsync_type type = columns[i].type;
            /* Sites often infer different types, such as i8 and f8, of which one holds both. */
            column->clashes = column->declared && !overrides &&
                              (column->clashes || !msy_type_widen(&type, &column->type) ||
                               type.kind == MESHSYNC_KIND_JSON);
            column->declared = true;
            column->shadows = 0;
            column->type = type;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status export_select(struct msy_exporter *at)
{
    for (size_t i = 0; at->options.columns != NULL && i < at->options.columns_count; i++) {
        const char *name = at->options.columns[i];
        if (name == NULL) {
            return msy_fail(&at->error, MESHSYNC_E_INVALID, "options: column %zu is NULL", i);
        }
        uint32_t place = msy_name_index_find(&at->index, msy_key_name(name));
        if (place == MSY_NAME_ABSENT) {
            const meshsync_status status = export_add_column(at, name, &place);
            if (status != MESHSYNC_OK) {
                return status;
            }
        } else if (place >= at->key_count) {
            char shown[64];
            msy_text_escape(name, shown, sizeof shown);
            return msy_fail(&at->error, MESHSYNC_E_INVALID, "column \"%s\" is selected twice",
                            shown);
        }
    }
    return MESHSYNC_OK;
}

/* Fails if sites have concurrently given a column meanings that no single one covers. */
static meshsync_status export_check_meaning(struct msy_exporter *at,
                                            const struct msy_export_column *column)
{
    const uint32_t kept = at->form != NULL
                              ? msy_name_index_find(&at->form->index, msy_key_name(column->name))
                              : MSY_NAME_ABSENT;
    char shown[48];
    if (!column->clashes && (kept == MSY_NAME_ABSENT || !at->form->columns[kept].mislabelled)) {
        return MESHSYNC_OK;
    }
    msy_text_escape(column->name, shown, sizeof shown);
    return msy_fail(&at->error, MESHSYNC_E_TYPE, "column \"%s\" %s, or select other columns", shown,
                    column->clashes
                        ? "has several types: open the table with the type to read it as"
                        : "got different class names in concurrent loads, so its labels are "
                          "ambiguous: drop the column, and load a new one with "
                          "one list of names");
}

meshsync_status msy_export_plan(struct msy_exporter *at)
{
    static const meshsync_column plain_key = {"key", {.kind = MESHSYNC_KIND_STR}};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = msy_table_info(at->table, at->snapshot, &info, &at->error);
    if (status == MESHSYNC_OK && at->options.exact != 0 && info.exact != 0) {
        status = msy_form_read(&at->table->catalog, at->alloc, &at->form);
        if (status == MESHSYNC_OK) {
            meshsync_txn *txn = (meshsync_txn *)(uintptr_t)msy_table_view_of(at->snapshot).txn;
            status = msy_form_fill(at->form, at->table, at->snapshot->txn, txn, &at->error);
        }
        status = status == MESHSYNC_OK ? msy_form_show(at->form, &at->table->catalog, at->alloc)
                                       : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_late_writes_warn(at->table, at->snapshot);
    const struct msy_layout *declared = msy_table_declared(at->table);
    if (declared != NULL && declared->key_count > 0) {
        info.key = declared->key;
        info.key_count = declared->key_count;
    }
    at->typed_key = info.key_count > 0;
    at->has_layout = info.columns_count > 0;
    at->key_count = at->typed_key ? (uint32_t)info.key_count : 1;
    for (uint32_t i = 0; i < at->key_count; i++) {
        const meshsync_column *key = at->typed_key ? &info.key[i] : &plain_key;
        uint32_t place = 0;
        status = export_add_column(at, key->name, &place);
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->columns[place].type = key->type;
        at->columns[place].declared = true;
    }
    status = export_select(at);
    if (status == MESHSYNC_OK) {
        status = export_declare(at, info.columns, info.columns_count, false);
    }
    if (status == MESHSYNC_OK && declared != NULL) {
        status = export_declare(at, declared->columns, declared->columns_count, true);
    }
    for (uint32_t i = 0; i < at->count && status == MESHSYNC_OK; i++) {
        status = export_check_meaning(at, &at->columns[i]);
    }
    return status;
}

/* ---- Rows ---- */

/* Prefixes the message of a failure with the key and the column. */
static meshsync_status export_fail(struct msy_exporter *at, meshsync_status status,
                                   meshsync_bytes key, const char *column)
{
    char key_text[MSY_KEY_DESCRIPTION_BYTES];
    char name[40];
    const meshsync_error cause = at->error;
    if (status == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(&at->error, status, "out of memory");
    }
    msy_text_escape(column, name, sizeof name);
    return msy_fail_from(&at->error, status, &cause, "key \"%s\", column \"%s\": %s",
                         msy_key_describe(key, key_text), name, cause.message);
}

static bool export_has_builder(struct msy_exporter *at, struct msy_export_column *column)
{
    if (column->builder == NULL) {
        const meshsync_type untyped = {0}, text = msy_type_of(MESHSYNC_KIND_STR);
        const struct msy_form_column *kept = msy_form_find(at->form, column->name, &column->type);
        if (kept == NULL && msy_type_equal(&column->type, &text)) {
            kept = msy_form_find(at->form, column->name, &untyped);
        }
        column->builder = msy_arrow_builder_new(&at->result_alloc, &column->type,
                                                kept != NULL ? kept->field : NULL);
    }
    return column->builder != NULL;
}

static meshsync_status export_append(struct msy_exporter *at, struct msy_export_column *column,
                                     const meshsync_cell *cell, bool validate)
{
    meshsync_cell converted;
    if (validate || !msy_type_equal(&cell->type, &column->type)) {
        const meshsync_status status =
            validate
                ? msy_cell_convert(cell, &column->type, &at->scratch, &converted, &at->error)
                : msy_cell_convert_exact(cell, &column->type, &at->scratch, &converted, &at->error);
        if (status == MESHSYNC_E_TYPE && !validate) {
            const meshsync_error cause = at->error;
            return msy_fail_from(&at->error, status, &cause, "%s; rewrite or delete the row",
                                 cause.message);
        }
        if (status != MESHSYNC_OK || msy_cell_is_null(&converted)) {
            return status;
        }
        cell = &converted;
    }
    if (!export_has_builder(at, column)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (column->builder->length > at->rows) {
        return msy_fail(&at->error, MESHSYNC_E_TYPE, "the row has two cells for it: rename one");
    }
    if (column->builder->length < at->rows &&
        msy_arrow_builder_pad(column->builder, at->rows) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return msy_arrow_builder_add(column->builder, cell);
}

static bool export_equals_key(struct msy_exporter *at, const meshsync_cell *cell, uint32_t key)
{
    msy_buf_reset(&at->text);
    if (msy_cell_text(cell, &at->text) != MESHSYNC_OK) {
        return false;
    }
    const size_t len = at->text.len;
    return msy_cell_text(&at->key[key], &at->text) == MESHSYNC_OK && at->text.len == 2 * len &&
           (len == 0 || memcmp(at->text.data, at->text.data + len, len) == 0);
}

static meshsync_status export_infer(struct msy_exporter *at, struct msy_export_column *column,
                                    const meshsync_cell *cell)
{
    meshsync_type type = column->type;
    if (at->fixed) {
        return MESHSYNC_OK; /* The cell is converted exactly, or refused. */
    }
    if (column->shadows > 0 && !column->differs) {
        column->differs = strcmp(cell->name, column->name) == 0 ||
                          !export_equals_key(at, cell, column->shadows - 1);
    }
    if (!msy_type_equal(&type, &cell->type) && !msy_type_widen(&type, &cell->type)) {
        char texts[2][MESHSYNC_TYPE_TEXT_BYTES_MAX];
        return msy_fail(&at->error, MESHSYNC_E_TYPE,
                        "the value is %s, but earlier rows have %s: open the table with a type for "
                        "the column, such as json",
                        meshsync_type_format(&cell->type, texts[0]),
                        meshsync_type_format(&type, texts[1]));
    }
    at->inferring = at->inferring || type.kind == MESHSYNC_KIND_NULL ||
                    (column->builder != NULL && !msy_type_equal(&type, &column->type));
    column->type = type;
    return MESHSYNC_OK;
}

static meshsync_status export_key(struct msy_exporter *at, meshsync_bytes key)
{
    struct msy_export_column *column = at->columns;
    size_t count = 1;
    msy_arena_reset(&at->scratch);
    if (!at->typed_key) {
        if (column->type.kind == MESHSYNC_KIND_STR && !msy_utf8_valid(key)) {
            if (at->fixed) {
                return export_outgrown(at);
            }
            column->type.kind = MESHSYNC_KIND_BYTES; /* The two types have the same buffers. */
            if (column->builder != NULL) {
                column->builder->type = column->type;
            }
        }
        at->key->type = column->type;
        at->key->bytes = key;
        return at->inferring ? MESHSYNC_OK : export_append(at, column, at->key, false);
    }
    meshsync_status status = msy_key_as_i8(key, at->key)
                                 ? MESHSYNC_OK
                                 : msy_key_decode(key, &at->scratch, at->key, &count);
    if (status == MESHSYNC_E_TYPE || (status == MESHSYNC_OK && count != at->key_count)) {
        status = msy_fail(&at->error, MESHSYNC_E_TYPE,
                          "the row was not written with this typed key: delete it, or move it to a "
                          "key of this type");
    }
    for (uint32_t i = 0; i < at->key_count && status == MESHSYNC_OK && !at->inferring; i++) {
        column = &at->columns[i];
        status = export_append(at, column, &at->key[i], false);
    }
    return status == MESHSYNC_OK ? status : export_fail(at, status, key, column->name);
}

static meshsync_status export_map_cells(struct msy_exporter *at, const meshsync_table_row *row)
{
    at->places_count = 0;
    if (row->cells_count > UINT32_MAX ||
        !msy_array_grow(at->alloc, &at->places, &at->places_cap, (uint32_t)row->cells_count,
                        sizeof *at->places)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < row->cells_count; i++) {
        meshsync_status status = msy_check_given(row->cells[i].name, "a cell's name", &at->error);
        if (status == MESHSYNC_OK) {
            status = export_find(at, row->cells[i].name, &at->places[i]);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (at->places[i] != MSY_NAME_ABSENT) {
            at->columns[at->places[i]].seen = true;
        }
    }
    at->places_count = (uint32_t)row->cells_count;
    at->revision = row->revision;
    return MESHSYNC_OK;
}

static meshsync_status export_cells(struct msy_exporter *at, const meshsync_table_row *row,
                                    bool merged)
{
    if (merged || row->revision != at->revision || row->cells_count != at->places_count) {
        const meshsync_status status = export_map_cells(at, row);
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->places_count = merged ? 0 : at->places_count;
    }
    for (size_t i = 0; i < row->cells_count; i++) {
        const meshsync_cell *cell = &row->cells[i];
        if (at->places[i] == MSY_NAME_ABSENT || msy_cell_is_null(cell)) {
            continue;
        }
        struct msy_export_column *column = &at->columns[at->places[i]];
        meshsync_status status = column->declared ? MESHSYNC_OK : export_infer(at, column, cell);
        if (status == MESHSYNC_OK && !at->inferring) {
            status = export_append(at, column, cell, merged);
        }
        if (status != MESHSYNC_OK) {
            return export_fail(at, status, row->key, column->name);
        }
    }
    return MESHSYNC_OK;
}

/* Lets the application merge a row. It may read from the snapshot meanwhile. */
static meshsync_status export_merge(struct msy_exporter *at, meshsync_table_row *row)
{
    const meshsync_bytes key = row->key;
    msy_exclusive_release(at->snapshot->user);
    const meshsync_status status = msy_call_row(at->options.merge, at->options.user, row);
    (void)msy_exclusive_acquire(at->snapshot->user, "snapshot", NULL);
    row->key = key;
    return status == MESHSYNC_OK ? status
                                 : msy_fail(&at->error, status, "the merge callback failed");
}

static meshsync_status export_count_row(struct msy_exporter *at)
{
    at->rows += 1;
    return at->rows % EXPORT_PROGRESS_ROWS == 0 && at->options.progress != NULL &&
                   msy_call_rows(at->options.progress, at->options.user, (uint64_t)at->rows) != 0
               ? msy_fail(&at->error, MESHSYNC_E_CANCELLED, "the read was cancelled")
               : MESHSYNC_OK;
}

static meshsync_status export_row(struct msy_exporter *at, meshsync_table_row *row, bool exists)
{
    const bool merged = exists && at->options.merge != NULL && row->siblings_count > 1;
    meshsync_status status = export_key(at, row->key);
    if (status == MESHSYNC_OK && exists && (row->is_row == 0 || row->siblings_count > 1)) {
        status = msy_export_check_row(at, row);
    }
    if (status == MESHSYNC_OK && merged) {
        status = export_merge(at, row);
    }
    if (status == MESHSYNC_OK && exists) {
        at->found = true;
        status = export_cells(at, row, merged);
    }
    return status == MESHSYNC_OK ? export_count_row(at) : status;
}

/* The callback stands in for a merge function that the node lacks. */
static meshsync_status export_accept(const struct msy_exporter *at, const meshsync_table_row *row,
                                     meshsync_status status)
{
    const bool merges = at->options.merge != NULL && row->other.reserved == MESHSYNC_MERGE_MISSING;
    return status == MESHSYNC_E_UNSUPPORTED && merges ? MESHSYNC_OK : status;
}

static meshsync_status export_gather(struct msy_exporter *at)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->snapshot->txn);
    for (size_t i = 0; i < at->options.keys_count && status == MESHSYNC_OK; i++) {
        msy_store_release(at->snapshot->txn, mark);
        meshsync_table_row row = {.size = sizeof row};
        status = msy_check_bytes(at->options.keys[i], "a key", &at->error);
        if (status == MESHSYNC_OK) {
            status = msy_table_get(at->table, at->snapshot, at->options.keys[i], &row, &at->error);
            status = export_accept(at, &row, status);
        }
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            row.key = at->options.keys[i];
            at->error.status = MESHSYNC_OK;
            status = export_row(at, &row, status == MESHSYNC_OK);
        }
    }
    return status;
}

/* Prepares to copy further rows directly if they have the layout of the row that was just read. */
static meshsync_status export_plan_direct(struct msy_exporter *at)
{
    const struct msy_row_reader *reader = &at->table->reader;
    const struct msy_layout *layout = reader->layout;
    if (layout == NULL || layout == at->direct.layout || reader->last->converts || at->inferring ||
        at->places_count == 0) {
        return MESHSYNC_OK;
    }
    if (!msy_direct_begin(&at->direct, at->alloc, layout)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        const uint32_t cell = msy_catalog_shown_place(reader->catalog, reader->last->places[i]);
        const uint32_t place = cell != MSY_NAME_ABSENT ? at->places[cell] : cell;
        if (place == MSY_NAME_ABSENT) {
            continue;
        }
        struct msy_export_column *column = &at->columns[place];
        if (!column->declared || !msy_type_equal(&column->type, &layout->columns[i].type)) {
            return MESHSYNC_OK;
        }
        if (!export_has_builder(at, column)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        at->direct.steps[i].builder = column->builder;
    }
    msy_direct_end(&at->direct);
    return MESHSYNC_OK;
}

static bool export_is_full(const struct msy_exporter *at)
{
    if (at->bytes_max > 0 && at->rows > 0 && at->rows % EXPORT_MEASURE_ROWS == 0) {
        size_t bytes = 0;
        for (uint32_t i = 0; i < at->count; i++) {
            bytes += msy_arrow_builder_bytes(at->columns[i].builder, at->rows);
        }
        if (bytes >= at->bytes_max) {
            return true;
        }
    }
    return at->rows == at->rows_max && at->rows > 0;
}

/* Copies the next row of a scan. Returns E_END after the last one, or if the batch is full. */
static meshsync_status export_step(struct msy_exporter *at, meshsync_scan *scan)
{
    struct msy_table_step step;
    meshsync_status status = msy_table_step(at->table, scan, &step, &at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (export_is_full(at)) { /* Only the first key can be empty. */
        at->next_len = step.key.len;
        memcpy(at->next, step.key.data, step.key.len);
        return MESHSYNC_E_END;
    }
    if (at->direct.ready && !at->inferring && step.entry.siblings_count == 1 &&
        at->snapshot->view.schema.type == MESHSYNC_REGISTER) {
        status = msy_direct_copy(&at->direct, &step.entry.value, at->rows, &at->scratch);
        if (status != MESHSYNC_E_TYPE) { /* The general reader handles or explains such a row. */
            status = status == MESHSYNC_OK ? export_key(at, step.key) : status;
            return status == MESHSYNC_OK ? export_count_row(at) : status;
        }
    }
    meshsync_table_row row;
    status = export_accept(at, &row, msy_table_read_step(at->table, scan, &step, &row, &at->error));
    status = status == MESHSYNC_OK ? export_row(at, &row, true) : status;
    return status == MESHSYNC_OK ? export_plan_direct(at) : status;
}

static meshsync_status export_scan(struct msy_exporter *at)
{
    meshsync_scan *handle = NULL;
    msy_exclusive_release(at->snapshot->user); /* The public call acquires the snapshot itself. */
    meshsync_status status =
        meshsync_scan_open((meshsync_snapshot *)at->snapshot->handle, msy_table_name(at->table),
                           at->options.range, &handle, &at->error);
    (void)msy_exclusive_acquire(at->snapshot->user, "snapshot", NULL);
    if (status != MESHSYNC_OK) { /* A table that the snapshot lacks has no rows. */
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_scan *scan = (meshsync_scan *)msy_handle_get(handle, MSY_HANDLE_SCAN, &status, NULL);
    const uint32_t mark = msy_store_mark(at->snapshot->txn);
    at->snapshot->view.brief = at->options.merge == NULL; /* Only the callback sees contexts. */
    while (status == MESHSYNC_OK) {
        msy_store_release(at->snapshot->txn, mark);
        status = export_step(at, scan);
    }
    at->snapshot->view.brief = false;
    status =
        status == MESHSYNC_E_END && (scan->walk.done || at->next_len > 0) ? MESHSYNC_OK : status;
    msy_scan_free(scan);
    return status;
}

static void export_discard_rows(struct msy_exporter *at)
{
    for (uint32_t i = 0; i < at->count; i++) {
        msy_arrow_builder_free(at->columns[i].builder);
        at->columns[i].builder = NULL;
    }
    at->rows = 0;
}

meshsync_status msy_export_pass(struct msy_exporter *at, bool types_only)
{
    at->inferring = types_only;
    at->next_len = at->places_count = 0;
    at->direct.layout = NULL;
    at->direct.ready = false;
    msy_table_select(at->table, at->options.columns != NULL ? &at->index : NULL);
    const meshsync_status status = at->options.keys != NULL ? export_gather(at) : export_scan(at);
    msy_table_select(at->table, NULL);
    at->error.status = status == MESHSYNC_OK ? status : at->error.status;
    for (uint32_t i = 0; i < at->count; i++) {
        if (at->columns[i].type.kind == MESHSYNC_KIND_NULL) { /* The column had no value. */
            at->columns[i].type.kind = MESHSYNC_KIND_STR;
        }
    }
    if (at->inferring || status != MESHSYNC_OK) {
        export_discard_rows(at);
    }
    return status;
}

static meshsync_status export_read(struct msy_exporter *at)
{
    for (int pass = 0;; pass++) {
        const meshsync_status status = msy_export_pass(at, false);
        if (status != MESHSYNC_OK || !at->inferring) {
            return status;
        }
        if (pass > 0) {
            return msy_fail(&at->error, MESHSYNC_E_TYPE,
                            "the merge callback returned other types when it was called again");
        }
    }
}

/* ---- The result ---- */

static bool export_keeps(const struct msy_export_column *column)
{
    return column->shadows == 0 || column->differs;
}

meshsync_status msy_export_check_columns(struct msy_exporter *at)
{
    for (uint32_t i = 0; i < at->count; i++) {
        const struct msy_export_column *column = &at->columns[i];
        if (!column->declared && !column->seen &&
            (at->found || at->has_layout || !msy_utf8_valid(msy_key_name(column->name)))) {
            char shown[64];
            msy_text_escape(column->name, shown, sizeof shown);
            return msy_fail(&at->error, MESHSYNC_E_INVALID,
                            "neither the table nor the rows read have a column \"%s\"", shown);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status export_column(struct msy_exporter *at, uint32_t i,
                                     struct ArrowSchema *schema, struct ArrowArray *array)
{
    struct msy_export_column *column = &at->columns[i];
    meshsync_status status = export_has_builder(at, column)
                                 ? msy_arrow_builder_pad(column->builder, at->rows)
                                 : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        status = msy_arrow_export_column(column->builder, column->name, at->fixed, schema, array);
        schema->flags = i < at->key_count && column->builder->field == NULL ? 0 : schema->flags;
    }
    /* Only the schema of a stream has no rows, and its table may be closed. */
    if (status == MESHSYNC_OK && at->rows > 0 && msy_form_is_unplaced(column->builder->field)) {
        msy_survey_warn(
            at->table, column->name,
            "has ordered categories whose order is unknown after an erasure or concurrent "
            "loads; load a frame that has all of them in their order");
    }
    if (status == MESHSYNC_E_TYPE) {
        char shown[64];
        msy_text_escape(column->name, shown, sizeof shown);
        return msy_fail(
            &at->error, status,
            "column \"%s\" does not fit its Arrow type: read smaller batches, or, if an "
            "older release wrote to it, read the table as one array",
            shown);
    }
    return status;
}

/* Lists the columns of the result: the other keys, the form's leading columns, and the rest. */
static size_t export_order(const struct msy_exporter *at, uint32_t *order)
{
    const uint32_t leading =
        at->form != NULL && at->options.columns == NULL ? at->form->leading : 0;
    size_t count = 0;
    for (uint32_t i = 0; i < at->count; i++) {
        const meshsync_bytes name = msy_key_name(at->columns[i].name);
        if (export_keeps(&at->columns[i]) &&
            (leading == 0 || msy_name_index_find(&at->form->index, name) >= leading)) {
            order[count++] = i;
        }
        for (uint32_t k = 0; i + 1 == at->key_count && k < leading; k++) {
            order[count] = msy_name_index_find(&at->index, msy_key_name(at->form->columns[k].name));
            count += order[count] != MSY_NAME_ABSENT;
        }
    }
    return count;
}

meshsync_status msy_export_result(struct msy_exporter *at, struct ArrowSchema *schema,
                                  struct ArrowArray *array)
{
    msy_arena_reset(&at->scratch);
    uint32_t *order = msy_arena_take(&at->scratch, (at->count + 1) * sizeof *order);
    if (order == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const size_t count = export_order(at, order);
    meshsync_status status =
        msy_arrow_export_struct(&at->result_alloc, at->rows, count,
                                at->form != NULL ? at->form->metadata : NULL, schema, array);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = export_column(at, order[i], schema->children[i], array->children[i]);
    }
    status = status == MESHSYNC_OK ? msy_form_revert(at->form) : status;
    if (status != MESHSYNC_OK) {
        msy_arrow_release(schema, array);
    }
    export_discard_rows(at);
    return status;
}

void msy_export_init(struct msy_exporter *at, struct msy_alloc *alloc)
{
    at->alloc = alloc;
    msy_alloc_init(&at->result_alloc, NULL, NULL, 0);
    msy_arena_init(&at->names, at->alloc);
    msy_arena_init(&at->scratch, at->alloc);
    msy_buf_init(&at->text, at->alloc, 2 * MESHSYNC_PATH_BYTES_MAX);
}

void msy_export_fini(struct msy_exporter *at)
{
    export_discard_rows(at);
    msy_form_free(at->form);
    msy_direct_fini(&at->direct, at->alloc);
    msy_free(at->alloc, at->columns, at->cap * sizeof *at->columns);
    msy_free(at->alloc, at->places, at->places_cap * sizeof *at->places);
    msy_name_index_fini(&at->index, at->alloc);
    msy_buf_fini(&at->text);
    msy_arena_fini(&at->scratch);
    msy_arena_fini(&at->names);
}

meshsync_status msy_export_enter(struct msy_exporter *at, meshsync_table *table,
                                 meshsync_snapshot *snapshot)
{
    meshsync_status status = msy_table_acquire(table, &at->table, &at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_acquire(snapshot, &at->snapshot, &at->error);
    if (status != MESHSYNC_OK) {
        return msy_table_release(at->table, status);
    }
    status = msy_table_check_space(at->table, at->snapshot->space, &at->error);
    status = status == MESHSYNC_OK ? msy_snapshot_check(at->snapshot, &at->error) : status;
    if (status != MESHSYNC_OK) {
        return msy_table_release(at->table, msy_read_release(at->snapshot, status));
    }
    msy_snapshot_hold(at->snapshot);
    return MESHSYNC_OK;
}

void msy_export_leave(struct msy_exporter *at)
{
    msy_snapshot_unhold(at->snapshot);
    (void)msy_table_release(at->table, msy_read_release(at->snapshot, MESHSYNC_OK));
}

meshsync_status msy_export_report(struct msy_exporter *at, meshsync_status status,
                                  meshsync_error *error)
{
    return status == MESHSYNC_E_NO_MEMORY
               ? msy_fail(error, status, "out of memory")
               : msy_check_forward(status, &at->error, "reading columns", error);
}

meshsync_status msy_export_options(const meshsync_arrow_options *given,
                                   meshsync_arrow_options *options, meshsync_scan_options *range,
                                   meshsync_error *error)
{
    *options = (meshsync_arrow_options){.size = sizeof *options};
    *range = (meshsync_scan_options){.size = sizeof *range};
    meshsync_status status =
        given != NULL ? msy_check_read_sized(given, options, sizeof *options, "options", error)
                      : MESHSYNC_OK;
    if (status == MESHSYNC_OK && options->range != NULL) {
        status = msy_check_read_sized(options->range, range, sizeof *range, "range", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (options->exact > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "options: exact must be 0 or 1");
    }
    if ((options->keys == NULL && options->keys_count > 0) ||
        (options->columns == NULL && options->columns_count > 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: a count is set, but its array is NULL");
    }
    return range->deep != 0 || range->below.parts_count > 0 ||
                   (options->range != NULL && options->keys != NULL)
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "options: range cannot be combined with keys, deep or below")
               : MESHSYNC_OK;
}

meshsync_status meshsync_table_to_arrow(meshsync_table *table, meshsync_snapshot *snapshot,
                                        const meshsync_arrow_options *options,
                                        struct ArrowSchema *schema, struct ArrowArray *array,
                                        meshsync_error *error)
{
    struct msy_exporter at = {.count = 0};
    meshsync_scan_options range;
    if (schema == NULL || array == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "schema or array is NULL");
    }
    schema->release = NULL;
    array->release = NULL;
    meshsync_status status = msy_export_options(options, &at.options, &range, &at.error);
    status = status == MESHSYNC_OK ? msy_export_enter(&at, table, snapshot) : status;
    if (status == MESHSYNC_OK) {
        msy_export_init(&at, &at.table->space->node->alloc);
        status = msy_export_plan(&at);
        status = status == MESHSYNC_OK ? export_read(&at) : status;
        status = status == MESHSYNC_OK ? msy_export_check_columns(&at) : status;
        status = status == MESHSYNC_OK ? msy_export_result(&at, schema, array) : status;
        msy_export_fini(&at);
        msy_export_leave(&at);
    }
    return msy_export_report(&at, status, error);
}
