/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of tables, and the entries of other collections as rows. */
#include <string.h>

#include "base/removed_words.h"
#include "sql/sql.h"

enum { ROWS_PER_CHECK = 64 /* Makes reading the clock negligible. */ };

bool sql_scan(struct sql_table *table, bool descending, const struct sql_path *from,
              const struct sql_path *until, meshsync_scan **scan)
{
    struct reading *reading = &table->query->reading;
    const meshsync_scan_options options = {
        .size = sizeof options,
        .from = {from != NULL ? from->data : NULL, from != NULL ? from->len : 0},
        .until = {until != NULL ? until->data : NULL, until != NULL ? until->len : 0},
        .direction = descending ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING,
        .deep = table->handle == NULL};
    table->query->row.reader = NULL;
    return sql_check(table->query, meshsync_scan_open(reading->snapshot, table->name, &options,
                                                      scan, &reading->error));
}

bool sql_row_begin(struct sql_query *query)
{
    query->row.reader = NULL;
    query->row.stored = (meshsync_table_row){.size = sizeof query->row.stored};
    meshsync_snapshot_release(query->reading.snapshot);
    return ++query->steps % ROWS_PER_CHECK != 0 || sql_alive(query);
}

bool sql_row_finish(struct sql_table *table, meshsync_bytes path)
{
    struct sql_query *query = table->query;
    struct sql_row *row = &query->row;
    size_t count = 0;
    row->path.len = path.len;
    if (path.len > 0) {
        memcpy(row->path.data, path.data, path.len);
    }
    const meshsync_status status =
        table->typed_key
            ? meshsync_table_key_read(table->handle, row->stored.key, row->key, &count, NULL)
            : MESHSYNC_E_TYPE;
    if (status == MESHSYNC_E_NO_MEMORY) {
        return sql_no_memory(query);
    }
    if (status != MESHSYNC_OK || count != (size_t)table->key_count) {
        memset(row->key, 0, (size_t)table->key_count * sizeof row->key[0]);
        row->key[0] = (meshsync_cell){.type.kind = MESHSYNC_KIND_STR, .bytes = row->stored.key};
        count = 0;
    }
    row->has_typed_key = count > 0;
    struct reading *reading = &query->reading;
    return (!table->declared || row->stored.siblings_count < 2 ||
            sql_check(query, key_check_single(&reading->tables, table->name, row->stored.key,
                                              row->stored.siblings_count, &reading->error))) &&
           sql_table_learn(table);
}

static bool rows_of_entry(struct sql_table *table, const meshsync_entry *entry)
{
    struct sql_row *row = &table->query->row;
    meshsync_bytes below = {row->parts[1], 0};
    row->stored.key.data = row->parts[0];
    row->stored.other = entry->value;
    row->stored.siblings_count = entry->kind == ENTRY_VALUE ? entry->siblings_count : 1;
    const bool nested =
        meshsync_entry_part(entry->key, 0, row->parts[0], &row->stored.key.len) == MESHSYNC_OK &&
        meshsync_entry_part(entry->key, 1, row->parts[1], &below.len) == MESHSYNC_OK;
    if (entry->kind == ENTRY_ELEMENT) {
        row->stored.other = (meshsync_value){.type = MESHSYNC_VALUE_STRING, .bytes = below};
    } else if (nested) {
        owned_bytes_fini(&row->field_text);
        row->field_text = field_dotted(entry->key, 1);
        if (row->field_text.memory == NULL) {
            return sql_no_memory(table->query);
        }
        row->field = (meshsync_cell){
            .name = "field", .type.kind = MESHSYNC_KIND_STR, .bytes = row->field_text.bytes};
        row->stored.cells = &row->field;
        row->stored.cells_count = 1;
    }
    return sql_row_finish(table, entry->key);
}

