/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a CSV file as a table: finds the header, and checks each record against it. */
#include "reader/csv_table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/column.h"
#include "reader/input_budget.h"

#define SKIP_LINES OPTION("skip-lines %" PRIu64)

/* A malformed record within this many rows of the header suggests that the header is wrong. */
enum { TABLE_FIRST_ROWS = 100 };

void csv_table_fini(struct csv_table *table)
{
    for (size_t i = 0; i < table->count; i++) {
        free(table->names[i]);
    }
    free(table->names);
    csv_reader_fini(&table->csv);
}

/* Appends a column name. `seen` holds the earlier names. Returns an error message, or NULL on
 * success. */
static const char *table_name(struct csv_table *table, const struct text *field, json_t *seen)
{
    const char *text = field->data != NULL ? field->data : "";
    const size_t len = cell_trim(&text, field->len);
    char *name = strndup(text, len);
    if (name == NULL) {
        return "out of memory";
    }
    table->names[table->count++] = name;
    table->has_bare_name |= !field->quoted && name_shows_contrast(name);
    if (len > 0 && json_object_get(seen, name) != NULL) {
        (void)snprintf(table->message, sizeof table->message,
                       "the header names a column twice: '%.64s'", name);
        return table->message;
    }
    return json_object_set_new(seen, name, json_null()) == 0 ? NULL : "out of memory";
}

/* Takes the column names from the current record. Returns an error message, or NULL on success. */
static const char *table_names(struct csv_table *table)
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

/* Returns true if a line within a field could be a row like the record, whose first field may be a
 * number. */
static bool table_starts_alike(const struct csv_reader *csv, const char *line)
{
    const struct text *first = &csv->fields[0];
    return first->len == 0 || strspn(first->data, "0123456789") != first->len ||
           (line[0] >= '0' && line[0] <= '9');
}

/*
 * Detects a stray opening quote, which merges all rows up to the next quote into one field.
 * Tab-separated files often do not use quoting, so there two full lines suffice, unless 'export'
 * wrote the file. With other separators, it must be the file's first quoted field, and every line
 * must look like a row rather than prose, which has a space after a comma. Returns an error
 * message, or NULL if the record is accepted.
 */
static const char *table_check_quotes(struct csv_table *table)
{
    const struct csv_reader *csv = &table->csv;
    size_t fields = 0; /* Number of fields that the current line would have if quotes were ordinary
                          characters. */
    size_t lines = 0;
    size_t full = 0;
    size_t exact = 0;
    bool prose = false;
    for (size_t i = 0; table->quoted_fields < 2 && i < csv->fields_count; i++) {
        table->quoted_fields += csv->fields[i].quoted ? 1 : 0;
    }
    if (table->options->quote_given || !csv->multiline) {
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
            const char *next = k + 1 < field->len ? &field->data[k + 1] : "";
            if (byte == '\n' && next[0] > ' ' && !table_starts_alike(csv, next)) {
                prose = true;
            }
            if (byte == csv->separator) {
                fields++;
                prose = prose || (next[0] == ' ' && !csv->spaced);
            } else if ((byte == '\n' || byte == '\r') && !empty) {
                lines++;
                full += fields >= table->count || table->options->short_rows ? 1 : 0;
                exact += fields == table->count ? 1 : 0;
                fields = 1;
            }
        }
    }
    const bool rows = exact == lines && !prose && table->count > 1 && table->quoted_fields < 2;
    if (!table->exported && (rows || (csv->separator == '\t' && full > 1))) {
        return "a field starts with a quote that closes on a later line, and those lines look like "
               "rows: add " OPTION("quote none") " if they are rows, or " OPTION(
                   "quote double") " if they are one field";
    }
    return NULL;
}

/* Finds the key column in the current record. Returns false if a required column is missing. */
static bool table_find(struct csv_table *table, const struct csv_wanted *wanted)
{
    const struct csv_reader *csv = &table->csv;
    if (table->options->keyless) {
        return true;
    }
    table->key = csv_column(csv->fields, csv->fields_count, wanted->names[0]);
    table->exported =
        table->options->key == NULL && csv_column(csv->fields, csv->fields_count, "type") >= 0;
    return table->key >= 0 && (wanted->names[1] == NULL ||
                               csv_column(csv->fields, csv->fields_count, wanted->names[1]) >= 0);
}

