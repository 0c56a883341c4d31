/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a file into an Arrow stream, and loads it into a table. See file_load.h. */
#include "reader/file_load.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/batch.h"

/* Batches of this size are large enough to make their overhead negligible. */
enum { LOAD_BATCH_BYTES = 1 << 20 };
/* A key column that the table also stores is read twice, and the last column is the line. */
enum { LOAD_COLUMNS_MAX = FILE_COLUMNS_MAX + MESHSYNC_KEY_COLUMNS_MAX + 1 };

static const char load_no_memory[] = "out of memory";
static const char load_plain_values[] = "the file holds keys and values, not rows";
static const char load_line_name[] = "meshsync.line";

struct load {
    struct file_load *file;
    struct file_rows rows;
    meshsync_load_options options;
    json_t *declared;                          /* The index of each column of the table, by name. */
    json_t *folded;                            /* The same names, by their lower-case form. */
    const char *key[MESHSYNC_KEY_COLUMNS_MAX]; /* The names of the stream's key columns. */
    char key_names[MESHSYNC_KEY_COLUMNS_MAX][CELL_SHOWN_BYTES + 16];
    struct column columns[LOAD_COLUMNS_MAX];
    size_t sources[LOAD_COLUMNS_MAX]; /* The field from which each column is read. */
    struct batch_field fields[LOAD_COLUMNS_MAX];
    meshsync_cell cells[LOAD_COLUMNS_MAX];
    size_t count;        /* Number of columns that are read from the file. */
    size_t fields_count; /* Number of columns of the stream. */
    size_t known;        /* Number of the file's columns that have been seen. */
    uint64_t rows_count; /* Number of rows in the first pass. */
    size_t computed;     /* Number of cells that the key function returns. */
    bool cancelled, failed;
};

/* Stores a message about a line, and about a column unless it is NULL. Returns false. */
static bool load_fail(struct load *load, uint64_t line, const char *column, const char *problem)
{
    char message[FILE_MESSAGE_BYTES];
    char shown[CELL_SHOWN_BYTES] = "";
    if (column != NULL) {
        (void)cell_show(column, strlen(column), shown);
    }
    (void)snprintf(message, sizeof message, "%s %" PRIu64 "%s%s%s: %s",
                   load->file->input.sheet ? "row" : "line", line,
                   column != NULL ? ", column '" : "", shown, column != NULL ? "'" : "", problem);
    (void)spell_options(message, load->file->input.spelling, load->file->message,
                        FILE_MESSAGE_BYTES);
    load->file->plain_values = problem == load_plain_values;
    load->failed = true;
    return false;
}

/* ---- Columns ---- */

static const char *load_fold(const char *name, char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1])
{
    size_t len = cell_trim(&name, strlen(name));
    len = len < MESHSYNC_COLUMN_NAME_BYTES_MAX ? len : MESHSYNC_COLUMN_NAME_BYTES_MAX;
    for (size_t i = 0; i < len; i++) {
        folded[i] = (uint8_t)name[i] < 0x80 ? (char)tolower(name[i]) : name[i];
    }
    folded[len] = '\0';
    return folded;
}

static bool load_index(struct load *load)
{
    const meshsync_table_info *table = &load->file->table;
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    load->declared = json_object();
    load->folded = json_object();
    bool good = load->declared != NULL && load->folded != NULL;
    for (size_t i = table->columns_count; good && i-- > 0;) {
        const char *name = table->columns[i].name;
        const json_t *other = json_object_get(load->folded, load_fold(name, folded));
        const bool unique = other == NULL || json_object_get(load->declared, name) != NULL;
        good = json_object_set_new(load->declared, name, json_integer((json_int_t)i)) == 0 &&
               json_object_set_new_nocheck(load->folded, folded,
                                           unique ? json_string(name) : json_null()) == 0;
    }
    return good;
}

/* Returns the table's type for a column, or NULL. As for the key, a CSV header may differ in case;
 * *name then becomes the table's spelling. */
