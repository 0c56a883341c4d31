/* SPDX-License-Identifier: Apache-2.0 */
/* CSV import: reads the header, and converts each record to a JSON row for import_row(). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "reader/input_budget.h"
#include "transfer/csv_write.h"
#include "transfer/import.h"

/* The columns that 'export' writes. */
enum table_role { TABLE_KEY, TABLE_VALUE, TABLE_TYPE, TABLE_FIELD, TABLE_ROLES };
static const char *const table_roles[TABLE_ROLES] = {"key", "value", "type", "field"};

enum {
    TABLE_FIRST_ROWS = 100,       /* A malformed record within this many rows of the header suggests
                                     that the header is wrong. */
    TABLE_COMMENT_BYTES_MAX = 255 /* Maximum length of a --comment prefix. It must fit in the
                                     lookahead of byte_starts(). */
};

struct table {
    struct import *import;
    struct csv_reader csv;
    struct cell_style style;
    char **names; /* Trimmed column names; the array and the strings are owned. */
    size_t count;
    /* Column index for each enum table_role, or -1 if the column is absent. If --key was given, all
     * entries are -1. */
    int roles[TABLE_ROLES];
    int key;                                 /* Index of the key column. */
    const char *comments[CLI_GIVEN_MAX + 1]; /* Values of --comment, NULL-terminated. */
    uint64_t skip_lines;
    uint64_t header_line;
    bool short_rows;  /* True if rows may omit their last fields. */
    bool quote_given; /* True if --quote was given. */
    bool literal;     /* True if quotes are ordinary characters. */
    bool commented;   /* True if there are comments above the header. */
    char message[2 * CELL_MESSAGE_BYTES + CSV_COLUMNS_BYTES]; /* Buffer for error messages. */
};

static void table_fini(struct table *table)
{
    for (size_t i = 0; i < table->count; i++) {
        free(table->names[i]);
    }
    free(table->names);
    csv_reader_fini(&table->csv);
}

/* Appends a column name. `seen` holds the earlier names. Returns an error message, or NULL on
 * success. */
static const char *table_name(struct table *table, const struct text *field, json_t *seen)
{
    const char *text = field->data != NULL ? field->data : "";
    const size_t len = cell_trim(&text, field->len);
    char *name = strndup(text, len);
    if (name == NULL) {
        return "out of memory";
    }
    table->names[table->count++] = name;
    if (len > 0 && json_object_get(seen, name) != NULL) {
        (void)snprintf(table->message, sizeof table->message,
                       "the header names a column twice: '%.64s'", name);
        return table->message;
    }
    return json_put(seen, name, json_null()) ? NULL : "out of memory";
}

/* Takes the column names from the current record. Returns an error message, or NULL on success. */
static const char *table_names(struct table *table)
{
    const struct csv_reader *csv = &table->csv;
    json_t *seen = json_object();
    table->names = calloc(csv->fields_count, sizeof *table->names);
    const char *problem = seen == NULL || table->names == NULL ? "out of memory" : NULL;
    for (size_t i = 0; problem == NULL && i < csv->fields_count; i++) {
        problem = table_name(table, &csv->fields[i], seen);
    }
    json_decref(seen);
    return problem;
}

/*
 * Detects a stray opening quote, which merges all rows up to the next quote into one field.
 * Tab-separated files often do not use quoting, so there the record is rejected, unless 'export'
 * wrote the file. With other separators, the record is valid under RFC 4180 and only causes a
 * warning. Returns an error message, or NULL if the record is accepted.
 */
static const char *table_check_quotes(struct table *table)
{
    const struct csv_reader *csv = &table->csv;
    size_t fields = 0; /* Number of fields that the current line would have if quotes were ordinary
                          characters. */
    size_t lines = 0;
    size_t full = 0;
    size_t exact = 0;
    if (table->quote_given || !csv->multiline) {
        return NULL;
    }
    for (size_t i = 0; i < csv->fields_count; i++) {
        const struct text *field = &csv->fields[i];
        const bool last = i + 1 == csv->fields_count;
        fields++;
        for (size_t k = 0; k < field->len + (last ? 1 : 0); k++) {
            const char byte = k < field->len ? field->data[k] : '\n';
            const bool empty = k > 0 && k < field->len &&
                               (field->data[k - 1] == '\r' || field->data[k - 1] == '\n');
            if (byte == csv->separator) {
                fields++;
            } else if ((byte == '\n' || byte == '\r') && !empty) {
                lines++;
                full += fields >= table->count || table->short_rows ? 1 : 0;
                exact += fields == table->count ? 1 : 0;
                fields = 1;
            }
        }
    }
    if (csv->separator == '\t' && table->roles[TABLE_TYPE] < 0 && full > 1) {
        return "a field starts with a quote that closes on a later line, and those lines look like "
               "rows: add --quote none if they are rows, or --quote double if they are one field";
    }
    if (exact == lines && table->import->merged_line == 0) {
        table->import->merged_line = csv->line;
    }
    return NULL;
}

