/* SPDX-License-Identifier: Apache-2.0 */
/* Converts each CSV record of the keys and values that 'export' writes to a JSON row. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "import_export/import.h"

/* The columns that 'export' writes. */
enum table_role { TABLE_KEY, TABLE_VALUE, TABLE_TYPE, TABLE_FIELD, TABLE_ROLES };
static const char *const table_roles[TABLE_ROLES] = {"key", "value", "type", "field"};

struct table {
    struct import *import;
    struct csv_table file;
    struct cell_style style;
    /* Column index for each enum table_role, or -1 if the column is absent. */
    int roles[TABLE_ROLES];
    char message[2 * CELL_MESSAGE_BYTES]; /* Buffer for error messages. */
};

/* Returns an error message if the file has a column that would be lost, or else NULL. */
static const char *table_check_columns(struct table *table)
{
    char shown[CELL_SHOWN_BYTES];
    for (size_t i = 0; i < table->file.count; i++) {
        const char *name = table->file.names[i];
        bool read = name[0] == '\0';
        for (int role = 0; role < TABLE_ROLES; role++) {
            read = read || table->roles[role] == (int)i;
        }
        if (!read) {
            (void)snprintf(table->message, sizeof table->message,
                           "keys and values have no place for the column '%s': remove it, or add "
                           "--key key to import rows",
                           cell_show(name, strlen(name), shown));
            return table->message;
        }
    }
    return NULL;
}

static json_t *table_text(const struct text *field)
{
    return field->data != NULL ? json_stringn(field->data, field->len) : json_string("");
}

/* Converts an exported cell to JSON. The cell is either text, or "b64:" followed by base64url. */
static json_t *table_cell(const struct text *field)
{
    if (field->data == NULL || field->len < 4 || memcmp(field->data, "b64:", 4) != 0) {
        return table_text(field);
    }
    json_t *object = json_object();
    if (!json_put(object, "b64", json_stringn(field->data + 4, field->len - 4))) {
        json_decref(object);
        return NULL;
    }
    return object;
}

/* Converts a dotted map field path, from the column named "field", to a JSON array of its parts. */
static json_t *table_field(const struct text *field)
{
    json_t *cell = table_cell(field);
    struct owned_bytes dotted = {.memory = NULL};
    struct field_path path;
    field_path_init(&path, (meshsync_bytes){NULL, 0});
    json_t *parts = json_array();
    const char *problem = cell != NULL ? bytes_from_json(cell, &dotted) : "";
    if (problem == NULL && dotted.bytes.len > 0) {
        problem = field_path_add_dotted(&path, (const char *)dotted.bytes.data, dotted.bytes.len);
    }
    bool good = problem == NULL;
    for (size_t i = 1; i < path.count && good; i++) {
        good = json_array_append_new(parts, json_of_bytes(path.parts[i])) == 0;
    }
    field_path_fini(&path);
    owned_bytes_fini(&dotted);
    json_decref(cell);
    if (!good) {
        json_decref(parts);
        return NULL;
    }
    return parts;
}

/* Parses an exported array or row value. The cell holds JSON, which may be base64url-encoded. */
static json_t *table_json(struct table *table, const struct text *field)
{
    struct json_syntax_error problem;
    struct owned_bytes text = {.memory = NULL};
    json_t *cell = table_cell(field);
    json_t *json = NULL;
    if (cell != NULL && bytes_from_json(cell, &text) == NULL) {
        json = json_read((const char *)text.bytes.data, text.bytes.len, &problem);
        if (json == NULL) {
            (void)snprintf(table->message, sizeof table->message, "the value is not valid JSON: %s",
                           problem.message);
        }
    }
    owned_bytes_fini(&text);
    json_decref(cell);
    return json;
}

/* Converts a cell according to the row's type column. Returns NULL on failure, with a message in
 * the table's error buffer. */
static json_t *table_typed(struct table *table, const struct text *field, int32_t type)
{
    const char *text = field->data != NULL ? field->data : "";
    char number[CELL_NUMBER_BYTES_MAX];
    char shown[CELL_SHOWN_BYTES];
    bool truth = false;
    switch ((meshsync_value_type)type) {
    case MESHSYNC_VALUE_BOOL:
        return cell_bool(text, field->len, &truth, table->message) ? json_boolean(truth) : NULL;
    case MESHSYNC_VALUE_INT:
        return cell_int(text, field->len, &table->style, number, table->message)
                   ? json_string(number)
                   : NULL;
    case MESHSYNC_VALUE_FLOAT:
        return cell_float(text, field->len, &table->style, number, table->message)
                   ? json_string(number)
                   : NULL;
    case MESHSYNC_VALUE_NIL:
        if (cell_is(text, field->len, "") || cell_is(text, field->len, "null")) {
            return json_null();
        }
        (void)snprintf(table->message, sizeof table->message, "the value '%s' is not null",
                       cell_show(text, field->len, shown));
        return NULL;
    case MESHSYNC_VALUE_ARRAY:
    case MESHSYNC_VALUE_CONTENT:
    case MESHSYNC_VALUE_ROW: return table_json(table, field);
    case MESHSYNC_VALUE_BYTES:
    case MESHSYNC_VALUE_STRING:
    case MESHSYNC_VALUE_JSON:
    case MESHSYNC_VALUE_MSGPACK:
    case MESHSYNC_VALUE_OPAQUE: break;
    }
    return table_cell(field);
}