static const meshsync_type *load_declared(const struct load *load, const char **name)
{
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    const json_t *index = json_object_get(load->declared, *name);
    if (index == NULL && load->file->input.format == FILE_CSV) {
        const char *spelled =
            json_string_value(json_object_get(load->folded, load_fold(*name, folded)));
        index = spelled != NULL ? json_object_get(load->declared, spelled) : NULL;
        *name = spelled != NULL ? spelled : *name;
    }
    const meshsync_table_info *table = &load->file->table;
    for (size_t i = 0; i < load->file->chosen_count; i++) {
        if (strcmp(load->file->chosen[i].name, *name) == 0) {
            return &load->file->chosen[i].type;
        }
    }
    const size_t at = index != NULL ? (size_t)json_integer_value(index) : SIZE_MAX;
    return at < table->columns_count - table->untyped_count ? &table->columns[at].type : NULL;
}

static struct column *load_add(struct load *load, const char *name, const meshsync_type *type)
{
    load->sources[load->count] = load->known;
    column_init(&load->columns[load->count], name, type);
    return &load->columns[load->count++];
}

/* Returns the position of the file's next column in the key, or -1. */
static int load_key_part(const struct load *load)
{
    const struct file_rows *rows = &load->rows;
    const struct csv_reader *header = &rows->table.csv;
    for (size_t i = 0; i < load->options.key_count; i++) {
        if (load->file->input.format == FILE_CSV
                ? csv_column(header->fields, header->fields_count, load->key[i]) == (int)load->known
                : strcmp(rows->names[load->known], load->key[i]) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* Creates the columns that the file has shown since the last call. */
static void load_add_columns(struct load *load)
{
    static const meshsync_type text = {.kind = MESHSYNC_KIND_STR};
    static const meshsync_type bytes = {.kind = MESHSYNC_KIND_BYTES};
    const meshsync_table_info *table = &load->file->table;
    for (; load->known < load->rows.count; load->known++) {
        const int part = load_key_part(load);
        const char *name = part >= 0 ? load->key[part] : load->rows.names[load->known];
        const meshsync_type *type = load_declared(load, &name);
        if (load->file->stream_fn != NULL) {
            load_add(load, name, type)->key = part >= 0;
            continue;
        }
        if (part < 0 || type != NULL) {
            bool tentative = false;
            for (size_t i = 0; i < table->tentative_count; i++) {
                tentative = tentative || strcmp(table->tentative[i].name, name) == 0;
            }
            load_add(load, name, tentative ? NULL : type)->tentative = tentative ? type : NULL;
        }
        if (part >= 0 && type != NULL) {
            char shown[CELL_SHOWN_BYTES];
            (void)snprintf(load->key_names[part], sizeof load->key_names[part], "%s (key)",
                           cell_show(name, strlen(name), shown));
            load->key[part] = load->key_names[part];
        }
        if (part >= 0) {
            const bool escaped =
                table->key_count == 0 && load->options.key_count == 1 && strcmp(name, "key") == 0;
            const meshsync_type *untyped = escaped ? &bytes : &text;
            struct column *column =
                load_add(load, load->key[part],
                         (size_t)part < table->key_count ? &table->key[part].type : untyped);
            column->key = true;
            column->escaped = escaped;
        }
    }
}

/* Replaces a row of the form {"key":K,"value":{...}} by its value, with the key as members. */
static const char *load_unwrap(void *user, json_t **row)
{
    const struct load *load = user;
    const meshsync_table_info *table = &load->file->table;
    json_t *key = json_object_get(*row, "key");
    json_t *value = json_object_get(*row, "value");
    const bool column = json_object_get(load->declared, "value") != NULL;
    if (key == NULL || (value == NULL && column) ||
        (column && (!json_is_object(value) || json_object_size(*row) != 2))) {
        return NULL;
    }
    if (value == NULL) {
        return json_is_object(key) ? load_plain_values : NULL;
    }
    load->file->wrapped = load->file->wrapped || json_is_object(value);
    const json_t *inner = table->key_count == 0 ? json_object_get(value, "key") : NULL;
    if (!json_is_object(value) || json_object_size(*row) != 2 ||
        (inner != NULL && !json_equal(inner, key))) {
        return load_plain_values;
    }
    bool good = table->key_count > 0 || json_object_set(value, "key", key) == 0;
    for (size_t i = 0; good && i < table->key_count; i++) {
        json_t *part = json_is_array(key) ? json_array_get(key, i) : i == 0 ? key : NULL;
        good = part == NULL || json_object_set(value, table->key[i].name, part) == 0;
    }
    json_incref(value);
    json_decref(*row);
    *row = value;
    return good ? NULL : load_no_memory;
}

/* ---- The first pass ---- */

static bool load_start(struct load *load)
{
    const char *problem = file_rows_start(&load->rows, &load->file->input);
    const struct csv_reader *header = &load->rows.table.csv;
    if (problem == NULL && load->file->exported &&
        json_object_get(load->declared, "value") == NULL &&
        csv_column(header->fields, header->fields_count, "value") >= 0) {
        problem = load_plain_values;
    }
    return problem == NULL || load_fail(load, load->rows.line, NULL, problem);
}

/* pandas writes the id 1 as 1.0 if its column holds floats, and polars writes 1e-07 as 1e-7. */
static void load_note_float_key(struct load *load, const struct field *field)
{
    char *warning = load->file->warnings[FILE_WARNING_FLOAT_KEY];
    char shown[CELL_SHOWN_BYTES];
    char usual[CELL_NUMBER_BYTES_MAX];
    size_t len = sizeof usual;
    meshsync_cell number;
    /* Without a point or a signed exponent, text such as 12e3 is more likely a code. */
    if (field->form == FIELD_TEXT && field->len > 0 && load->file->table.key_count == 0 &&
        warning[0] == '\0' && strpbrk(field->text + 1, ".+-") != NULL &&
        strspn(field->text, "0123456789.eE+-") == field->len &&
        scalar_parse(field->text, MESHSYNC_KIND_F8, &number) &&
        meshsync_cell_text(&number, usual, &len, NULL) == MESHSYNC_OK &&
        (len != field->len || memcmp(usual, field->text, len) != 0)) {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "the key '%s' in line %" PRIu64 " is kept as written, but the same number "
                       "in a frame or in JSON is spelled '%.*s': if the keys are numbers, "
                       "give the table a typed key",
                       cell_show(field->text, field->len, shown), load->rows.line, (int)len, usual);
    }
}

/* Among other words, as in a vocabulary, "true" is no boolean. */
static void load_count_bool_key(const struct load *load, struct column *column,
                                const struct field *field)
{
    if (column->others > 0 || field->form != FIELD_TEXT || load->file->table.key_count > 0) {
        return;
    }
    if (!cell_is(field->text, field->len, "true") && !cell_is(field->text, field->len, "false")) {
        column->others++;
    } else if (column->word.line == 0 && strcmp(field->text, "True") != 0 &&
               strcmp(field->text, "False") != 0) {
        column->word.line = load->rows.line;
        (void)cell_show(field->text, field->len, column->word.text);
    }
}

/* pandas, polars and databases each spell a time in their own way. */
static void load_note_time_key(struct load *load, const struct field *field)
{
    char *warning = load->file->warnings[FILE_WARNING_TIME_KEY];
    char usual[DATE_TEXT_BYTES];
    size_t len = sizeof usual;
    struct date_text date;
    meshsync_cell time;
    if (load->file->table.key_count == 0 && warning[0] == '\0' &&
        memchr(field->text, ':', field->len) != NULL &&
        date_read(field->text, field->len, DATE_ORDER_UNKNOWN, &date) && !date.ordered &&
        scalar_parse(date.iso, MESHSYNC_KIND_TIME_NS, &time) &&
        meshsync_cell_text(&time, usual, &len, NULL) == MESHSYNC_OK &&
        (len != field->len || memcmp(usual, field->text, len) != 0)) {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "the key '%s' in line %" PRIu64
                       " is kept as written, but the same time in a frame gives the key '%.*s': if "
                       "the keys are times, give the table a typed key",
                       field->text, load->rows.line, (int)len, usual);
    }
}

/* numpy prints only the ends of a long array, and pandas writes that text to CSV files. */
static void load_note_shortened(struct load *load, const struct column *column,
                                const struct field *field)
{
    char *warning = load->file->warnings[FILE_WARNING_SHORTENED];
    char shown[CELL_SHOWN_BYTES];
    if (!column->declared && warning[0] == '\0' && field_is_shortened(field)) {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as text because of the array in line %" PRIu64
                       ": " FIELD_SHORTENED_ADVICE,
                       cell_show(column->name, strlen(column->name), shown), load->rows.line);
    }
}