/* Saves the names of the columns that are ignored when --key is not given. */
static void table_unread(struct table *table)
{
    for (size_t i = 0; i < table->count; i++) {
        const char *name = table->names[i];
        bool read = name[0] == '\0';
        for (int role = 0; role < TABLE_ROLES; role++) {
            read = read || table->roles[role] == (int)i;
        }
        if (!read) {
            cell_list(table->import->unread, CSV_COLUMNS_BYTES, name, strlen(name));
        }
    }
}

/* Finds the key, value, type and field columns in the current record. Returns false if a required
 * column is missing. */
static bool table_find(struct table *table)
{
    struct import *import = table->import;
    const struct csv_reader *csv = &table->csv;
    for (int role = 0; role < TABLE_ROLES; role++) {
        table->roles[role] = import->key == NULL
                                 ? csv_column(csv->fields, csv->fields_count, table_roles[role])
                                 : -1;
    }
    table->key = import->key == NULL ? table->roles[TABLE_KEY]
                                     : csv_column(csv->fields, csv->fields_count, import->key);
    return table->key >= 0 && (import->key != NULL || table->roles[TABLE_VALUE] >= 0);
}

/* Returns a message that explains why no header was chosen. */
static const char *table_no_header(struct table *table, const struct csv_layout *layout)
{
    const char *key = table->import->key;
    table->import->line = layout->line;
    if (layout->header == CSV_HEADER_AMBIGUOUS) {
        (void)snprintf(table->message, sizeof table->message,
                       "this line may be the header, or a row of a table whose columns are %s "
                       "(line %" PRIu64 "): if it is the header, add --skip-lines %" PRIu64
                       " (or --comment TEXT); otherwise name one of those columns with --key",
                       layout->columns, layout->other_line, layout->line - 1);
    } else if (layout->header == CSV_HEADER_CONTESTED) {
        (void)snprintf(
            table->message, sizeof table->message,
            "this line may be the header, or a title above the columns %s in line %" PRIu64
            ": add --skip-lines %" PRIu64 " if that is the header, or --skip-lines %" PRIu64
            " if this is",
            layout->columns, layout->other_line, layout->other_line - 1, layout->line - 1);
    } else if (layout->header == CSV_HEADER_TOO_WIDE) {
        return csv_too_wide;
    } else if (layout->header == CSV_HEADER_TOO_FAR) {
        (void)snprintf(table->message, sizeof table->message,
                       "no header with the column '%.64s' ends within %d MiB, which is the limit "
                       "of the search: "
                       "check --key, or skip the lines above the header with --skip-lines N",
                       key != NULL ? key : "key", CSV_TITLES_BYTES_MAX >> 20);
    } else if (layout->header == CSV_HEADER_COMMENTED) {
        (void)snprintf(table->message, sizeof table->message,
                       "this line looks like the header, but --comment skips it: if it is, add "
                       "--skip-lines %" PRIu64,
                       layout->line - 1);
    } else {
        (void)snprintf(table->message, sizeof table->message,
                       "%s%.64s%s; the columns are %s; if the header is another line, skip the "
                       "lines above it with --skip-lines N or --comment TEXT",
                       key != NULL ? "no column is named '" : "no columns are named 'key' and ",
                       key != NULL ? key : "'value': choose the key column with --key NAME",
                       key != NULL ? "'" : "", layout->columns);
    }
    return table->message;
}