/* Returns a message that explains why no header was chosen. */
static const char *table_no_header(struct csv_table *table, const struct csv_layout *layout)
{
    const char *key = table->options->key;
    table->line = layout->line;
    if (layout->header == CSV_HEADER_AMBIGUOUS) {
        (void)snprintf(
            table->message, sizeof table->message,
            "this line may be the header, or a row of a table whose columns are %s "
            "(line %" PRIu64 "): if it is the header, add " SKIP_LINES " (or " OPTION(
                "comment TEXT") "); otherwise name one of those columns with " OPTION("key NAME"),
            layout->columns, layout->other_line, layout->line - 1);
    } else if (layout->header == CSV_HEADER_CONTESTED) {
        (void)snprintf(
            table->message, sizeof table->message,
            "this line may be the header, or a title above the columns %s in line %" PRIu64
            ": add " SKIP_LINES " if that is the header, or " SKIP_LINES " if this is",
            layout->columns, layout->other_line, layout->other_line - 1, layout->line - 1);
    } else if (layout->header == CSV_HEADER_TOO_WIDE) {
        return csv_too_wide;
    } else if (layout->header == CSV_HEADER_TOO_FAR) {
        (void)snprintf(
            table->message, sizeof table->message,
            "no header with the column '%.64s' ends within %d MiB, which is the limit "
            "of the search: "
            "check the key, or skip the lines above the header with " OPTION("skip-lines N"),
            key != NULL ? key : "key", CSV_TITLES_BYTES_MAX >> 20);
    } else if (layout->header == CSV_HEADER_COMMENTED) {
        (void)snprintf(table->message, sizeof table->message,
                       "this line looks like the header, but " OPTION(
                           "comment TEXT") " skips it: if it is, add " SKIP_LINES,
                       layout->line - 1);
    } else {
        (void)snprintf(table->message, sizeof table->message,
                       "%s%.64s%s; the columns are %s; if the header is another line, skip the "
                       "lines above it with " OPTION("skip-lines N") " or " OPTION("comment TEXT"),
                       key != NULL ? "no column is named '" : "no columns are named 'key' and ",
                       key != NULL ? key
                                   : "'value': choose the key column with " OPTION("key NAME"),
                       key != NULL ? "'" : "", layout->columns);
    }
    return table->message;
}