/* DuckDB and PostgreSQL write bytes to CSV files with escapes such as \x89. */
static void load_note_escapes(struct load *load, const struct column *column,
                              const struct field *field)
{
    char *warning = load->file->warnings[FILE_WARNING_ESCAPES];
    char shown[CELL_SHOWN_BYTES];
    const char *escape = warning[0] == '\0' ? strstr(field->text, "\\x") : NULL;
    if (escape != NULL && isxdigit((uint8_t)escape[2]) && isxdigit((uint8_t)escape[3])) {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "column '%s' holds bytes, so the escape '%.4s' in line %" PRIu64
                       " was stored as its four characters: if a database wrote the file, undo the "
                       "load, and use Parquet or write b64: and base64url",
                       cell_show(column->name, strlen(column->name), shown), escape,
                       load->rows.line);
    }
}

/* An exact table stores items of the null type as text. */
static bool load_note_example(const struct load *load, struct column *column,
                              const struct field *field)
{
    const meshsync_type *type = &column->type;
    const bool exact = load->file->table.exact != 0 || load->file->stream_fn != NULL;
    const bool grows = msy_kind_has_members(type->kind)
                           ? exact || load->options.add_columns != 0
                           : exact && type->kind == MESHSYNC_KIND_STR && type->lists > 0;
    return !grows || !column->declared ||
           example_add(&column->example, type, field->text, field->len);
}