/* Reads the header into table->csv. Returns an error message, or NULL on success. */
static const char *table_header(struct table *table, struct byte_reader *bytes,
                                struct csv_layout *layout)
{
    struct import *import = table->import;
    const char *dot = strrchr(import->ctx->args.argv[2], '.');
    struct csv_wanted wanted = {
        .names = {import->key != NULL ? import->key : table_roles[TABLE_KEY],
                  import->key != NULL ? NULL : table_roles[TABLE_VALUE]},
        .comments = table->comments,
        .tabs = dot != NULL && (strcasecmp(dot, ".tsv") == 0 || strcasecmp(dot, ".tab") == 0),
        .literal = table->literal,
        .pinned = cli_given(&import->ctx->args, CLI_OPT_SKIP_LINES),
        .separator = table->style.separator};
    const char *problem = NULL;
    while (bytes->line <= table->skip_lines && byte_peek(bytes) != BYTES_END) {
        byte_skip_line(bytes);
    }
    *layout = csv_layout_find(bytes, &wanted);
    if (layout->header == CSV_HEADER_COMMENTED && wanted.pinned && layout->line == bytes->line) {
        wanted.comments = NULL; /* Stop skipping comments, because the chosen header itself starts
                                   with a --comment prefix. */
        *layout = csv_layout_find(bytes, &wanted);
    }
    import->line = bytes->line;
    if (layout->header == CSV_HEADER_NO_MEMORY) {
        return BUDGET_MESSAGE;
    }
    /* If decoding failed, the header may only seem to be missing, because it comes after the
     * invalid byte. */
    const bool undecoded = layout->header == CSV_HEADER_MISSING && bytes->source.problem[0] != '\0';
    if (layout->header != CSV_HEADER_FOUND && layout->line != 0 && !undecoded) {
        return table_no_header(table, layout);
    }
    while ((undecoded || bytes->line < layout->line) && byte_peek(bytes) != BYTES_END) {
        byte_skip_line(bytes);
    }
    csv_reader_init(&table->csv, bytes, layout->separator);
    table->csv.literal = table->literal;
    table->csv.comments = wanted.comments;
    const int got = csv_reader_next(&table->csv, &problem);
    table->csv.comments = table->comments;
    import->line = table->csv.line;
    if (got < 0 || (got > 0 && table_find(table))) {
        return problem;
    }
    if (layout->header == CSV_HEADER_TOO_FAR) {
        layout->line = import->line;
        return table_no_header(table, layout);
    }
    return table->skip_lines > 0 || table->comments[0] != NULL
               ? "a line that names the columns is missing: check --skip-lines and --comment"
               : "a line that names the columns is missing";
}

/* Reads and validates the header, leaving the reader at the first row. Returns an error message, or
 * NULL on success. */
