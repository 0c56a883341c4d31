/* SPDX-License-Identifier: Apache-2.0 */
/* State of an import in progress, shared by import.c, which commits the rows, and import_csv.c,
 * which builds rows from CSV records. */
#ifndef MESHNODE_TRANSFER_IMPORT_H
#define MESHNODE_TRANSFER_IMPORT_H

#include "commit.h"
#include "reader/records.h"
#include "transfer/rows.h"
#include "values/values.h"

struct import {
    struct cli_context *ctx;
    const char *key;      /* --key, or NULL. */
    const char *encoding; /* --encoding, or NULL. */
    meshsync_space *space;
    struct row_target target;
    struct duplicates seen;
    struct write_ack ack;
    meshsync_token token;      /* Version of the last committed transaction. */
    uint64_t rows_pending;     /* Number of rows in the open transaction. */
    uint64_t bytes_pending_at; /* Input offset at which the open transaction began. */
    uint64_t line_committed;   /* Last line that has been committed. */
    uint64_t line;             /* Line of the current row. */
    uint64_t rows, txns, bytes;
    uint64_t replaced;              /* Number of rows that replaced earlier ones under --replace. */
    uint64_t titles;                /* Number of skipped lines that were titles above the header or
                                       repeats of the header. */
    uint64_t commented_rows;        /* Number of imported rows that look like comments. */
    uint64_t header_like_line;      /* Line of a row that resembles a header, or 0. */
    uint64_t merged_line;           /* Line number of the first multi-line quoted field that seems
                                       to contain whole rows, or 0. */
    bool list_unused;               /* True if --list had no effect, because the JSON input is a
                                       top-level array. */
    bool marked;                    /* True if the encoding was detected from the input. */
    bool untyped;                   /* True if the CSV file has no type column, so every field is
                                       text. */
    bool progress_open;             /* True if the terminal shows a progress line that still needs a
                                       newline. */
    bool sums;                      /* True if the last row looks like a spreadsheet's "Total"
                                       row. */
    char unread[CSV_COLUMNS_BYTES]; /* Names of the ignored columns, for a message. */
    uint64_t begin_ms, shown_ms;
};

/* Aborts the open transaction and reports an error. The message includes import->line and the
 * number of rows already committed. */
int import_fail(struct import *import, meshsync_status status, const char *message);
/* Writes one row, and commits if the batch is full. input_bytes is the amount of input read so
 * far. */
int import_row(struct import *import, json_t *row, uint64_t line, uint64_t input_bytes);

int import_csv(struct import *import);

#endif