static bool load_observe(struct load *load)
{
    struct notation *notation = &load->file->notation;
    const char *problem = NULL;
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    notation->separator = load->rows.table.csv.separator;
    /* A writer that quotes everything cannot tell an empty string from a missing value. */
    notation->empty_strings = !load->rows.header_quoted;
    for (size_t i = 0; i < load->rows.count; i++) {
        if (json_object_get(load->declared, load->rows.names[i]) != NULL) {
            (void)json_object_del(load->folded, load_fold(load->rows.names[i], folded));
        }
    }
    load_add_columns(load);
    while (file_rows_next(&load->rows, &problem) > 0) {
        load_add_columns(load);
        for (size_t i = 0; i < load->count; i++) {
            const struct field *field = &load->rows.fields[load->sources[i]];
            notation->empty_strings = notation->empty_strings || (field->form == FIELD_ABSENT &&
                                                                  load->columns[i].name[0] != '\0');
            column_observe(&load->columns[i], notation, field, load->rows.line);
            if (!load_note_example(load, &load->columns[i], field)) {
                return load_fail(load, load->rows.line, NULL, load_no_memory);
            }
            if (load->columns[i].key && load->file->stream_fn == NULL) {
                load->columns[i].forms |= 1U << field->form;
                load_note_float_key(load, field);
                load_note_time_key(load, field);
                load_count_bool_key(load, &load->columns[i], field);
            } else if (load->columns[i].type.kind == MESHSYNC_KIND_BYTES &&
                       field->form == FIELD_TEXT) {
                load_note_escapes(load, &load->columns[i], field);
            } else if (field->text[0] == '[') {
                load_note_shortened(load, &load->columns[i], field);
            }
        }
        load->rows_count++;
    }
    load->file->notes = load->rows.table.notes;
    load->file->bytes = load->rows.cursor.offset;
    load->file->marked = load->rows.bytes.source.marked || load->rows.lines.lines.source.marked;
    return problem == NULL || load_fail(load, load->rows.line, NULL, problem);
}

