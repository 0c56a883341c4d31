/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one file_load(), which its source files share. */
#ifndef READER_FILE_STATE_H
#define READER_FILE_STATE_H

#include "reader/file_load.h"
#include "reader/totals.h"
#include "table/arrow_builder.h"
#include "table/arrow_input.h"
#include "table/load_lines.h"

/* A key column that the table also stores is read twice. The stream adds the parts of a computed
 * key, the line, the expiry time and the absent cells. */
enum { LOAD_COLUMNS_MAX = FILE_COLUMNS_MAX + MESHSYNC_KEY_COLUMNS_MAX + 4 };

#define LOAD_LINE_NAME "meshsync.line"
#define LOAD_ABSENT_NAME "meshsync.absent"
#define LOAD_DUE_NAME "meshsync.due"
#define LOAD_NO_MEMORY "out of memory"

/* What the first pass has learned about one file. */
struct load_part {
    char *name;        /* Owned, or NULL. */
    uint8_t *readings; /* Owned. The notation of each of the first `count` columns. */
    size_t count;
    bool empty_strings, quotes_text;
};

struct load {
    struct file_load *file;
    struct file_rows rows;
    meshsync_load_options options;
    json_t *declared; /* The index of each column of the table, by name. */
    json_t *folded;   /* The same names, by their lower-case form. */
    json_t *found;    /* The index in `columns` for each name that a file has used. */
    json_t *names;    /* Owns the names of `columns`. */
    const char *wanted[MESHSYNC_KEY_COLUMNS_MAX]; /* The names of the files' key columns. */
    const char *key[MESHSYNC_KEY_COLUMNS_MAX];    /* The names of the stream's key columns. */
    char key_names[MESHSYNC_KEY_COLUMNS_MAX][CELL_SHOWN_BYTES + 16];
    size_t wanted_count;
    struct load_part *parts;
    size_t parts_count, part; /* `part` is the current file. */
    struct column columns[LOAD_COLUMNS_MAX];
    size_t sources[LOAD_COLUMNS_MAX]; /* Each column's field in the current file, or SIZE_MAX. */
    bool twins[LOAD_COLUMNS_MAX];     /* True if a column has the field of the one before it. */
    meshsync_cell cells[LOAD_COLUMNS_MAX];
    size_t count;         /* Number of columns that are read from the files. */
    size_t known;         /* Number of the current file's fields that have their column. */
    uint64_t rows_count;  /* Number of rows in the first pass. */
    struct totals totals; /* Of the current file. */
    size_t key_parts;     /* Number of cells that the key function returns. */
    int64_t due_ms;       /* When the current row expires, or 0. */
    bool has_due;         /* True if some row expires. */
    bool has_absent;      /* True if a row may lack a column. */
    bool decided;         /* True after the first pass. */
    bool file_ended;      /* True after the last row of the current file. */
    bool ended;           /* True once a pass has read all files. */
    bool cancelled, failed;

    /* The stream. */
    struct msy_alloc alloc;
    struct msy_arena plan, cell_memory;
    struct msy_arrow_field root;
    struct msy_arrow_builder *builders[LOAD_COLUMNS_MAX];
    uint8_t absent[LOAD_COLUMNS_MAX / 8 + 1];
};

/* ---- file_load.c ---- */

/* Stores a message about a place, and about a column unless it is NULL. Returns false. */
bool file_fail(struct load *load, uint64_t place, const char *column, const char *problem);
/* Starts to read one of the files. Like the next functions, it returns false after a failure. */
bool file_start(struct load *load, size_t part);
/* Also returns false at the end of the current file. */
bool file_next_row(struct load *load);

/* ---- file_columns.c ---- */

bool file_index_table(struct load *load);
/* Finds or creates the columns of the fields that the file has shown since the last call. */
bool file_match_columns(struct load *load);
/* Returns the field of a column in the current row. */
const struct field *file_field(const struct load *load, size_t column);
/* Runs the first pass. */
bool file_infer_columns(struct load *load);

/* ---- file_stream.c ---- */

/* Converts the current row to load->cells. */
bool file_convert_row(struct load *load);
/* Chooses the stream's schema, after the first pass. */
bool file_plan_stream(struct load *load);
/* Returns a stream of the rows, from the start of the current file on. */
struct ArrowArrayStream file_stream(struct load *load);

/* A place holds the number of a file above that of a line. */
static inline uint64_t file_place_at(const struct load *load, uint64_t line)
{
    return (uint64_t)load->part << MSY_LOAD_LINE_BITS | line;
}

static inline uint64_t file_place(const struct load *load)
{
    return file_place_at(load, load->rows.line);
}

static inline uint64_t file_place_line(uint64_t place)
{
    return place & ((UINT64_C(1) << MSY_LOAD_LINE_BITS) - 1);
}

#endif
