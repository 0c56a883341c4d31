/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from its numbers whether the last row of a CSV file may be a row of totals. */
#ifndef READER_TOTALS_H
#define READER_TOTALS_H

#include "reader/column.h"
#include "reader/file_rows.h"

/* Start each file with all zeros. */
struct totals {
    uint64_t rows;
    uint64_t labels; /* Number of rows whose key is a word. */
    uint64_t line;   /* Of the last row. */
    bool has_label;  /* True if the last row is one of them. */
};

/* Adds a JSON number. `other` is its value under a decimal comma, or NULL if that is the same. */
void totals_add(struct column_tally *tally, const char *number, const char *other);
void totals_add_whole(struct column_tally *tally, int64_t number, size_t digits);
void totals_note_row(struct totals *totals, const struct file_rows *rows);
/* Returns true if the last row may be a total. Resets the tallies of the settled columns. */
bool totals_end_file(const struct totals *totals, struct column *columns, size_t count);

#endif