/* Drops the unnamed columns that have no values, such as those after a trailing separator. */
static bool load_drop_unnamed(struct load *load)
{
    char message[96];
    size_t kept = 0;
    bool unnamed = false;
    for (size_t i = 0; i < load->count; i++) {
        const struct column *column = &load->columns[i];
        if (column->name[0] == '\0' && column->values > 0 && unnamed) {
            (void)snprintf(message, sizeof message,
                           "field %zu has values, but its column has no name",
                           load->sources[i] + 1);
            return load_fail(load, load->rows.table.header_line, NULL, message);
        }
        unnamed = unnamed || (column->name[0] == '\0' && column->values > 0);
    }
    for (size_t i = 0; i < load->count; i++) {
        struct column *column = &load->columns[i];
        if (column->name[0] == '\0' && column->values == 0 && !column->declared) {
            column_fini(column);
        } else {
            load->sources[kept] = load->sources[i];
            load->columns[kept++] = *column;
        }
    }
    load->count = kept;
    return true;
}

static void load_note_stray(struct load *load, const struct column *column)
{
    const struct column_sample *stray = column_stray(column);
    char shown[CELL_SHOWN_BYTES];
    if (stray != NULL && column_amount(column) == NULL &&
        load->file->warnings[FILE_WARNING_STRAY][0] == '\0') {
        (void)snprintf(
            load->file->warnings[FILE_WARNING_STRAY], FILE_MESSAGE_BYTES,
            "column '%s' has mostly numbers, but was loaded as text because of '%s' in %s %" PRIu64
            "; " OPTION("missing TEXT") " reads such a value as missing",
            cell_show(column->name, strlen(column->name), shown), stray->text,
            load->file->input.sheet ? "row" : "line", stray->line);
    }
}

static void load_note_notation(struct load *load, const struct column *column)
{
    const struct column_sample *amount = column_amount(column);
    char(*warnings)[FILE_MESSAGE_BYTES] = load->file->warnings;
    char shown[CELL_SHOWN_BYTES];
    (void)cell_show(column->name, strlen(column->name), shown);
    if (amount != NULL && warnings[FILE_WARNING_AMOUNT][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_AMOUNT], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as text because of '%s' in %s %" PRIu64
                       ": to get numbers, write them without quotes, units or currency signs, and "
                       "with a leading minus; to keep text, declare the column as str",
                       shown, amount->text, load->file->input.sheet ? "row" : "line", amount->line);
    }
    if (column_has_serials(column) && warnings[FILE_WARNING_SERIAL][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_SERIAL], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as numbers, but they may be a spreadsheet's serial "
                       "numbers of dates: format the column as dates and save the file again, or "
                       "declare it with a numeric type",
                       shown);
    }
}

/* Warns about columns that allow another reading than the one that they got. */
static void load_note_doubts(struct load *load, const struct column *column)
{
    const struct column_sample *version = column_version(column);
    const struct notation *notation = &load->file->notation;
    char(*warnings)[FILE_MESSAGE_BYTES] = load->file->warnings;
    char shown[CELL_SHOWN_BYTES];
    (void)cell_show(column->name, strlen(column->name), shown);
    if (column->key && column->declared && column->others == 0 && column->word.line != 0 &&
        warnings[FILE_WARNING_BOOL_KEY][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_BOOL_KEY], FILE_MESSAGE_BYTES,
                       "the key '%s' in line %" PRIu64
                       " is kept as written, but a boolean in a frame or in JSON gives 'True' or "
                       "'False': if the keys are booleans, give the table a typed key",
                       column->word.text, column->word.line);
    }
    if (version != NULL && warnings[FILE_WARNING_VERSION][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_VERSION], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as numbers, so '%s' in line %" PRIu64
                       " lost its trailing zero: if it is a version or a code, undo the load and "
                       "declare the column as str",
                       shown, version->text, version->line);
    }
    if (!column->declared && column->type.kind == MESHSYNC_KIND_F8 &&
        column->readings == READ_COMMA && notation->separator == ',' && notation->decimal == 0 &&
        warnings[FILE_WARNING_COMMA][0] == '\0') {
        (void)snprintf(
            warnings[FILE_WARNING_COMMA], FILE_MESSAGE_BYTES,
            "column '%s' was loaded as numbers with a decimal comma: confirm that with " OPTION(
                "decimal ,") ", or undo the load and declare the column as str",
            shown);
    }
    if (column_has_gaps(column) && warnings[FILE_WARNING_GAPS][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_GAPS], FILE_MESSAGE_BYTES,
                       "column '%s' became a list, because a vector cannot have missing items: "
                       "replace them with NaN, or declare the column as a list",
                       shown);
    }
}

