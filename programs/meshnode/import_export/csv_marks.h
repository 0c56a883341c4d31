/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how a CSV file shows the types that a new table would not infer from its values. It uses
 * only quotes, blanks and exponents. reader/own_forms.c and reader/infer.c read these marks. */
#ifndef MESHNODE_IMPORT_EXPORT_CSV_MARKS_H
#define MESHNODE_IMPORT_EXPORT_CSV_MARKS_H

#include "import_export/export.h"

enum csv_form {
    CSV_TEXT,
    CSV_NUMBER,
    CSV_DECIMAL,
    CSV_BOOL,
    CSV_BYTES,
    CSV_TIME,
    CSV_CLOCK,
    CSV_DURATION,
    CSV_NESTED,
    CSV_JSON
};

struct csv_marks {
    const char *name;
    size_t name_len;
    unsigned forms;    /* Bit f is set if a value has the csv_form f. */
    bool text_shown;   /* True if some text keeps the whole column from getting another type. */
    bool text_hidden;  /* True if some text needs its quotes, and resembles another value. */
    bool text_marked;  /* True if some text ends as a value of a hidden type does. */
    bool digits_shown; /* True if some decimal keeps the whole column from becoming floats. */
    bool key;          /* True for a column of a table's key. The caller sets it. */
    bool quoted;       /* True if the name is written in quotes. */
    bool hinted;       /* True if it has quotes only to tell decimals in a key from ids. */
    bool has_floats;   /* True if some number is a float. The caller sets it. */
    bool marked;       /* True once a value has the mark that a column needs only once. */
};

/* Notes a value that is not missing, in a first pass. Only text and decimals need `text`. */
void csv_marks_note(struct csv_marks *column, const struct export_run *run, enum csv_form form,
                    const char *text, size_t len);
/* Chooses the names that get quotes. Returns NULL, or a column of text that the file cannot show as
 * such, for CSV_MARKS_REFUSAL. */
const struct csv_marks *csv_marks_choose(struct csv_marks *columns, size_t count,
                                         const struct export_run *run);
#define CSV_MARKS_REFUSAL                                                                          \
    "the column \"%.*s\" has text that CSV would not tell from numbers or lists; use --format "    \
    "jsonl, or --spreadsheet if the file is not to be imported"
/* Like export_text(), the next two return false if memory runs out or a text is too long. */
bool csv_marks_write_name(const struct csv_marks *column, struct export_run *run);
/* Writes a value other than text, unless the file is for a spreadsheet. `type` is that of a nested
 * value, and otherwise may be NULL. */
bool csv_marks_write(struct csv_marks *column, struct export_run *run, enum csv_form form,
                     const meshsync_type *type, meshsync_bytes value);
/* Returns true if a new column gets a nested value of this type back from its JSON alone. */
bool json_shows_nested(const meshsync_type *type, meshsync_bytes json);

#endif
