/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a CSV, JSON or JSON lines file as fields with column numbers.
 * Messages need spell_options(). */
#ifndef READER_FILE_ROWS_H
#define READER_FILE_ROWS_H

#include "reader/column.h"
#include "reader/csv_table.h"
#include "reader/lines.h"

enum file_format { FILE_CSV, FILE_JSON, FILE_JSONL };

/* A table's 4,096 columns, and those of its key. */
enum { FILE_COLUMNS_MAX = 4096 + 8 };
extern const char file_too_wide[];

/* A file that can be read from any offset, and its format. All pointers are borrowed. */
struct file_input {
    int fd;
    meshsync_bytes spool_key; /* Empty unless the file is a spool (meshsync/spool.h). */
    uint64_t spool_size;
    enum file_format format;
    enum spelling spelling;
    const char *encoding; /* See source_init(). */
    const char *list;     /* See item_reader_init(). */
    struct csv_options csv;
    const char *name;          /* Precedes messages about one of several files, or is NULL. */
    const char *partition;     /* A path whose folders, such as year=2024/, add columns, or NULL. */
    bool sheet;                /* True for a worksheet that was written as CSV, with only its text
                                  cells in quotes. Messages then count rows, not lines. */
    bool (*alive)(void *user); /* Called now and then. It returns false to cancel. May be NULL. */
    /* Replaces pread() on `fd`, unless it is NULL. */
    ssize_t (*read_at)(void *user, void *data, size_t len, uint64_t offset);
    void *user;
};

/* Reads a file_input from its start. */
struct file_cursor {
    const struct file_input *input;
    uint64_t offset, checked_offset;
    bool cancelled;
};
struct reader_input file_cursor_input(struct file_cursor *cursor);

struct file_rows {
    struct file_cursor cursor;
    struct byte_reader bytes;
    struct csv_table table;
    struct item_reader items;
    struct json_lines lines;
    json_t *object;       /* The current row of a JSON file. */
    json_t *numbers;      /* The number of each column of a JSON file, by name. */
    char **names;         /* FILE_COLUMNS_MAX entries, like the next two arrays. */
    struct field *fields; /* The current row. */
    struct text *texts;   /* Memory for the fields that hold JSON text. */
    size_t count;
    uint64_t line, inner_breaks;
    bool header_quoted;            /* True if all names that could show otherwise have quotes. */
    bool header_marked;            /* True if a name has quotes that it does not need. */
    bool stated[FILE_COLUMNS_MAX]; /* As in struct field. */
    bool by_line;                  /* The file has JSON lines. */
    json_t *partition;             /* The columns that the file's folders name. */
    struct csv_options csv;
    char message[CELL_MESSAGE_BYTES + CELL_SHOWN_BYTES];
    const char *const *key; /* The names of the key columns, by which a CSV header is found. */
    size_t key_count;
    /* Rewrites a JSON row before it is read, or NULL. Returns an error message or NULL. */
    const char *(*prepare)(void *user, json_t **row);
    void *user;
};

/* Starts to read the file. `rows` must be zeroed, apart from its last four members.
 * Returns an error message, or NULL on success. */
const char *file_rows_start(struct file_rows *rows, const struct file_input *input);
/* Returns 1 for a row, 0 at the end, or -1 with a message in *problem. A JSON row may add
 * columns. */
int file_rows_next(struct file_rows *rows, const char **problem);
void file_rows_fini(struct file_rows *rows);

#endif