/* SQL has no JSON type, so its results hold JSON in strings. An export is exact. */
static void load_note_json_text(struct load *load, const struct column *column)
{
    const struct column_sample *text = column_json_text(column);
    char *warning = load->file->warnings[FILE_WARNING_JSON_TEXT];
    char shown[CELL_SHOWN_BYTES];
    if (text != NULL && !load->file->wrapped && warning[0] == '\0') {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "column '%s' has the type json, but '%s' in line %" PRIu64
                       " is in quotes, so it was stored as a string: if the file is the result of "
                       "a query, write it as CSV and load that",
                       cell_show(column->name, strlen(column->name), shown), text->text,
                       text->line);
    }
}

static void load_note_empty(struct load *load, const struct column *column)
{
    char *warning = load->file->warnings[FILE_WARNING_EMPTY];
    char shown[CELL_SHOWN_BYTES];
    if (!column->declared && column->values == 0 && column->has_text && warning[0] == '\0') {
        (void)snprintf(
            warning, FILE_MESSAGE_BYTES,
            "column '%s' has only blanks or words such as NA, so its type is now str; " OPTION(
                "missing TEXT") " reads such a value as missing",
            cell_show(column->name, strlen(column->name), shown));
    }
}

static bool load_decide(struct load *load)
{
    struct notation *notation = &load->file->notation;
    char message[COLUMN_MESSAGE_BYTES];
    for (size_t i = 0; i < load->count; i++) {
        notation->shown |= column_shown(&load->columns[i]);
    }
    for (size_t i = 0; i < load->count; i++) {
        struct column *column = &load->columns[i];
        const uint64_t line = column_decide(column, notation, message);
        if (line != 0) {
            return load_fail(load, line, column->name, message);
        }
        load_note_stray(load, column);
        load_note_notation(load, column);
        load_note_empty(load, column);
        load_note_json_text(load, column);
        load_note_doubts(load, column);
        if (load->file->column_fn != NULL) {
            load->file->column_fn(load->file->row_user, column);
        }
        load->fields[i] = (struct batch_field){column->name, column->type, column_cell_kind(column),
                                               column->example.value};
    }
    load->fields_count = load->count;
    return true;
}

static void load_add_field(struct load *load, const char *name, meshsync_type type)
{
    load->fields[load->fields_count++] = (struct batch_field){name, type, type.kind, NULL};
}

/* ---- The stream ---- */

static bool load_row(struct load *load)
{
    struct file_load *file = load->file;
    char message[COLUMN_MESSAGE_BYTES];
    for (size_t i = 0; i < load->count; i++) {
        struct column *column = &load->columns[i];
        file->reason = column_convert(column, &file->notation, &load->rows.fields[load->sources[i]],
                                      &load->cells[i], message);
        if (file->reason != MESHSYNC_REASON_NONE) {
            return load_fail(load, load->rows.line, column->name, message);
        }
        load->cells[i].name = column->name;
    }
    if (file->row_fn != NULL &&
        !file->row_fn(file->row_user, load->columns, load->cells, load->count)) {
        return load_fail(load, load->rows.line, NULL, load_no_memory);
    }
    load->cells[load->fields_count - 1] = meshsync_cell_int(NULL, (int64_t)load->rows.line);
    if (load->computed > 0 &&
        !file->key_fn(file->input.user, load->cells, load->count, &load->cells[load->count])) {
        load->cancelled = true;
        return load_fail(load, load->rows.line, NULL, "the key function failed");
    }
    return true;
}

