/* SPDX-License-Identifier: Apache-2.0 */
/* Exports a table with columns, with one line for each row. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/cell_kinds.h"
#include "import_export/csv_marks.h"
#include "reader/column.h"
#include "reader/type_name.h"

struct table_export {
    struct export_run *run;
    struct tables *tables;
    struct open_table *table;
    json_t *names;           /* The CSV header after the key, with the place of each name in it. */
    struct csv_marks *marks; /* For the key columns, and then for `names`. */
    size_t key_width;
    json_t *unstated;    /* The declared columns whose types no line has stated, likewise. */
    json_t *key;         /* The names of the key columns. */
    uint64_t other_keys; /* Number of keys that lack the types of the table's key. */
    bool started;
};

typedef int (*export_row_fn)(struct table_export *export, const meshsync_table_row *row);

static int export_refuse(struct table_export *export, meshsync_bytes key, const char *reason)
{
    struct table_key text;
    char shown[CELL_SHOWN_BYTES];
    key = key_to_text(export->tables, export->run->collection, key, &text);
    return cli_fail(export->run->reading.ctx, MESHSYNC_E_TYPE, "key '%s': %s",
                    cell_show((const char *)key.data, key.len, shown), reason);
}

static int export_each(struct table_export *export, export_row_fn take)
{
    struct reading *reading = &export->run->reading;
    meshsync_scan *scan = NULL;
    int code = CLI_EXIT_DONE;
    meshsync_status status = meshsync_scan_open(reading->snapshot, export->run->collection, NULL,
                                                &scan, &reading->error);
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&reading->ctx->io)) {
        meshsync_table_row row = {.size = sizeof row};
        meshsync_snapshot_release(reading->snapshot);
        status = meshsync_table_next(export->table->handle, scan, &row, &reading->error);
        if (status == MESHSYNC_OK) {
            status = key_check_single(export->tables, export->run->collection, row.key,
                                      row.siblings_count, &reading->error);
        }
        code = status == MESHSYNC_OK ? take(export, &row) : code;
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? code : reading_fail(reading, status);
}