static const char *table_begin(struct table *table, struct byte_reader *bytes)
{
    struct import *import = table->import;
    struct csv_layout layout;
    const char *problem = table_header(table, bytes, &layout);
    if (problem != NULL) {
        return problem;
    }
    table->style.separator = layout.separator;
    table->header_line = layout.line;
    table->commented = layout.commented;
    import->titles = layout.above;
    import->header_like_line = layout.other_line;
    problem = table_names(table);
    problem = problem != NULL ? problem : table_check_quotes(table);
    if (problem == NULL && import->key == NULL) {
        table_unread(table);
    } else if (problem == NULL) {
        import->key = table->names[table->key]; /* The header's spelling may differ in case. */
    }
    table->csv.spaced = layout.spaced;
    import->untyped = table->roles[TABLE_TYPE] < 0;
    return problem;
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
    const struct text *cells = table->csv.fields;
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
    const struct text *cells = table->csv.fields;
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

/* Builds an object from all columns. An unnamed column is included only if its cell is not
 * empty. */
static bool table_object(struct table *table, json_t *row)
{
    for (size_t i = 0; i < table->count; i++) {
        const struct text *cell = &table->csv.fields[i];
        if (table->names[i][0] == '\0' && cell->len == 0) {
            continue;
        }
        if (json_object_get(row, table->names[i]) != NULL) {
            (void)snprintf(table->message, sizeof table->message,
                           "field %zu has a value, but its column has no name", i + 1);
            return false;
        }
        if (!json_put(row, table->names[i], table_text(cell))) {
            return false;
        }
    }
    return true;
}

/* Returns true if the record repeats the header, as in concatenated files. */
static bool table_repeats(const struct table *table)
{
    const struct csv_reader *csv = &table->csv;
    bool same = table->count > 1 && csv->fields_count >= table->count;
    for (size_t i = 0; i < table->count && same; i++) {
        same = cell_is(csv->fields[i].data, csv->fields[i].len, table->names[i]);
    }
    return same;
}

/* Returns a message for a record with the wrong number of fields. `mark` is the prefix that makes
 * the record look like a comment, or NULL. */
static const char *table_misfit(struct table *table, const char *mark)
{
    const struct import *import = table->import;
    const bool few = table->csv.fields_count < table->count && !table->short_rows;
    char remedy[160] = "";
    if (mark != NULL) {
        (void)snprintf(remedy, sizeof remedy, "; if it is a comment, add --comment '%s'", mark);
    } else if (import->rows + import->rows_pending < TABLE_FIRST_ROWS) {
        (void)snprintf(remedy, sizeof remedy,
                       "; if line %" PRIu64 " is not the header, use --skip-lines N or --comment "
                       "TEXT; if the separator is wrong, --separator C",
                       table->header_line);
    }
    (void)snprintf(
        table->message, sizeof table->message, "the record has %zu fields, the header %zu%s%s%s",
        table->csv.fields_count, table->count,
        few ? "; if rows may omit their last fields, add --short-rows" : "",
        table->csv.multiline ? "; if quotes are ordinary text, add --quote none" : "", remedy);
    return table->message;
}

static int table_record(struct table *table)
{
    struct import *import = table->import;
    struct csv_reader *csv = &table->csv;
    const bool few = csv->fields_count < table->count;
    const char *mark = csv_comment_mark(csv->fields[0].data, csv->fields[0].len);
    import->line = csv->line;
    if (csv_blank(csv, 0)) {
        return CLI_EXIT_DONE; /* Skip an empty row, which spreadsheets write as a line of
                                 separators. */
    }
    if (table_repeats(table)) {
        import->titles++;
        return CLI_EXIT_DONE;
    }
    if ((few && !table->short_rows) || csv->fields_count <= (size_t)table->key ||
        !csv_blank(csv, table->count)) {
        return import_fail(import, MESHSYNC_E_INVALID, table_misfit(table, mark));
    }
    const char *problem = table_check_quotes(table);
    if (problem != NULL || !csv_pad(csv, table->count)) {
        return import_fail(import, MESHSYNC_E_INVALID, problem != NULL ? problem : BUDGET_MESSAGE);
    }
    import->commented_rows += (table->commented || few) && mark != NULL ? 1 : 0;
    json_t *row = json_object();
    (void)snprintf(table->message, sizeof table->message,
                   "a field is not a valid base64url string or dotted path");
    bool good = row != NULL &&
                (import->key == NULL ? table_exported(table, row) : table_object(table, row));
    int code = good ? import_row(import, row, csv->line, csv->in->bytes)
                    : import_fail(import, MESHSYNC_E_INVALID, table->message);
    json_decref(row);
    const struct text *key = &csv->fields[table->key];
    import->sums = key->len > 0 && cell_is_sum(key->data, key->len);
    return code;
}

static int table_records(struct table *table)
{
    bool sheet = cli_given(&table->import->ctx->args, CLI_OPT_SPREADSHEET);
    const char *problem = NULL;
    int code = CLI_EXIT_DONE;
    int got = 0;
    while (code == CLI_EXIT_DONE && (got = csv_reader_next(&table->csv, &problem)) > 0) {
        for (size_t i = 0; sheet && i < table->csv.fields_count; i++) {
            sheet_read_field(&table->csv.fields[i]);
        }
        code = table_record(table);
    }
    if (code == CLI_EXIT_DONE && got < 0) {
        table->import->line = table->csv.line;
        code = import_fail(table->import, MESHSYNC_E_INVALID, problem);
    }
    return code;
}

/* Parses the CSV options. Returns an exit code. */
static int table_options(struct table *table)
{
    struct cli_context *ctx = table->import->ctx;
    const char *skip = cli_text(&ctx->args, CLI_OPT_SKIP_LINES);
    const char *quote = cli_text(&ctx->args, CLI_OPT_QUOTE);
    const char *comment = NULL;
    table->short_rows = cli_given(&ctx->args, CLI_OPT_SHORT_ROWS);
    table->quote_given = quote != NULL;
    table->literal = quote != NULL && strcmp(quote, "none") == 0;
    if (quote != NULL && !table->literal && strcmp(quote, "double") != 0) {
        return cli_usage(ctx, "--quote takes double or none, not '%s'", quote);
    }
    if (skip != NULL && !parse_u64(skip, INT64_MAX, &table->skip_lines)) {
        return cli_usage(ctx, "--skip-lines takes a number of lines, not '%s'", skip);
    }
    for (int i = 0; (comment = cli_text_at(&ctx->args, CLI_OPT_COMMENT, i)) != NULL; i++) {
        if (comment[0] == '\0' || strlen(comment) > TABLE_COMMENT_BYTES_MAX ||
            strpbrk(comment, "\r\n") != NULL) {
            return cli_usage(ctx,
                             "--comment takes the start of a line, such as '#', of 1 to %d bytes",
                             TABLE_COMMENT_BYTES_MAX);
        }
        table->comments[i] = comment;
    }
    return csv_style_read(ctx, &table->style);
}

int import_csv(struct import *import)
{
    struct byte_reader bytes;
    struct table table = {.import = import};
    int code = table_options(&table);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!byte_reader_init(&bytes, io_input(&import->ctx->io), import->encoding)) {
        return no_memory(import->ctx);
    }
    const char *problem = table_begin(&table, &bytes);
    code =
        problem == NULL ? table_records(&table) : import_fail(import, MESHSYNC_E_INVALID, problem);
    import->key = NULL; /* import->key may point into the table, which is freed below. */
    import->marked = bytes.source.marked;
    table_fini(&table);
    byte_reader_fini(&bytes);
    return code;
}
