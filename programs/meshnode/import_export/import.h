/* SPDX-License-Identifier: Apache-2.0 */
/* State of an import in progress, shared by import.c, which commits plain values, import_csv.c,
 * which builds them from CSV records, and import_table.c, which loads rows. */
#ifndef MESHNODE_IMPORT_EXPORT_IMPORT_H
#define MESHNODE_IMPORT_EXPORT_IMPORT_H

#include <meshsync/arrow.h>

#include "commit.h"
#include "import_export/rows.h"
#include "import_export/unpack.h"
#include "reader/file_rows.h"
#include "values/values.h"

struct import {
    struct cli_context *ctx;
    const char *key;       /* --key, or NULL. */
    const char *encoding;  /* --encoding, or NULL. */
    const char *format;    /* "jsonl", "json" or "csv". */
    struct unpack *unpack; /* Owned. */
    struct reader_input input;
    struct csv_options csv;
    uint64_t titles; /* As in struct csv_table. */
    char decimal;    /* --decimal, or 0. */
    meshsync_space *space;
    bool is_new;   /* True while the collection does not exist. */
    bool is_trial; /* True in the first pass over keys and values, which commits nothing. */
    struct row_target target;
    struct write_ack ack;
    meshsync_token token;      /* Version of the last committed transaction. */
    uint64_t rows_pending;     /* Number of rows in the open transaction. */
    uint64_t bytes_pending_at; /* Input offset at which the open transaction began. */
    uint64_t line_committed;   /* Last line that has been committed. */
    uint64_t line;             /* Line of the current row. */
    uint64_t rows, txns, bytes;
    uint64_t replaced;  /* Number of rows that replaced earlier ones under --replace. */
    bool list_unused;   /* True if --list had no effect, because the JSON input is a
                                       top-level array. */
    bool marked;        /* True if the input has a byte order mark. */
    bool untyped;       /* True if the CSV file has no type column, so every field is
                                       text. */
    bool progress_open; /* True if the terminal shows a progress line that still needs a
                                       newline. */
    char load[MESHSYNC_LOAD_ID_BYTES]; /* The id for 'undo --load', or "". */
    uint64_t skipped;                  /* Number of rows skipped for a missing or repeated key. */
    uint64_t unchanged;                /* Number of rows that needed no write. */
    uint64_t added, changed, removed;
    bool has_counts; /* True if these three are known, which needs a table. */
    uint64_t begin_ms, shown_ms;
};

/* Reads the options for a file with this name, which `source` provides. The caller has set `ctx`,
 * and ends with import_close(). Returns an exit code. */
int import_open(struct import *import, const char *file, struct reader_input source);
void import_close(struct import *import);
/* Ends the progress line, and prints the warnings and notes about the file. */
void import_conclude(struct import *import);
/* Returns "jsonl", "json" or "csv" according to --format or the file extension, or NULL if the
 * format is unknown. */
const char *import_format(const struct cli_context *ctx, const char *file);
/* Reports a file whose format is unknown, and returns the exit code. */
int import_refuse_format(struct cli_context *ctx, const char *file);
/* Returns the length of a name without a final ".gz". */
size_t import_stem_len(const char *file);

/* Aborts the open transaction and reports an error. The message includes import->line and the
 * number of rows already committed. */
int import_fail(struct import *import, meshsync_status status, int32_t reason, const char *message);
/* Writes one row, and commits if the batch is full. input_bytes is the amount of input read so
 * far. */
int import_row(struct import *import, json_t *row, uint64_t line, uint64_t input_bytes);

void import_progress(struct import *import, bool last);

/* Imports rows if the collection is a table with columns or if the options ask for it. Otherwise
 * calls import_values(). */
int import_table(struct import *import);
/* Imports the keys and values that 'export' writes, after a pass that checks them all. */
int import_values(struct import *import, const struct file_input *input);
int import_csv(struct import *import);

#endif