/* Reads the header into table->csv. Returns an error message, or NULL on success. */
static const char *table_header(struct csv_table *table, struct byte_reader *bytes,
                                struct csv_layout *layout)
{
    const struct csv_options *options = table->options;
    struct csv_wanted wanted = {.names = {options->key != NULL ? options->key : "key",
                                          options->key != NULL ? NULL : "value"},
                                .comments = options->comments,
                                .tabs = options->tabs,
                                .literal = options->literal,
                                .pinned = options->pinned,
                                .separator = options->separator};
    const char *problem = NULL;
    while (bytes->line <= table->options->skip_lines && byte_peek(bytes) != BYTES_END) {
        byte_skip_line(bytes);
    }
    *layout = csv_layout_find(bytes, &wanted);
    if (layout->header == CSV_HEADER_COMMENTED && wanted.pinned && layout->line == bytes->line) {
        wanted.comments = NULL; /* Stop skipping comments, because the chosen header itself starts
                                   with a --comment prefix. */
        *layout = csv_layout_find(bytes, &wanted);
    }
    table->line = bytes->line;
    if (layout->header == CSV_HEADER_NO_MEMORY) {
        return BUDGET_MESSAGE;
    }
    if (options->keyless) {
        *layout = (struct csv_layout){.separator = layout->separator, .line = bytes->line};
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
    table->csv.literal = table->options->literal;
    table->csv.comments = wanted.comments;
    const int got = csv_reader_next(&table->csv, &problem);
    table->csv.comments = table->options->comments;
    table->line = table->csv.line;
    if (got < 0 || (got > 0 && table_find(table, &wanted))) {
        return problem;
    }
    if (layout->header == CSV_HEADER_TOO_FAR) {
        layout->line = table->line;
        return table_no_header(table, layout);
    }
    return table->options->skip_lines > 0 || table->options->comments[0] != NULL
               ? "a line that names the columns is missing: check " OPTION(
                     "skip-lines N") " and " OPTION("comment TEXT")
               : "a line that names the columns is missing";
}

/* Returns true if the record repeats the header, as in concatenated files. */
static bool table_repeats(const struct csv_table *table)
{
    const struct csv_reader *csv = &table->csv;
    bool same = csv->fields_count >= table->count;
    for (size_t i = 0; i < table->count && same; i++) {
        same = cell_is(csv->fields[i].data, csv->fields[i].len, table->names[i]);
    }
    return same && csv_blank(csv, table->count);
}

/* Spreadsheets write an empty row as a line of separators. Blanks in quotes are values, unless the
 * file has all its text in quotes. */
static bool table_is_empty(const struct csv_table *table)
{
    const struct csv_reader *csv = &table->csv;
    const bool shows_quotes = table->has_bare_name || table->count == 1;
    bool empty = csv_blank(csv, 0);
    for (size_t i = 0; empty && shows_quotes && i < csv->fields_count; i++) {
        empty = !csv->fields[i].quoted;
    }
    return empty;
}

/* Returns a message for a record with the wrong number of fields. `mark` is the prefix that makes
 * the record look like a comment, or NULL. */
static const char *table_misfit(struct csv_table *table, const char *mark)
{
    const bool few = table->csv.fields_count < table->count && !table->options->short_rows;
    char remedy[160] = "";
    if (mark != NULL) {
        (void)snprintf(remedy, sizeof remedy, "; if it is a comment, add " OPTION("comment '%s'"),
                       mark);
    } else if (table->rows < TABLE_FIRST_ROWS) {
        (void)snprintf(remedy, sizeof remedy,
                       "; if line %" PRIu64
                       " is not the header, use " OPTION("skip-lines N") " or " OPTION(
                           "comment TEXT") "; if the separator is wrong, " OPTION("separator C"),
                       table->header_line);
    }
    (void)snprintf(
        table->message, sizeof table->message, "the record has %zu fields, the header %zu%s%s%s",
        table->csv.fields_count, table->count,
        few ? "; if rows may omit their last fields, add " OPTION("short-rows") : "",
        table->csv.multiline ? "; if quotes are ordinary text, add " OPTION("quote none") : "",
        remedy);
    return table->message;
}

const char *csv_table_begin(struct csv_table *table, struct byte_reader *bytes,
                            const struct csv_options *options)
{
    struct csv_layout layout;
    *table = (struct csv_table){.options = options};
    const char *problem = table_header(table, bytes, &layout);
    if (problem != NULL) {
        return problem;
    }
    table->header_line = layout.line;
    table->mark = layout.mark;
    table->titles = layout.above;
    table->csv.spaced = layout.spaced;
    problem = table_names(table);
    return problem != NULL ? problem : table_check_quotes(table);
}

/* Values may start with a comment's mark too, so that needs a second sign: the file has such
 * comments, or the record is unlike the rows before it. */
static bool table_may_be_comment(const struct csv_table *table, const char *mark)
{
    const struct csv_reader *csv = &table->csv;
    const struct text *first = &csv->fields[0];
    const bool spaced = strstr(first->data, mark)[strlen(mark)] == ' ';
    return (csv->fields_count < table->count && (spaced || csv_blank(csv, 1))) ||
           (!first->quoted &&
            (mark == table->mark || (spaced && table->rows > 0 && !table->has_words)));
}

/* Checks a record that holds a row. Returns an error message, or NULL on success. */
static const char *table_row(struct csv_table *table)
{
    struct csv_reader *csv = &table->csv;
    const bool few = csv->fields_count < table->count;
    const char *mark = csv_comment_mark(csv->fields[0].data, csv->fields[0].len);
    if ((few && !table->options->short_rows) || csv->fields_count <= (size_t)table->key ||
        !csv_blank(csv, table->count)) {
        return table_misfit(table, mark);
    }
    if (mark != NULL && !table->options->all_rows && table_may_be_comment(table, mark)) {
        (void)snprintf(
            table->message, sizeof table->message,
            "this line may be a comment or a row: add " OPTION(
                "comment '%s'") " to skip such lines, or " OPTION("all-rows") " to load them",
            mark);
        return table->message;
    }
    /* Programs write "" for any value that would leave a line empty. */
    if (table->count == 1 && csv->fields[0].len == 0 && !table->options->all_rows) {
        return "this line may be an empty row, a missing value or an empty string: remove it, or "
               "add " OPTION("all-rows") " to load it";
    }
    /* In a list of words, one may well be the name of the list. */
    if (table->count > 1 && !table->options->all_rows && table_repeats(table)) {
        return "this line may be a repeated header or a row: add " OPTION(
            "skip-headers") " to skip such lines, or " OPTION("all-rows") " to load them";
    }
    const char *problem = table_check_quotes(table);
    if (problem != NULL || !csv_pad(csv, table->count)) {
        return problem != NULL ? problem : BUDGET_MESSAGE;
    }
    const struct text *first = &csv->fields[0];
    table->has_words |= first->len == 0 || first->data[0] < '0' || first->data[0] > '9';
    table->rows++;
    return NULL;
}

int csv_table_next(struct csv_table *table, const char **problem)
{
    struct csv_reader *csv = &table->csv;
    for (;;) {
        const int got = csv_reader_next(csv, problem);
        table->line = csv->line;
        if (got <= 0) {
            return got;
        }
        for (size_t i = 0; table->options->spreadsheet && i < csv->fields_count; i++) {
            sheet_read_field(&csv->fields[i]);
        }
        if (table_is_empty(table)) {
            continue;
        }
        if (!table->options->skip_headers || !table_repeats(table)) {
            *problem = table_row(table);
            return *problem == NULL ? 1 : -1;
        }
        table->titles++;
    }
}
