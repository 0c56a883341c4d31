/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the rows of a table to Arrow arrays. The types of undeclared columns are inferred on the
 * way. If one has to widen, the rows are read a second time, so that every value is converted from
 * its stored form. */
#include <meshsync/arrow.h>

#include <stdio.h>

#include "api/check_arguments.h"
#include "api/read.h"
#include "base/callback_wrappers.h"
#include "base/dynamic_array.h"
#include "table/arrow_builder.h"
#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/key_encoding.h"
#include "table/table.h"
#include "table/value_cells.h"

enum {
    EXPORT_PROGRESS_ROWS = 16384,
    /* Each row takes memory in every column, so sparse rows must not add columns without end. */
    EXPORT_COLUMNS_MAX = 4 * MESHSYNC_FIELDS_MAX
};

struct export_column {
    const char *name;
    meshsync_type type;
    struct msy_arrow_builder *builder; /* NULL until the type is known. */
    uint32_t shadows; /* For a member that is named like key column i, i + 1. Otherwise 0. */
    bool declared;    /* True if the type is not inferred. */
    bool clashes;
    bool seen;    /* True if a row has this column. */
    bool differs; /* True if a member that shadows a key column has another value. */
};

struct exporter {
    meshsync_table *table;
    meshsync_snapshot *snapshot;
    meshsync_arrow_options options;
    struct msy_alloc *alloc;
    struct msy_alloc result_alloc; /* The result outlives the node and the node's allocator. */
    struct msy_arena names, scratch;
    struct msy_buf text;
    struct export_column *columns; /* The key's columns come first. */
    uint32_t count, cap, key_count;
    bool typed_key, has_layout;
    struct msy_name_index index; /* Positions in `columns`, by the names that rows use. */
    uint32_t *places;            /* The position of each cell of a row with this `revision`. */
    uint32_t places_count, places_cap;
    uint64_t revision;
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    int64_t rows;
    bool found;     /* True if any row exists. */
    bool inferring; /* True once a type has widened. The rest of the pass only infers types. */
    meshsync_error error;
};

/* ---- Columns ---- */

static meshsync_status export_add_column(struct exporter *at, const char *name, uint32_t *place)
{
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
    at->columns[*place] = (struct export_column){.name = name};
    return msy_name_index_add(&at->index, at->alloc, msy_key_name(name), *place);
}

/* Finds or adds the column for a name. *place is MSY_NAME_ABSENT if it is not selected. */
static meshsync_status export_find(struct exporter *at, const char *name, uint32_t *place)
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

