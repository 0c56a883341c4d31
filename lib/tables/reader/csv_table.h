/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a CSV file as a table: finds the header, and checks each record against it. Messages need
 * spell_options(). */
#ifndef READER_CSV_TABLE_H
#define READER_CSV_TABLE_H

#include "reader/records.h"

enum {
    CSV_COMMENTS_MAX = 64,      /* Maximum number of comment prefixes. */
    CSV_COMMENT_BYTES_MAX = 255 /* A prefix must fit in the lookahead of byte_starts(). */
};

struct csv_options {
    const char *key; /* A column that the header has. If NULL, it has "key" and "value". */
    const char *comments[CSV_COMMENTS_MAX + 1]; /* Prefixes of comment lines, NULL-terminated. */
    uint64_t skip_lines;
    char separator;    /* 0 to detect it. */
    bool keyless;      /* True if no column is known, so that the first record is the header. */
    bool pinned;       /* True if the user gave skip_lines. */
    bool tabs;         /* True if the file name suggests tabs rather than commas. */
    bool short_rows;   /* True if rows may omit their last fields. */
    bool all_rows;     /* True if rows that resemble comments, headers or totals are data. */
    bool skip_headers; /* True to skip the lines that repeat the header. */
    bool quote_given;  /* True if the user chose the value of `literal`. */
    bool literal;      /* True if quotes are ordinary characters. */
    bool spreadsheet;  /* True to decode formulas with sheet_read_field(). */
};

struct csv_table {
    const struct csv_options *options;
    struct csv_reader csv; /* Holds the current record. */
    uint64_t titles;       /* Number of skipped titles and repeats of the header. */
    char **names;          /* Trimmed column names; the array and the strings are owned. */
    size_t count;
    int key;       /* Index of the key column. */
    uint64_t line; /* Line of the current record or error. */
    uint64_t header_line;
    uint64_t rows;
    unsigned quoted_fields; /* Counts up to 2. */
    const char *mark;       /* That of the comments above the header, or NULL. */
    bool has_words;         /* True if a row so far does not start with a digit. */
    bool has_bare_name;     /* True if the header shows that its writer does not quote all text. */
    bool exported;          /* True if the header has the columns key, value and type. */
    char message[2 * CELL_MESSAGE_BYTES + CSV_COLUMNS_BYTES];
};

/* Reads the header, which becomes the current record. Returns an error message, or NULL on success.
 * Call csv_table_fini() in either case. */
const char *csv_table_begin(struct csv_table *table, struct byte_reader *bytes,
                            const struct csv_options *options);
/* Returns 1 for a row of at least table->count fields, 0 at the end of the input, or -1 with a
 * message in *problem. */
int csv_table_next(struct csv_table *table, const char **problem);
void csv_table_fini(struct csv_table *table);

#endif
