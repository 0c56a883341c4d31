/* SPDX-License-Identifier: Apache-2.0 */
/* The state of 'export', and the CSV fields that collections and tables share. */
#ifndef MESHNODE_IMPORT_EXPORT_EXPORT_H
#define MESHNODE_IMPORT_EXPORT_EXPORT_H

#include "commands/read_snapshot.h"
#include "import_export/csv_write.h"

enum { EXPORT_DIGITS_MAX = 15 }; /* Spreadsheets round longer numbers. */

struct export_run {
    struct reading reading;
    const char *collection;
    int32_t type; /* enum meshsync_collection_type. */
    struct cell_style style;
    size_t fields; /* Number of fields written in the current row. */
    bool sheet;    /* True if --spreadsheet was given. */
    bool bare;     /* True for the copy of a shared file, which gets no marks of types. */
    struct sheet_row row;
    bool array; /* True for --format json, which prints the rows as one array. */
    uint64_t array_rows;
    uint64_t encoded; /* Number of text cells written as base64url, because they were too long for a
                         spreadsheet formula. */
    bool long_text;   /* True if a formula-like text cell was too long to be escaped for a
                         spreadsheet. */
    bool has_references; /* True once a reference to a content was exported. */
    uint64_t runs;       /* Number of text cells that a spreadsheet would evaluate as formulas. */
    uint64_t timed;      /* Number of exported values that have an expiry time, which CSV cannot
                         represent. */
};

/* Parses the options of CSV, or refuses them unless `csv` is true. Returns an exit code. */
int export_read_style(struct cli_context *ctx, bool csv, struct export_run *run);
/* Like json_set_value(), but writes a reference in the form that 'import' accepts. */
bool export_set_value(struct export_run *run, json_t *line, const meshsync_value *value);
/* Prints a row as JSON, and releases it. Returns false if out of memory. */
bool export_json_row(struct export_run *run, json_t *row);
void export_start_line(struct export_run *run);
/* Writes the separator, unless the next field is the first of its row. */
void export_separate(struct export_run *run);
void export_field(struct export_run *run, const char *text, size_t len);
/* The next four return false if memory runs out, or if the text is too long for a spreadsheet. */
bool export_text(struct export_run *run, const char *text, size_t len);
/* Writes a cell of text, in quotes if 'import' would otherwise take it for another type. */
bool export_string(struct export_run *run, const char *text, size_t len);
bool export_base64(struct export_run *run, meshsync_bytes bytes);
/* Writes one cell. Ordinary text is written unchanged. Binary data, or text that starts with
 * "b64:", is written as "b64:" followed by base64url. */
bool export_cell(struct export_run *run, meshsync_bytes bytes);

/* Returns true if a new column would not get its type back from a value that JSON has as this
 * string. `is_text` is true if that type is str. */
bool export_string_hides_type(const char *text, size_t len, bool is_text);

/* Exports a table with columns. Returns an exit code. */
int export_table(struct export_run *run, struct open_table *table, bool csv);

#endif