static meshsync_status export_declare(struct exporter *at, const meshsync_column *columns,
                                      size_t count, bool overrides)
{
    for (size_t i = 0; i < count; i++) {
        uint32_t place = 0;
        const meshsync_status status = export_find(at, columns[i].name, &place);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (place != MSY_NAME_ABSENT) {
            struct export_column *column = &at->columns[place];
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

static meshsync_status export_select(struct exporter *at)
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

static meshsync_status export_plan(struct exporter *at)
{
    static const meshsync_column plain_key = {"key", {.kind = MESHSYNC_KIND_STR}};
    const struct msy_layout *declared = msy_table_declared(at->table);
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = msy_table_info(at->table, at->snapshot, &info, &at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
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
        if (at->columns[i].clashes) {
            char shown[64];
            msy_text_escape(at->columns[i].name, shown, sizeof shown);
            status = msy_fail(&at->error, MESHSYNC_E_TYPE,
                              "column \"%s\" has several types: open the table with the type to "
                              "read it as, or select other columns",
                              shown);
        }
    }
    return status;
}

/* ---- Rows ---- */

/* Prefixes the message of a failure with the key and the column. */
static meshsync_status export_fail(struct exporter *at, meshsync_status status, meshsync_bytes key,
                                   const char *column)
{
    char key_text[MSY_KEY_DESCRIPTION_BYTES];
    char name[40];
    const meshsync_error cause = at->error;
    if (status == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(&at->error, status, "out of memory");
    }
    msy_text_escape(column, name, sizeof name);
    return msy_fail(&at->error, status, "key \"%s\", column \"%s\": %s",
                    msy_key_describe(key, key_text), name, cause.message);
}

static meshsync_status export_append(struct exporter *at, struct export_column *column,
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
            return msy_fail(&at->error, status, "%s; rewrite or delete the row", cause.message);
        }
        if (status != MESHSYNC_OK || msy_cell_is_null(&converted)) {
            return status;
        }
        cell = &converted;
    }
    if (column->builder == NULL) {
        column->builder = msy_arrow_builder_new(&at->result_alloc, &column->type);
        if (column->builder == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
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

static bool export_equals_key(struct exporter *at, const meshsync_cell *cell, uint32_t key)
{
    msy_buf_reset(&at->text);
    if (msy_cell_text(cell, &at->text) != MESHSYNC_OK) {
        return false;
    }
    const size_t len = at->text.len;
    return msy_cell_text(&at->key[key], &at->text) == MESHSYNC_OK && at->text.len == 2 * len &&
           (len == 0 || memcmp(at->text.data, at->text.data + len, len) == 0);
}

static meshsync_status export_infer(struct exporter *at, struct export_column *column,
                                    const meshsync_cell *cell)
{
    meshsync_type type = column->type;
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

static meshsync_status export_key(struct exporter *at, meshsync_bytes key)
{
    struct export_column *column = at->columns;
    size_t count = 0;
    if (!at->typed_key) {
        if (column->type.kind == MESHSYNC_KIND_STR && !msy_utf8_valid(key)) {
            column->type.kind = MESHSYNC_KIND_BYTES; /* The two types have the same buffers. */
            if (column->builder != NULL) {
                column->builder->type = column->type;
            }
        }
        at->key->type = column->type;
        at->key->bytes = key;
        return at->inferring ? MESHSYNC_OK : export_append(at, column, at->key, false);
    }
    meshsync_status status = msy_key_decode(key, &at->scratch, at->key, &count);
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

static meshsync_status export_map_cells(struct exporter *at, const meshsync_table_row *row)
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

static meshsync_status export_cells(struct exporter *at, const meshsync_table_row *row, bool merged)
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
        struct export_column *column = &at->columns[at->places[i]];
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
static meshsync_status export_merge(struct exporter *at, meshsync_table_row *row)
{
    const meshsync_bytes key = row->key;
    msy_exclusive_release(at->snapshot->user);
    const meshsync_status status = msy_call_row(at->options.merge, at->options.user, row);
    (void)msy_exclusive_acquire(at->snapshot->user, "snapshot", NULL);
    row->key = key;
    return status == MESHSYNC_OK ? status
                                 : msy_fail(&at->error, status, "the merge callback failed");
}

static meshsync_status export_row(struct exporter *at, meshsync_table_row *row, bool exists)
{
    const bool merged = exists && at->options.merge != NULL && row->siblings_count > 1;
    msy_arena_reset(&at->scratch);
    meshsync_status status = export_key(at, row->key);
    if (status == MESHSYNC_OK && exists && row->is_row == 0) {
        char key[MSY_KEY_DESCRIPTION_BYTES];
        return msy_fail(&at->error, MESHSYNC_E_TYPE,
                        "key \"%s\" holds a plain value, not a row with columns: read it by "
                        "itself, or replace or delete it",
                        msy_key_describe(row->key, key));
    }
    if (status == MESHSYNC_OK && merged) {
        status = export_merge(at, row);
    }
    if (status == MESHSYNC_OK && exists) {
        at->found = true;
        status = export_cells(at, row, merged);
    }
    at->rows += 1;
    if (status == MESHSYNC_OK && at->rows % EXPORT_PROGRESS_ROWS == 0 &&
        at->options.progress != NULL &&
        msy_call_rows(at->options.progress, at->options.user, (uint64_t)at->rows) != 0) {
        return msy_fail(&at->error, MESHSYNC_E_CANCELLED, "the read was cancelled");
    }
    return status;
}

static meshsync_status export_gather(struct exporter *at)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->snapshot->txn);
    for (size_t i = 0; i < at->options.keys_count && status == MESHSYNC_OK; i++) {
        msy_store_release(at->snapshot->txn, mark);
        meshsync_table_row row = {.size = sizeof row};
        status = msy_check_bytes(at->options.keys[i], "a key", &at->error);
        if (status == MESHSYNC_OK) {
            status = msy_table_get(at->table, at->snapshot, at->options.keys[i], &row, &at->error);
        }
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            row.key = at->options.keys[i];
            at->error.status = MESHSYNC_OK;
            status = export_row(at, &row, status == MESHSYNC_OK);
        }
    }
    return status;
}

static meshsync_status export_scan(struct exporter *at)
{
    meshsync_scan *handle = NULL;
    meshsync_table_row row = {.size = sizeof row};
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
    while (status == MESHSYNC_OK) {
        msy_store_release(at->snapshot->txn, mark);
        status = msy_table_next(at->table, scan, &row, &at->error);
        if (status == MESHSYNC_E_END) {
            status = MESHSYNC_OK;
            break;
        }
        status = status == MESHSYNC_OK ? export_row(at, &row, true) : status;
    }
    msy_scan_free(scan);
    return status;
}

/* Gives the columns that had no value a type, and discards the rows if they must be read again. */
static void export_settle_types(struct exporter *at)
{
    for (uint32_t i = 0; i < at->count; i++) {
        struct export_column *column = &at->columns[i];
        if (column->type.kind == MESHSYNC_KIND_NULL) {
            column->type.kind = MESHSYNC_KIND_STR;
        }
        if (at->inferring) {
            msy_arrow_builder_free(column->builder);
            column->builder = NULL;
        }
    }
}

static meshsync_status export_read(struct exporter *at)
{
    for (int pass = 0;; pass++) {
        at->rows = 0;
        at->inferring = false;
        const meshsync_status status =
            at->options.keys != NULL ? export_gather(at) : export_scan(at);
        at->error.status = status == MESHSYNC_OK ? status : at->error.status;
        export_settle_types(at);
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

static bool export_keeps(const struct export_column *column)
{
    return column->shadows == 0 || column->differs;
}

static meshsync_status export_result(struct exporter *at, struct ArrowSchema *schema,
                                     struct ArrowArray *array)
{
    size_t count = 0;
    for (uint32_t i = 0; i < at->count; i++) {
        const struct export_column *column = &at->columns[i];
        if (!column->declared && !column->seen &&
            (at->found || at->has_layout || !msy_utf8_valid(msy_key_name(column->name)))) {
            char shown[64];
            msy_text_escape(column->name, shown, sizeof shown);
            return msy_fail(&at->error, MESHSYNC_E_INVALID,
                            "neither the table nor the rows read have a column \"%s\"", shown);
        }
        count += export_keeps(column) ? 1 : 0;
    }
    meshsync_status status =
        msy_arrow_export_struct(&at->result_alloc, at->rows, count, schema, array);
    for (uint32_t i = 0, child = 0; i < at->count && status == MESHSYNC_OK; i++) {
        struct export_column *column = &at->columns[i];
        if (!export_keeps(column)) {
            continue;
        }
        if (column->builder == NULL) {
            column->builder = msy_arrow_builder_new(&at->result_alloc, &column->type);
        }
        status = column->builder != NULL ? msy_arrow_builder_pad(column->builder, at->rows)
                                         : MESHSYNC_E_NO_MEMORY;
        if (status == MESHSYNC_OK) {
            status = msy_arrow_export_column(column->builder, column->name, schema->children[child],
                                             array->children[child]);
            schema->children[child++]->flags = i < at->key_count ? 0 : ARROW_FLAG_NULLABLE;
        }
    }
    if (status != MESHSYNC_OK) {
        msy_arrow_release(schema, array);
    }
    return status;
}

static meshsync_status export_run(struct exporter *at, struct ArrowSchema *schema,
                                  struct ArrowArray *array)
{
    at->alloc = &msy_table_space(at->table)->node->alloc;
    msy_alloc_init(&at->result_alloc, NULL, NULL, 0);
    msy_arena_init(&at->names, at->alloc);
    msy_arena_init(&at->scratch, at->alloc);
    msy_buf_init(&at->text, at->alloc, 2 * MESHSYNC_PATH_BYTES_MAX);
    msy_snapshot_hold(at->snapshot);
    meshsync_status status = export_plan(at);
    if (status == MESHSYNC_OK) {
        msy_table_select(at->table, at->options.columns != NULL ? &at->index : NULL);
        status = export_read(at);
        msy_table_select(at->table, NULL);
    }
    status = status == MESHSYNC_OK ? export_result(at, schema, array) : status;
    msy_snapshot_unhold(at->snapshot);
    for (uint32_t i = 0; i < at->count; i++) {
        msy_arrow_builder_free(at->columns[i].builder);
    }
    msy_free(at->alloc, at->columns, at->cap * sizeof *at->columns);
    msy_free(at->alloc, at->places, at->places_cap * sizeof *at->places);
    msy_name_index_fini(&at->index, at->alloc);
    msy_buf_fini(&at->text);
    msy_arena_fini(&at->scratch);
    msy_arena_fini(&at->names);
    return status;
}

static meshsync_status export_options(const meshsync_arrow_options *given,
                                      meshsync_arrow_options *options, meshsync_error *error)
{
    meshsync_scan_options range = {.size = sizeof range};
    meshsync_status status =
        given != NULL ? msy_check_read_sized(given, options, sizeof *options, "options", error)
                      : MESHSYNC_OK;
    if (status == MESHSYNC_OK && options->range != NULL) {
        status = msy_check_read_sized(options->range, &range, sizeof range, "range", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if ((options->keys == NULL && options->keys_count > 0) ||
        (options->columns == NULL && options->columns_count > 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: a count is set, but its array is NULL");
    }
    return range.deep != 0 || range.below.parts_count > 0 ||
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
    struct exporter at = {.options = {.size = sizeof at.options}};
    if (schema == NULL || array == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "schema or array is NULL");
    }
    schema->release = NULL;
    array->release = NULL;
    meshsync_status status = export_options(options, &at.options, error);
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &at.table, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_acquire(snapshot, &at.snapshot, error);
    if (status == MESHSYNC_OK) {
        status = msy_snapshot_check(at.snapshot, &at.error);
        status = status == MESHSYNC_OK ? export_run(&at, schema, array) : status;
        status = status == MESHSYNC_E_NO_MEMORY
                     ? msy_fail(error, status, "out of memory")
                     : msy_check_forward(status, &at.error, "reading columns", error);
        msy_exclusive_release(at.snapshot->user);
    }
    return msy_table_release(at.table, status);
}