bool sql_row_next(struct sql_table *table, meshsync_scan *scan)
{
    struct sql_query *query = table->query;
    meshsync_table_row *stored = &query->row.stored;
    while (sql_row_begin(query)) {
        meshsync_entry entry = {.kind = ENTRY_VALUE};
        const meshsync_status status =
            table->handle != NULL
                ? meshsync_table_next(table->handle, scan, stored, &query->reading.error)
                : meshsync_scan_next(scan, &entry, &query->reading.error);
        if (status == MESHSYNC_E_TYPE && !table->declared && stored->key.data != NULL) {
            continue; /* A damaged row fails only the queries that read it. */
        }
        /* Learning the columns needs no merge function. */
        const bool samples = status == MESHSYNC_E_UNSUPPORTED && !table->declared &&
                             (table->handle != NULL ? stored->other : entry.value).reserved ==
                                 MESHSYNC_MERGE_MISSING;
        if (status == MESHSYNC_E_END || !(samples || sql_check(query, status))) {
            return false;
        }
        if (entry.kind != ENTRY_CONTAINER && !msy_is_removed_words_path(entry.key)) {
            return table->handle != NULL ? sql_row_finish(table, stored->key)
                                         : rows_of_entry(table, &entry);
        }
    }
    return false;
}

static bool rows_get_entry(struct sql_table *table, meshsync_bytes encoded)
{
    struct reading *reading = &table->query->reading;
    uint8_t room[MESHSYNC_PATH_PARTS_MAX][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    meshsync_entry entry;
    uint32_t count = 0;
    while (count < MESHSYNC_PATH_PARTS_MAX &&
           meshsync_entry_part(encoded, count, room[count], &parts[count].len) == MESHSYNC_OK) {
        parts[count].data = room[count];
        count++;
    }
    const meshsync_path path = {parts, count};
    return sql_check(table->query, meshsync_get(reading->snapshot, table->name, &path, &entry,
                                                &reading->error)) &&
           rows_of_entry(table, &entry);
}

bool sql_row_get(struct sql_table *table, meshsync_bytes path)
{
    struct sql_query *query = table->query;
    if (!sql_row_begin(query)) {
        return false;
    }
    if (table->handle == NULL) {
        return rows_get_entry(table, path);
    }
    const meshsync_status status = meshsync_table_get(table->handle, query->reading.snapshot, path,
                                                      &query->row.stored, &query->reading.error);
    return status != MESHSYNC_E_NOT_FOUND && sql_check(query, status) &&
           sql_row_finish(table, path);
}

static bool rows_narrows(const struct sql_table *table, int column)
{
    return table->columns[column].source == column &&
           (table->columns[column].uses > 0 || !table->query->numerals);
}

/* Turns the value of a column's source into that of the column. */
static bool rows_adapt(struct sql_table *table, int column, struct sql_buffer *room,
                       struct sql_value *out)
{
    if (rows_narrows(table, column)) {
        sql_narrow(out, table->columns[column].class);
    } else if (table->columns[column].source != column && out->type != SQLITE_NULL) {
        char digits[REAL_TEXT_BYTES];
        if (out->type == SQLITE_INTEGER || out->type == SQLITE_FLOAT) {
            const meshsync_cell text = {.type.kind = MESHSYNC_KIND_STR,
                                        .bytes = sql_text(out, digits)};
            return sql_of_cell(table->query, &text, room, out);
        }
        out->type = SQLITE_TEXT;
    }
    return true;
}

bool sql_cell_value(struct sql_table *table, int column, const meshsync_cell *cell,
                    struct sql_buffer *room, struct sql_value *out)
{
    return (rows_narrows(table, column) &&
            sql_of_decimal(table->query, cell, table->columns[column].class, out)) ||
           (sql_of_cell(table->query, cell, room, out) && rows_adapt(table, column, room, out));
}

bool sql_row_value(struct sql_table *table, int column, struct sql_buffer *room,
                   struct sql_value *out)
{
    struct sql_query *query = table->query;
    const meshsync_table_row *stored = &query->row.stored;
    const int source = table->columns[column].source;
    *out = (struct sql_value){.type = SQLITE_NULL};
    if (source < table->key_count) {
        return sql_cell_value(table, column, &query->row.key[source], room, out);
    }
    if (source == table->space_column) {
        const meshsync_cell name = meshsync_cell_string(NULL, table->parts[table->part].name);
        return sql_cell_value(table, column, &name, room, out);
    }
    if (source == table->value_column) {
        return (stored->is_row != 0 && table->has_columns) ||
               (sql_of_value(query, &stored->other, room, out) &&
                rows_adapt(table, column, room, out));
    }
    return stored->cells_count == 0 || table->cell_of[source] < 0 ||
           sql_cell_value(table, column, &stored->cells[table->cell_of[source]], room, out);
}