/* Returns the expiry time of a row, or 0. A row stored by column lasts as long as any field. */
static uint64_t export_expiry(struct table_export *export, meshsync_bytes key)
{
    struct reading *reading = &export->run->reading;
    const meshsync_scan_options fields = {.size = sizeof fields, .below = {&key, 1}, .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    if (meshsync_get(reading->snapshot, export->run->collection, &fields.below, &entry, NULL) !=
        MESHSYNC_OK) {
        return 0;
    }
    if (entry.kind != ENTRY_CONTAINER) {
        return reading_expiry(reading);
    }
    uint64_t last_ms = 0;
    bool expires = meshsync_scan_open(reading->snapshot, export->run->collection, &fields, &scan,
                                      NULL) == MESHSYNC_OK;
    while (expires && meshsync_scan_next(scan, &entry, NULL) == MESHSYNC_OK) {
        const uint64_t due_ms = reading_expiry(reading);
        expires = due_ms != 0 || entry.kind == ENTRY_CONTAINER;
        last_ms = due_ms > last_ms ? due_ms : last_ms;
    }
    meshsync_scan_close(scan);
    return expires ? last_ms : 0;
}

/* Returns the number of cells of a typed key, or 0 for a key that is written as it is stored. */
static size_t export_read_key(struct table_export *export, meshsync_bytes key, meshsync_cell *cells)
{
    size_t count = 0;
    if (export->table->key_count > 0 &&
        (meshsync_table_key_read(export->table->handle, key, cells, &count, NULL) != MESHSYNC_OK ||
         count != export->table->key_count)) {
        export->other_keys += 1;
        return 0;
    }
    return count;
}

static json_t *export_key_json(meshsync_bytes key, const meshsync_cell *cells, size_t count)
{
    if (count < 2) {
        return count == 0 ? json_of_bytes(key) : cell_json(&cells[0]);
    }
    const meshsync_cell list = {.type.lists = 1, .items = cells, .items_count = count};
    return cell_json(&list);
}

/* Adds a column's type to the first line in which the JSON of its cell does not show that type. */
static bool export_state_type(struct table_export *export, json_t *line, const char *name,
                              const meshsync_cell *cell, const json_t *json)
{
    const int32_t kind = msy_type_is_scalar(&cell->type) ? cell->type.kind : MESHSYNC_KIND_JSON;
    const bool never_shown = kind == MESHSYNC_KIND_JSON || kind == MESHSYNC_KIND_BYTES ||
                             kind == MESHSYNC_KIND_F2 || kind == MESHSYNC_KIND_F4;
    if (json_object_get(export->unstated, name) == NULL ||
        !(never_shown ||
          (json_is_text(json) &&
           export_string_hides_type(json_string_value(json), json_string_length(json),
                                    kind == MESHSYNC_KIND_STR)))) {
        return true;
    }
    char *type = type_name_copy(&cell->type);
    const bool good =
        type != NULL && json_object_del(export->unstated, name) == 0 &&
        (json_object_get(line, "types") != NULL || json_put(line, "types", json_object())) &&
        json_put(json_object_get(line, "types"), name, json_string(type));
    free(type);
    return good;
}

static bool export_state_types(struct table_export *export, json_t *line,
                               const meshsync_table_row *row, const meshsync_cell *cells,
                               size_t count)
{
    const json_t *key = json_object_get(line, "key");
    const json_t *object = json_object_get(line, "value");
    bool good = true;
    for (size_t i = 0; good && i < count; i++) {
        good = export_state_type(export, line, json_string_value(json_array_get(export->key, i)),
                                 &cells[i], count > 1 ? json_array_get(key, i) : key);
    }
    for (size_t i = 0; good && i < row->cells_count; i++) {
        const meshsync_cell *cell = &row->cells[i];
        good =
            export_state_type(export, line, cell->name, cell, json_object_get(object, cell->name));
    }
    return good;
}

static int export_row_jsonl(struct table_export *export, const meshsync_table_row *row)
{
    struct cli_context *ctx = export->run->reading.ctx;
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    const size_t count = export_read_key(export, row->key, cells);
    json_t *object = row->is_row != 0 ? row_json(export->tables, row) : NULL;
    if (row->is_row != 0 && object == NULL) {
        return export_refuse(export, row->key, export->tables->error.message);
    }
    json_t *line = json_object();
    bool good = json_put(line, "key", export_key_json(row->key, cells, count));
    good = (object != NULL ? json_put(line, "value", object)
                           : export_set_value(export->run, line, &row->other)) &&
           good;
    const uint64_t due_ms = export_expiry(export, row->key);
    good = good && (due_ms == 0 || json_put(line, "due_ms", json_of_u64(due_ms))) &&
           (object == NULL || export->run->bare ||
            export_state_types(export, line, row, cells, count)) &&
           export_json_row(export->run, json_incref(line));
    json_decref(line);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}

static enum csv_form export_form(const meshsync_type *type)
{
    switch (msy_type_is_scalar(type) ? type->kind : -1) {
    case -1: return CSV_NESTED;
    case MESHSYNC_KIND_STR: return CSV_TEXT;
    case MESHSYNC_KIND_BOOL: return CSV_BOOL;
    case MESHSYNC_KIND_BYTES: return CSV_BYTES;
    case MESHSYNC_KIND_JSON: return CSV_JSON;
    case MESHSYNC_KIND_DECIMAL: return CSV_DECIMAL;
    case MESHSYNC_KIND_TIME_OF_DAY: return CSV_CLOCK;
    case MESHSYNC_KIND_DURATION:
    case MESHSYNC_KIND_DURATION_NS: return CSV_DURATION;
    default: return type->kind <= MESHSYNC_KIND_F8 ? CSV_NUMBER : CSV_TIME;
    }
}

static bool export_is_missing(const meshsync_cell *cell)
{
    return cell == NULL || (cell->type.kind == MESHSYNC_KIND_NULL && cell->type.lists == 0);
}

static bool export_note_cell(struct table_export *export, size_t place, const meshsync_cell *cell)
{
    if (export_is_missing(cell)) {
        return true;
    }
    const enum csv_form form = export_form(&cell->type);
    if (form != CSV_DECIMAL) {
        csv_marks_note(&export->marks[place], export->run, form, (const char *)cell->bytes.data,
                       cell->bytes.len);
        return true;
    }
    size_t len = 0;
    char *json = cell_json_text(cell, &len);
    if (json == NULL) {
        return false;
    }
    csv_marks_note(&export->marks[place], export->run, form, json + 1, len - 2); /* A string. */
    free(json);
    return true;
}

/* Gets the place of a column among the marks, and adds it if it is new. */
static bool export_place(struct table_export *export, const char *name, size_t *place)
{
    const json_t *known = json_object_get(export->names, name);
    const size_t count = json_object_size(export->names);
    *place = export->key_width + (known != NULL ? (size_t)json_integer_value(known) : count);
    if (known != NULL) {
        return true;
    }
    struct csv_marks *marks = realloc(export->marks, (*place + 1) * sizeof *marks);
    if (marks == NULL) {
        return false;
    }
    export->marks = marks;
    marks[*place] = (struct csv_marks){.name = NULL};
    return json_put(export->names, name, json_integer((json_int_t)count));
}

/* The first pass for CSV. It finds the undeclared columns and the marks of types, and fails before
 * anything is written. */
static int export_row_names(struct table_export *export, const meshsync_table_row *row)
{
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    if (row->is_row == 0) {
        return export_refuse(export, row->key, "the value is not a row; use --format jsonl");
    }
    const size_t count = export_read_key(export, row->key, key);
    for (size_t i = 0; i < count; i++) {
        export->marks[i].key = true;
        if (!export_note_cell(export, i, &key[i])) {
            return no_memory(export->run->reading.ctx);
        }
    }
    struct csv_marks *untyped = &export->marks[0];
    if (export->table->key_count == 0 && !untyped->text_shown) {
        untyped->text_hidden = true;
        untyped->text_shown =
            !text_resembles_value((const char *)row->key.data, row->key.len, FIELD_TEXT);
    }
    for (size_t i = 0, place = 0; i < row->cells_count; i++) {
        if (!export_place(export, row->cells[i].name, &place) ||
            !export_note_cell(export, place, &row->cells[i])) {
            return no_memory(export->run->reading.ctx);
        }
    }
    export->started = true;
    return CLI_EXIT_DONE;
}

/* Writes a number, a time, a list or JSON. */
static bool export_formatted(struct export_run *run, struct csv_marks *marks,
                             const meshsync_cell *cell)
{
    const int32_t kind = cell->type.kind;
    const bool scalar = cell->type.lists == 0 && cell->type.dims_count == 0;
    size_t len = 0;
    char *json = cell_json_text(cell, &len);
    if (json == NULL) {
        return false;
    }
    const bool quoted = json[0] == '"' && kind != MESHSYNC_KIND_JSON;
    const bool number = scalar && (kind <= MESHSYNC_KIND_F8 || kind == MESHSYNC_KIND_DECIMAL);
    char *text = quoted ? json + 1 : json;
    char *point = number && run->style.decimal != '\0' ? strchr(text, '.') : NULL;
    len -= quoted ? 2 : 0;
    if (point != NULL) {
        *point = run->style.decimal;
    }
    /* A spreadsheet would round a long number, and reinterpret any other text. */
    const bool plain = number && !quoted && (kind >= MESHSYNC_KIND_F2 || len <= EXPORT_DIGITS_MAX);
    bool good = true;
    if (!run->sheet) {
        good = csv_marks_write(marks, run, export_form(&cell->type), &cell->type,
                               (meshsync_bytes){(const uint8_t *)text, len});
    } else if (!plain) {
        good = export_text(run, text, len);
    } else {
        export_field(run, text, len);
    }
    free(json);
    return good;
}

/* Writes a cell, which may be NULL. A missing value is an empty field without quotes. */
static bool export_typed(struct export_run *run, struct csv_marks *marks, const meshsync_cell *cell)
{
    if (export_is_missing(cell)) {
        export_separate(run);
        return true;
    }
    if (cell->type.lists == 0 && cell->type.kind == MESHSYNC_KIND_BYTES) {
        return run->sheet ? export_base64(run, cell->bytes)
                          : csv_marks_write(marks, run, CSV_BYTES, NULL, cell->bytes);
    }
    if (cell->type.lists == 0 && cell->type.kind == MESHSYNC_KIND_STR) {
        return export_string(run, cell->bytes.len > 0 ? (const char *)cell->bytes.data : "",
                             cell->bytes.len);
    }
    return export_formatted(run, marks, cell);
}

static int export_row_csv(struct table_export *export, const meshsync_table_row *row)
{
    struct export_run *run = export->run;
    const size_t width = json_object_size(export->names);
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    const size_t count = export_read_key(export, row->key, key);
    const meshsync_cell **cells = calloc(width + 1, sizeof(const meshsync_cell *));
    export_start_line(run);
    /* 'import' would take such a key for the escaped bytes of a database. */
    const bool escapes = row->key.len > 0 && memmem(row->key.data, row->key.len, "\\x", 2) != NULL;
    bool good =
        cells != NULL && (count > 0 || (escapes ? export_base64 : export_cell)(run, row->key));
    for (size_t i = count > 0 ? 0 : 1; good && i < export->table->key_count; i++) {
        good = export_typed(run, &export->marks[i], i < count ? &key[i] : NULL);
    }
    for (size_t i = 0; good && i < row->cells_count; i++) {
        const json_t *place = json_object_get(export->names, row->cells[i].name);
        cells[place != NULL ? (size_t)json_integer_value(place) : width] = &row->cells[i];
    }
    for (size_t i = 0; good && i < width; i++) {
        good = export_typed(run, &export->marks[export->key_width + i], cells[i]);
    }
    free(cells);
    if (run->long_text || run->encoded > 0) {
        run->encoded = 0;
        return export_refuse(export, row->key,
                             "a value is too long for --spreadsheet (about 8,000 characters): "
                             "export without it, and import the columns as text");
    }
    io_text(&run->reading.ctx->io, "\r\n");
    run->timed += export_expiry(export, row->key) != 0;
    return good ? CLI_EXIT_DONE : no_memory(run->reading.ctx);
}

/* Writes the header. */
static int export_columns(struct table_export *export)
{
    struct export_run *run = export->run;
    meshsync_table_info info;
    meshsync_status status = tables_info(export->tables, export->table, &info);
    if (status != MESHSYNC_OK) {
        return cli_error(run->reading.ctx, status, &export->tables->error);
    }
    bool good = true;
    size_t count = 0;
    for (size_t i = 0; good && !export->started && i < info.columns_count; i++) {
        good = export_place(export, info.columns[i].name, &count);
    }
    void *at = json_object_iter(export->names);
    for (count = 0; good && (count < export->key_width || at != NULL); count++) {
        struct csv_marks *marks = &export->marks[count];
        if (count < export->key_width) {
            marks->name = count < info.key_count ? info.key[count].name : "key";
        } else {
            marks->name = json_object_iter_key(at);
            at = json_object_iter_next(export->names, at);
        }
        marks->name_len = strlen(marks->name);
    }
    const struct csv_marks *hidden = good ? csv_marks_choose(export->marks, count, run) : NULL;
    if (hidden != NULL) {
        return cli_fail(run->reading.ctx, MESHSYNC_E_TYPE, CSV_MARKS_REFUSAL, (int)hidden->name_len,
                        hidden->name);
    }
    io_text(&run->reading.ctx->io, run->sheet ? "\ufeff" : "");
    export_start_line(run);
    for (size_t i = 0; good && i < count; i++) {
        good = csv_marks_write_name(&export->marks[i], run);
    }
    io_text(&run->reading.ctx->io, "\r\n");
    return good ? CLI_EXIT_DONE : no_memory(run->reading.ctx);
}

/* Only a declared column has one type in all rows. */
static int export_find_declared(struct table_export *export)
{
    meshsync_table_info info;
    const meshsync_status status = tables_info(export->tables, export->table, &info);
    if (status != MESHSYNC_OK) {
        return cli_error(export->run->reading.ctx, status, &export->tables->error);
    }
    bool good = true;
    for (size_t i = 0; good && i < info.columns_count; i++) {
        good = json_put(export->unstated, info.columns[i].name, json_null());
    }
    for (size_t i = 0; good && i < info.key_count; i++) {
        good = json_put(export->unstated, info.key[i].name, json_null()) &&
               json_array_append_new(export->key, json_string(info.key[i].name)) == 0;
    }
    return good ? CLI_EXIT_DONE : no_memory(export->run->reading.ctx);
}

int export_table(struct export_run *run, struct open_table *table, bool csv)
{
    struct table_export export = {.run = run, .tables = &run->reading.tables, .table = table};
    export.names = json_object();
    export.unstated = json_object();
    export.key = json_array();
    export.key_width = table->key_count > 0 ? table->key_count : 1;
    export.marks = calloc(export.key_width, sizeof *export.marks);
    int code = export.marks == NULL ? no_memory(run->reading.ctx)
               : csv                ? export_each(&export, export_row_names)
                                    : export_find_declared(&export);
    export.other_keys = 0; /* The second pass counts them again. */
    code = code == CLI_EXIT_DONE && csv ? export_columns(&export) : code;
    code = code == CLI_EXIT_DONE ? export_each(&export, csv ? export_row_csv : export_row_jsonl)
                                 : code;
    free(export.marks);
    json_decref(export.key);
    json_decref(export.unstated);
    json_decref(export.names);
    if (code == CLI_EXIT_DONE && export.other_keys > 0) {
        cli_warn(
            run->reading.ctx,
            "keys that lack the types of the table's key were written as they are stored (%" PRIu64
            " of them); correct them before you import the file",
            export.other_keys);
    }
    return code;
}
