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

static meshsync_status put_fail(struct tables *tables, meshsync_status status, const char *message)
{
    tables->error = (meshsync_error){.status = status};
    (void)snprintf(tables->error.message, sizeof tables->error.message, "%s", message);
    return status;
}

meshsync_status row_value_check(struct tables *tables, const char *collection,
                                const meshsync_path *path, const meshsync_value *value)
{
    const struct open_table *table =
        path->parts_count == 1 ? tables_find(tables, collection) : NULL;
    meshsync_table_row row = {.size = sizeof row};
    if (table == NULL || !table->typed || !table->has_columns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    if (value->type == MESHSYNC_VALUE_ROW || value->type == MESHSYNC_VALUE_MSGPACK) {
        status = meshsync_table_decode(table->handle, tables->snapshot, path,
                                       &(meshsync_sibling){.value = *value}, &row, &tables->error);
    }
    if (status == MESHSYNC_E_TYPE && value->type == MESHSYNC_VALUE_MSGPACK) {
        return MESHSYNC_OK; /* MessagePack is stored as it is, and its reader names the cell. */
    }
    if (status == MESHSYNC_OK && row.is_row == 0) {
        status = put_fail(tables, MESHSYNC_E_TYPE, "");
        (void)snprintf(tables->error.message, sizeof tables->error.message,
                       "'%s' is a table: give a row as a JSON object", collection);
    }
    return status;
}

/* Finds a column that has a value in the stored row, and that the object omits. `lost` receives its
 * name, or stays empty. */
static meshsync_status put_find_lost(struct tables *tables, const struct open_table *table,
                                     meshsync_txn *txn, const struct row_write *write, char *lost)
{
    meshsync_table_info info;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = tables_info(tables, table, &info);
    bool omits = false;
    for (size_t i = 0; status == MESHSYNC_OK && i < info.columns_count; i++) {
        omits = omits || json_object_get(write->value, info.columns[i].name) == NULL;
    }
    if (!omits) {
        return status;
    }
    /* Earlier writes of the transaction count, but a concurrent one must not fail its commit. */
    status = write->alone ? meshsync_snapshot_open(tables->space, &snapshot, &tables->error)
                          : meshsync_txn_snapshot(txn, &snapshot, &tables->error);
    if (status == MESHSYNC_OK && !write->alone) {
        status = meshsync_txn_pause_reads(txn, &tables->error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Quarantined values count too. */
    (void)!meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, NULL);
    status =
        meshsync_table_get(table->handle, snapshot, write->path.parts[0], &row, &tables->error);
    /* The cells that follow the columns are kept. */
    const size_t count =
        row.cells_count < info.columns_count ? row.cells_count : info.columns_count;
    for (size_t i = 0; status == MESHSYNC_OK && i < count && lost[0] == '\0'; i++) {
        if (row.cells[i].type.kind != MESHSYNC_KIND_NULL &&
            json_object_get(write->value, row.cells[i].name) == NULL) {
            (void)snprintf(lost, MESHSYNC_COLUMN_NAME_BYTES_MAX + 1, "%s", row.cells[i].name);
        }
    }
    (void)!meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_APPLY, NULL);
    meshsync_snapshot_release(snapshot);
    if (write->alone) {
        meshsync_snapshot_close(snapshot);
    } else {
        meshsync_txn_resume_reads(txn);
    }
    /* A put is the way to repair a row that does not fit its columns. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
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

/* A fault in the object itself, such as a misspelled column, is reported first. */
static meshsync_status put_row(struct tables *tables, const struct open_table *table,
                               meshsync_txn *txn, const struct row_write *write)
{
    char lost[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1] = "";
    const bool guards =
        write->guarded && !write->update && write->condition.kind != MESHSYNC_IF_ABSENT;
    meshsync_status status = guards ? put_find_lost(tables, table, txn, write, lost) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? put_object(tables, table, txn, write, write->value) : status;
    if (status == MESHSYNC_OK && lost[0] != '\0') {
        status = put_fail(tables, MESHSYNC_E_INVALID, "");
        (void)snprintf(tables->error.message, sizeof tables->error.message,
                       "the row omits column \"%.96s\", so replacing the stored row would empty "
                       "it: give it a value or null, or %s",
                       lost, write->alone ? "add --update" : "add \"update\":true");
    }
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
        (table->handle == NULL || write->path.parts_count > 1 || !json_is_object(write->value))) {
        return put_fail(tables, MESHSYNC_E_INVALID,
                        "an update needs a JSON object and a table; create one with "
                        "'meshnode collection'");
    }
    if (write->update && !table->has_columns) {
        return object_update(tables, table, txn, write);
    }
    if (write->path.parts_count == 1) {
        return put_row(tables, table, txn, write);
    }
    json_t *object = json_object();
    const char *name = put_column(tables, table, write->path.parts[1]);
    meshsync_status status = json_object_set(object, name, write->value) == 0
                                 ? put_object(tables, table, txn, write, object)
                                 : put_fail(tables, MESHSYNC_E_NO_MEMORY, "out of memory");
    json_decref(object);
    return status;
}
