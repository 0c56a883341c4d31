/* SPDX-License-Identifier: Apache-2.0 */
/* Writes CSV fields, either plainly or protected for spreadsheets. */
#ifndef MESHNODE_IMPORT_EXPORT_CSV_WRITE_H
#define MESHNODE_IMPORT_EXPORT_CSV_WRITE_H

#include "cli.h"
#include "reader/cells.h"

/* Parses --separator and --decimal. Returns an exit code. */
int csv_style_read(struct cli_context *ctx, struct cell_style *style);
/* Writes one field in quotes. */
void csv_write_quoted(struct io *io, const char *data, size_t len);
bool csv_needs_quotes(const char *data, size_t len, char separator);
/* Writes one field, and quotes it if necessary. */
void csv_write_field(struct io *io, const char *data, size_t len, char separator);

/* ---- CSV for spreadsheets (spreadsheet.c) ---- */
/* Returns true if a spreadsheet would evaluate the text as a formula. */
bool sheet_runs(const char *text, size_t len);
/* State of the row being written. */
struct sheet_row {
    char separator;
    bool first;   /* True if the next field is the first of its line. */
    bool formula; /* True if the first field was written as a formula. */
};
/* Writes a UTF-8 field, escaped so that a spreadsheet displays exactly this text. No part of the
 * text is evaluated as a formula, even if the spreadsheet uses the wrong separator. Returns false,
 * without writing, if the text is too long to escape. */
bool sheet_write_field(struct io *io, struct sheet_row *row, const char *text, size_t len);

#endif