static int load_get_next(struct ArrowArrayStream *stream, struct ArrowArray *batch)
{
    struct load *load = stream->private_data;
    size_t bytes = 0;
    const char *problem = batch_init(batch, load->fields_count) ? NULL : load_no_memory;
    while (problem == NULL && bytes < LOAD_BATCH_BYTES &&
           file_rows_next(&load->rows, &problem) > 0 && load_row(load)) {
        problem = batch_append(batch, load->fields, load->cells, &bytes) ? NULL : load_no_memory;
    }
    if (problem != NULL) {
        (void)load_fail(load, load->rows.line, NULL, problem);
    }
    if (load->failed || batch->length == 0) {
        batch->release(batch);
    }
    return load->failed ? EINVAL : 0;
}

static int load_get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *schema)
{
    const struct load *load = stream->private_data;
    if (batch_schema(load->fields, load->fields_count, schema)) {
        return 0;
    }
    schema->release(schema);
    return ENOMEM;
}

static const char *load_get_last_error(struct ArrowArrayStream *stream)
{
    const struct load *load = stream->private_data;
    return load->failed ? load->file->message : load_no_memory;
}

static void load_release(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
}

static meshsync_status load_pass(struct load *load, meshsync_table *table,
                                 meshsync_load_report *report)
{
    struct ArrowArrayStream stream = {load_get_schema, load_get_next, load_get_last_error,
                                      load_release, load};
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!load_start(load)) {
        return MESHSYNC_E_INVALID;
    }
    if (load->file->stream_fn != NULL) {
        return load->file->stream_fn(load->file->row_user, &stream) ? MESHSYNC_OK
                                                                    : MESHSYNC_E_INVALID;
    }
    const meshsync_status status =
        meshsync_table_load(table, &stream, &load->options, report, &error);
    if (status != MESHSYNC_OK && (!load->failed || report->rows > 0)) {
        load->failed = false;
        load->file->reason = meshsync_error_reason(&error);
        (void)snprintf(load->file->message, FILE_MESSAGE_BYTES, "%s",
                       error.message[0] != '\0' ? error.message : meshsync_strerror(status));
    }
    return status;
}

/* Converts every field without calling the key function, which may have side effects. */
static bool load_check_fields(struct load *load)
{
    const char *problem = NULL;
    bool good = load_start(load);
    while (good && file_rows_next(&load->rows, &problem) > 0) {
        good = load_row(load);
    }
    return good && (problem == NULL || load_fail(load, load->rows.line, NULL, problem));
}

/* ---- The load ---- */

static bool load_choose_key(struct load *load, const meshsync_load_options *options)
{
    struct file_load *file = load->file;
    const meshsync_table_info *table = &file->table;
    const size_t usual = table->key_count > 0 ? table->key_count : 1;
    const size_t count = file->key_fn != NULL || options->generate_keys != 0 ? 0
                         : options->key_count > 0                            ? options->key_count
                                                                             : usual;
    if (count > MESHSYNC_KEY_COLUMNS_MAX) {
        (void)snprintf(file->message, FILE_MESSAGE_BYTES,
                       "the key of a file has at most %d columns", MESHSYNC_KEY_COLUMNS_MAX);
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        load->key[i] = options->key_count > 0 ? options->key[i]
                       : table->key_count > 0 ? table->key[i].name
                                              : "key";
    }
    load->options = *options;
    load->options.superseded = NULL;
    load->options.key = load->key;
    load->options.key_count = count;
    load->options.line_column = load_line_name;
    load->options.lines_are_rows = load->file->input.sheet;
    file->input.csv.key = load->key[0];
    file->input.csv.keyless = count == 0;
    load->rows.prepare = file->exported ? load_unwrap : NULL;
    load->rows.user = load;
    return true;
}

