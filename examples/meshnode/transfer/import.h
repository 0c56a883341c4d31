/* SPDX-License-Identifier: Apache-2.0 */
/* An import under way: import.c commits rows, import_csv.c makes them of a table. */
#ifndef MESHNODE_TRANSFER_IMPORT_H
#define MESHNODE_TRANSFER_IMPORT_H

#include "commit.h"
#include "transfer/inputs.h"
#include "transfer/rows.h"
#include "values/values.h"

struct import {
    struct cli_context *ctx;
    const char *key;      /* --key, or NULL. */
    const char *encoding; /* --encoding, or NULL. */
    meshsync_space *space;
    struct row_target target;
    struct seen seen;
    struct write_ack ack;
    meshsync_token token;      /* Of the last transaction. */
    uint64_t rows_pending;     /* In the open transaction. */
    uint64_t bytes_pending_at; /* Input bytes when it was begun. */
    uint64_t line_committed;   /* Everything up to this line is committed. */
    uint64_t line;             /* Of the row at hand. */
    uint64_t rows, txns, bytes;
    uint64_t replaced;         /* Rows that took the place of others, with --replace. */
    uint64_t titles;           /* Records above the names of the columns, or with these again. */
    uint64_t commented_rows;   /* Rows that look like comments, below a header with comments. */
    uint64_t header_like_line; /* Of a row that resembles a header, or 0. */
    uint64_t merged_line;      /* Of the first quoted field whose lines look like rows, or 0. */
    bool list_unused;          /* The JSON is an array, so --list had nothing to choose. */
    bool marked;               /* The input shows its own encoding. */
    bool untyped;              /* A table without a type column: every field is text. */
    bool progress_open;        /* The terminal shows a progress line without its newline. */
    bool sums;                 /* The last row looks like sums of the others. */
    char unread[CSV_COLUMNS_BYTES]; /* Columns that have no place in the collection. */
    uint64_t begin_ms, shown_ms;
};

/* Reports an error at import->line, and how far the import came. */
int import_fail(struct import *import, meshsync_status status, const char *words);
/* Writes one row; input_bytes: how much of the input was read with it. */
int import_row(struct import *import, json_t *row, uint64_t line, uint64_t input_bytes);

int import_csv(struct import *import);

#endif
