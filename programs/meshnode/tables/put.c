/* SPDX-License-Identifier: Apache-2.0 */
/* Writes JSON to the declared columns of a table. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tables/tables.h"

/* Returns the table's name of the column that a stored field belongs to, or NULL. */
static const char *put_column(struct tables *tables, const struct open_table *table,
                              meshsync_bytes field)
{
    meshsync_table_info info;
    if (tables_info(tables, table, &info) != MESHSYNC_OK || info.by_column == 0) {
        return NULL;
    }
    for (size_t i = 0; i < info.names_count; i++) {
        const char *name = info.names[i].stored;
        if (strlen(name) == field.len && memcmp(name, field.data, field.len) == 0) {
            return info.names[i].current;
        }
    }
    for (size_t i = 0; i < info.columns_count; i++) {
        const char *name = info.columns[i].name;
        if (strlen(name) == field.len && memcmp(name, field.data, field.len) == 0) {
            return name;
        }
    }
    return NULL;
}

bool row_write_is_typed(struct tables *tables, const struct row_write *write)
{
    const struct open_table *table = tables_find(tables, write->collection);
    if (table == NULL || write->update) {
        return true; /* row_write_apply() reports what is wrong. */
    }
    if (!table->typed || write->value == NULL) {
        return false;
    }
    return write->path.parts_count == 1
               ? json_is_object(write->value) || json_is_deferred(write->value, '{')
               : write->path.parts_count == 2 &&
                     put_column(tables, table, write->path.parts[1]) != NULL;
}

meshsync_status row_value_check(struct tables *tables, const char *collection,
                                const meshsync_path *path, const meshsync_value *value)
{
    const bool packed = value->type == MESHSYNC_VALUE_ROW;
    const struct open_table *table = packed ? tables_find(tables, collection) : NULL;
    meshsync_table_row row = {.size = sizeof row};
    return table == NULL || !table->typed || !table->has_columns || path->parts_count != 1
               ? MESHSYNC_OK
               : meshsync_table_decode(table->handle, tables->snapshot, path,
                                       &(meshsync_sibling){.value = *value}, &row, &tables->error);
}

static meshsync_status put_fail(struct tables *tables, meshsync_status status, const char *message)
{
    tables->error = (meshsync_error){.status = status};
    (void)snprintf(tables->error.message, sizeof tables->error.message, "%s", message);
    return status;
}

/* The library would advise adding a key column to the schema. */
static void put_explain_key(struct tables *tables, const struct open_table *table,
                            const json_t *object)
{
    const meshsync_error cause = tables->error;
    meshsync_table_info info;
    const size_t count = tables_info(tables, table, &info) == MESHSYNC_OK ? info.key_count : 0;
    tables->error = cause;
    for (size_t i = 0; i < count; i++) {
        if (json_object_get(object, info.key[i].name) != NULL) {
            (void)snprintf(tables->error.message, sizeof tables->error.message,
                           "column \"%s\" is part of the key: omit it from the row",
                           info.key[i].name);
        }
    }
}

static meshsync_status put_object(struct tables *tables, const struct open_table *table,
                                  meshsync_txn *txn, const struct row_write *write, json_t *object)
{
    const size_t size = json_object_size(object);
    meshsync_cell *cells = calloc(size + 1, sizeof *cells);
    char **texts = calloc(size + 1, sizeof *texts);
    const bool update = write->update || write->path.parts_count > 1;
    meshsync_table_write row = {.size = sizeof row,
                                .key = write->path.parts[0],
                                .cells = cells,
                                .condition = write->condition,
                                .mode = update ? MESHSYNC_ROW_UPDATE : MESHSYNC_ROW_REPLACE};
    bool good = cells != NULL && texts != NULL;
    for (void *at = json_object_iter(object); at != NULL && good;
         at = json_object_iter_next(object, at)) {
        const json_t *member = json_object_iter_value(at);
        const size_t i = row.cells_count++;
        cells[i] = meshsync_cell_null(json_object_iter_key(at));
        if (!json_is_null(member)) {
            texts[i] = json_text(member, JSON_ONE_LINE);
            good = texts[i] != NULL;
            cells[i].type.kind = MESHSYNC_KIND_JSON;
            cells[i].bytes = meshsync_bytes_of(good ? texts[i] : "");
        }
    }
    meshsync_status status = good ? meshsync_table_put(table->handle, txn, &row, &tables->error)
                                  : put_fail(tables, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status == MESHSYNC_E_INVALID) {
        put_explain_key(tables, table, object);
    }
    for (size_t i = 0; i < row.cells_count; i++) {
        free(texts[i]);
    }
    free(texts);
    free(cells);
    return status;
}

meshsync_status row_write_apply(struct tables *tables, meshsync_txn *txn,
                                const struct row_write *write)
{
    const struct open_table *table = tables_find(tables, write->collection);
    if (table == NULL) {
        return tables->error.status;
    }
    if (write->path.parts_count == 1 && json_is_deferred(write->value, '{')) {
        return put_fail(tables, MESHSYNC_E_LIMIT,
                        "the row has more members than a table has columns");
    }
    if (write->update &&
        (!table->has_columns || write->path.parts_count > 1 || !json_is_object(write->value))) {
        return put_fail(tables, MESHSYNC_E_INVALID,
                        "an update needs a JSON object and a table with columns; declare them with "
                        "'meshnode collection --columns'");
    }
    if (write->path.parts_count == 1) {
        return put_object(tables, table, txn, write, write->value);
    }
    json_t *object = json_object();
    const char *name = put_column(tables, table, write->path.parts[1]);
    meshsync_status status = json_object_set(object, name, write->value) == 0
                                 ? put_object(tables, table, txn, write, object)
                                 : put_fail(tables, MESHSYNC_E_NO_MEMORY, "out of memory");
    json_decref(object);
    return status;
}