static meshsync_status load_run(struct load *load, meshsync_table *table,
                                meshsync_load_report *report)
{
    const meshsync_table_info *info = &load->file->table;
    const bool computed = load->file->key_fn != NULL;
    const size_t parts = !computed ? 0 : info->key_count > 0 ? info->key_count : 1;
    if (!load_start(load) || !load_observe(load) || !load_drop_unnamed(load) ||
        !load_decide(load)) {
        return MESHSYNC_E_INVALID;
    }
    if (load->file->stream_fn != NULL) {
        load_add_field(load, load_line_name, (meshsync_type){.kind = MESHSYNC_KIND_I8});
        return load_pass(load, table, report);
    }
    if (load->rows_count == 0) {
        return MESHSYNC_OK;
    }
    bool only_key = !computed;
    for (size_t i = 0; i < load->count; i++) {
        only_key = only_key && load->columns[i].key;
    }
    if (only_key && info->columns_count + info->key_count == 0) {
        (void)load_fail(load, 1, NULL, "the file needs at least one column besides the key");
        return MESHSYNC_E_INVALID;
    }
    for (size_t i = 0; i < parts; i++) {
        (void)snprintf(load->key_names[i], sizeof load->key_names[i], "key (part %zu)", i + 1);
        load->key[load->options.key_count++] = load->key_names[i];
        load_add_field(load, load->key_names[i],
                       info->key_count > 0 ? info->key[i].type
                                           : (meshsync_type){.kind = MESHSYNC_KIND_BYTES});
    }
    load_add_field(load, load_line_name, (meshsync_type){.kind = MESHSYNC_KIND_I8});
    if (load->options.duplicates == MESHSYNC_DUPLICATES_LAST) {
        load->options.superseded_len = load->rows_count / 8 + 1;
        if ((load->options.superseded = calloc(load->options.superseded_len, 1)) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    load->options.check_only = 1;
    const meshsync_status status = !computed                 ? load_pass(load, table, report)
                                   : load_check_fields(load) ? MESHSYNC_OK
                                                             : MESHSYNC_E_INVALID;
    *report = (meshsync_load_report){.size = sizeof *report};
    load->options.check_only = 0;
    load->computed = parts;
    return status == MESHSYNC_OK && !load->file->check_only ? load_pass(load, table, report)
                                                            : status;
}

meshsync_status file_load(struct file_load *file, meshsync_table *table,
                          const meshsync_load_options *options, meshsync_load_report *report)
{
    struct load *load = calloc(1, sizeof *load);
    *report = (meshsync_load_report){.size = sizeof *report};
    file->reason = MESHSYNC_REASON_NONE;
    (void)snprintf(file->message, FILE_MESSAGE_BYTES, "%s", load_no_memory);
    if (load == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    load->file = file;
    meshsync_status status = !load_index(load)                 ? MESHSYNC_E_NO_MEMORY
                             : !load_choose_key(load, options) ? MESHSYNC_E_INVALID
                                                               : load_run(load, table, report);
    if (load->failed) {
        const size_t len = strlen(file->message);
        (void)snprintf(file->message + len, FILE_MESSAGE_BYTES - len, "; nothing was written");
    }
    status = load->cancelled || load->rows.cursor.cancelled ? MESHSYNC_E_CANCELLED : status;
    for (size_t i = 0; i < load->count; i++) {
        column_fini(&load->columns[i]);
    }
    file_rows_fini(&load->rows);
    json_decref(load->declared);
    json_decref(load->folded);
    free(load->options.superseded);
    free(load);
    return status;
}

void load_report_warn(const meshsync_load_report *report,
                      void (*warn)(void *user, const char *message), void *user)
{
    if (report->ambiguous_keys != 0) {
        warn(user,
             "a key column contains '/', which also joins the key's parts, so the parts 'x/y', '1' "
             "and 'x', 'y/1' would overwrite each other: give the table a typed key");
    }
    if (report->replaced_values != 0) {
        warn(user, "some keys held plain values, which the loaded rows replaced: undo the load to "
                   "restore them");
    }
}
