/* SPDX-License-Identifier: Apache-2.0 */
/* Loads CSV, JSON or JSON lines files into a table, in bounded memory. The first pass infers the
 * types of undeclared columns, and of a new table's key. The second pass checks every row, and the
 * third writes the rows. Both hand an Arrow stream to meshsync_table_load(), and a small input
 * needs only one of them. */
#ifndef READER_FILE_LOAD_H
#define READER_FILE_LOAD_H

#include <meshsync/arrow.h>

#include "reader/file_rows.h"

enum { FILE_MESSAGE_BYTES = 1024 };

/* Computes a row's key: one "bytes" cell, or one cell of the exact type for each column of a typed
 * key. The cells must stay valid until the next call. Returns false to cancel the load. */
typedef bool (*file_key_fn)(void *user, const meshsync_cell *cells, size_t count,
                            meshsync_cell *key);

struct file_load {
    /* Set by the caller. */
    struct file_input input;       /* csv.key and csv.keyless are derived from the key. */
    struct notation notation;      /* Only the user's choices. */
    meshsync_table_info table;     /* The table's columns and key, which must outlive the load. */
    const meshsync_column *chosen; /* The handle's own columns, which decide in a clash. */
    size_t chosen_count;
    const meshsync_column *former; /* Dropped and renamed columns that the file may still have. */
    size_t former_count;
    bool creates; /* True if the table has no recorded columns, no recorded key and no rows. */
    /* Replaces `input` by one of `files_count` files, or is NULL if `input` is the only file. Each
     * pass opens the files in order, and is done with one when it opens the next. The function
     * receives input.user, and returns false to cancel the load. */
    bool (*open_fn)(void *user, size_t index, struct file_input *input);
    size_t files_count;
    file_key_fn key_fn; /* Used instead of key columns, or NULL. It receives input.user. */
    bool exported;      /* True to recognize the rows of 'meshnode export'. */
    bool check_only;    /* True to omit the pass that writes. */
    bool (*row_fn)(void *user, const struct column *columns, const meshsync_cell *cells,
                   size_t count);
    /* Sees each column once its type is settled, or is NULL. */
    void (*column_fn)(void *user, const struct column *column);
    void *row_user; /* Passed to that function. */

    /* Set by the load. */
    uint64_t titles; /* As in struct csv_table. */
    uint64_t bytes;
    uint64_t rows;
    bool marked;       /* True if the input has a byte order mark. */
    bool list_unused;  /* True if input.list is set, but the file is a single array. */
    bool plain_values; /* True if `exported` is set and the file holds keys with values that are not
                          simply rows. The load then fails without writing. */
    bool wrapped;      /* True if `exported` is set and some row has an object as its value. */
    char message[FILE_MESSAGE_BYTES]; /* The message of a failure. */
    int32_t reason;                   /* Its enum meshsync_reason. */
};

/* `options` are those of meshsync_table_load(). Without key columns or a key function, the key is
 * the table's typed key, or the column "key". */
meshsync_status file_load(struct file_load *load, meshsync_table *table,
                          const meshsync_load_options *options, meshsync_load_report *report);

#endif
