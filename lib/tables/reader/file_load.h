/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a CSV, JSON or JSON lines file into a table, in bounded memory. The first pass over the
 * file infers the types of undeclared columns. The second pass checks every row, and the third
 * writes the rows. Both hand an Arrow stream to meshsync_table_load(). */
#ifndef READER_FILE_LOAD_H
#define READER_FILE_LOAD_H

#include <meshsync/arrow.h>

#include "reader/file_rows.h"

enum { FILE_MESSAGE_BYTES = 1024 };
/* A load reports the first case of each kind. */
enum {
    FILE_WARNING_STRAY,
    FILE_WARNING_EMPTY,
    FILE_WARNING_FLOAT_KEY,
    FILE_WARNING_TIME_KEY,
    FILE_WARNING_SHORTENED,
    FILE_WARNING_AMOUNT,
    FILE_WARNING_SERIAL,
    FILE_WARNING_BOOL_KEY,
    FILE_WARNING_VERSION,
    FILE_WARNING_COMMA,
    FILE_WARNING_GAPS,
    FILE_WARNING_JSON_TEXT,
    FILE_WARNING_ESCAPES,
    FILE_WARNINGS
};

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
    bool creates; /* True if the table has no recorded columns, no recorded key and no rows. */
    /* Replaces `input` by one of `files_count` files, or is NULL if `input` is the only file. Each
     * pass opens the files in order, and is done with one when it opens the next. The function
     * receives input.user, and returns false to cancel the load. */
    bool (*open_fn)(void *user, size_t index, struct file_input *input);
    size_t files_count;
    file_key_fn key_fn; /* Used instead of key columns, or NULL. It receives input.user. */
    bool exported;      /* True to recognize the rows of 'meshnode export'. */
    bool check_only;    /* True to omit the pass that writes. */
    /* Sees each converted row, or is NULL. It returns false if memory runs out. */
    bool (*row_fn)(void *user, const struct column *columns, const meshsync_cell *cells,
                   size_t count);
    /* Sees each column once its type is settled, or is NULL. */
    void (*column_fn)(void *user, const struct column *column);
    /* Reads the rows in the place of a table, or is NULL. The types of key columns are then
     * inferred too, and the last column is the line. It returns false after a failure. */
    bool (*stream_fn)(void *user, struct ArrowArrayStream *stream);
    void *row_user; /* Passed to these three functions. */

    /* Set by the load. */
    struct csv_notes notes;
    uint64_t bytes;
    bool marked;       /* True if the input has a byte order mark. */
    bool plain_values; /* True if `exported` is set and the file holds keys with values that are not
                          simply rows. The load then fails without writing. */
    bool wrapped;      /* True if `exported` is set and some row has an object as its value. */
    char warnings[FILE_WARNINGS][FILE_MESSAGE_BYTES]; /* For spell_options(), or "". */
    char message[FILE_MESSAGE_BYTES];                 /* The message of a failure. */
    int32_t reason;                                   /* Its enum meshsync_reason. */
};

/* `options` are those of meshsync_table_load(). Without key columns or a key function, the key is
 * the table's typed key, or the column "key". */
meshsync_status file_load(struct file_load *load, meshsync_table *table,
                          const meshsync_load_options *options, meshsync_load_report *report);
/* Gives each named key column the type i8, u8 or date if that keeps the spelling of all its values,
 * and otherwise str. The load reports any fault of the file. Returns false if out of memory. */
bool file_infer_key(const struct file_input *file, meshsync_column *key, size_t count);
/* Passes the warnings in the report of any load to `warn`. */
void load_report_warn(const meshsync_load_report *report,
                      void (*warn)(void *user, const char *message), void *user);

#endif