/* Sets the row's "value" and "type" according to the type column. */
static bool table_value(struct table *table, json_t *row)
{
    const struct text *cells = table->file.csv.fields;
    const struct text *value = &cells[table->roles[TABLE_VALUE]];
    const struct text *type_cell = &cells[table->roles[TABLE_TYPE]];
    const char *name = type_cell->data != NULL ? type_cell->data : "";
    char shown[CELL_SHOWN_BYTES];
    int32_t type = cell_is(name, type_cell->len, "") ? MESHSYNC_VALUE_STRING : -1;
    for (int32_t i = 0; i <= MESHSYNC_VALUE_ROW && type < 0; i++) {
        type = cell_is(name, type_cell->len, value_type_name(i)) ? i : -1;
    }
    if (cell_is(name, type_cell->len, "element")) {
        return json_put(row, "value", table_cell(value));
    }
    if (cell_is(name, type_cell->len, "empty")) { /* An empty map or set. */
        (void)snprintf(table->message, sizeof table->message,
                       "a row of type 'empty' must not have a value");
        return cell_is(value->data, value->len, "");
    }
    if (type < 0) {
        (void)snprintf(table->message, sizeof table->message,
                       "the type '%s' is none of string, bytes, int, float, bool, nil, json, "
                       "msgpack, array, row, element and empty",
                       cell_show(name, type_cell->len, shown));
        return false;
    }
    return json_put(row, "value", table_typed(table, value, type)) &&
           json_put(row, "type", json_string(value_type_name(type)));
}

/* Builds a JSON row from a CSV record in the format that 'export' writes. If there is no type
 * column, every field is text. */
static bool table_exported(struct table *table, json_t *row)
{
    const struct text *cells = table->file.csv.fields;
    const int *roles = table->roles;
    const int field = roles[TABLE_FIELD];
    if (roles[TABLE_TYPE] < 0) {
        return json_put(row, "key", table_text(&cells[roles[TABLE_KEY]])) &&
               json_put(row, "value", table_text(&cells[roles[TABLE_VALUE]])) &&
               (field < 0 || json_put(row, "field", table_text(&cells[field])));
    }
    return json_put(row, "key", table_cell(&cells[roles[TABLE_KEY]])) &&
           (field < 0 || json_put(row, "field", table_field(&cells[field]))) &&
           table_value(table, row);
}

/* Finds the columns in the header, which is the current record. */
static void table_begin(struct table *table)
{
    struct import *import = table->import;
    const struct csv_reader *csv = &table->file.csv;
    for (int role = 0; role < TABLE_ROLES; role++) {
        table->roles[role] = csv_column(csv->fields, csv->fields_count, table_roles[role]);
    }
    table->style = (struct cell_style){.decimal = import->decimal, .separator = csv->separator};
    import->untyped = table->roles[TABLE_TYPE] < 0;
}

static int table_record(struct table *table)
{
    struct import *import = table->import;
    import->line = table->file.line;
    for (size_t i = 0; i < table->file.count; i++) {
        const struct text *field = &table->file.csv.fields[i];
        if (table->file.names[i][0] == '\0' && field->len > 0 &&
            !cell_is(field->data, field->len, "")) {
            (void)snprintf(table->message, sizeof table->message,
                           "field %zu has a value, but its column has no name: remove the column, "
                           "or add --key key to import rows",
                           i + 1);
            return import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, table->message);
        }
    }
    (void)snprintf(table->message, sizeof table->message,
                   "a field is not a valid base64url string or dotted path");
    json_t *row = json_object();
    const bool good = row != NULL && table_exported(table, row);
    int code = good ? import_row(import, row, import->line, table->file.csv.in->bytes)
                    : import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, table->message);
    json_decref(row);
    return code;
}

int import_csv(struct import *import)
{
    struct byte_reader bytes;
    struct table table = {.import = import};
    int code = CLI_EXIT_DONE;
    if (!byte_reader_init(&bytes, import->input, import->encoding)) {
        return no_memory(import->ctx);
    }
    const char *problem = csv_table_begin(&table.file, &bytes, &import->csv);
    if (problem == NULL) {
        table_begin(&table);
        problem = table_check_columns(&table);
        while (problem == NULL && code == CLI_EXIT_DONE &&
               csv_table_next(&table.file, &problem) > 0) {
            code = table_record(&table);
        }
    }
    if (problem != NULL) {
        import->line = table.file.line;
        code = import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, problem);
    }
    import->marked = bytes.source.marked;
    import->titles = table.file.titles;
    csv_table_fini(&table.file);
    byte_reader_fini(&bytes);
    return code;
}
