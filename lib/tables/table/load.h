/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of meshsync_table_load(). load_plan.c matches the input's columns with the table's.
 * load.c then reads and checks a group of rows, which stay in the input's batches, and load_write.c
 * writes the group in the order of its keys. Sorted keys make each commit touch few pages of the
 * store, and bring repeated keys together.
 */
#ifndef MSY_TABLE_LOAD_H
#define MSY_TABLE_LOAD_H

#include "table/form.h"
#include "table/key_set.h"
#include "table/layout.h"
#include "table/load_commit.h"
#include "table/load_lines.h"

enum { MSY_LOAD_STEM_BYTES = 24, MSY_LOAD_BATCH_NUMBERS = 1 << 13 };

/* A column that the load stores. */
struct msy_load_column {
    uint32_t input;               /* Its position in the input. */
    bool safe;                    /* True if every value fits without a conversion. */
    bool text;                    /* True if the column was widened to text. */
    bool verbatim;                /* True if every valid value does. */
    bool doubtful;                /* True if load_doubts.c checks the values. */
    struct msy_form_column *form; /* NULL unless the values must be checked against the form. */
};

struct msy_load_batch {
    struct ArrowArray array;
    int64_t first;     /* Index of its first row that belongs to the group. */
    uint32_t row;      /* Number of that row within the group. */
    uint64_t position; /* Position in the input of the row at index 0. */
};

struct msy_load_row {
    uint64_t order; /* The first bytes of the key that are not common to the whole group. */
    const uint8_t *key;
    uint32_t row; /* Number within the group. */
    unsigned key_len : 14;
    unsigned batch : 13;    /* Modulo MSY_LOAD_BATCH_NUMBERS. */
    unsigned added : 1;     /* 1 if the table lacked the row. */
    unsigned removes : 1;   /* 1 if this is a stored row to delete, and no row of the input. */
    unsigned deferred : 1;  /* 1 if the row has moved to the next group. */
    unsigned unchanged : 1; /* 1 if the row needed no write. */
    unsigned rewrites : 1;  /* 1 if an earlier group wrote this key. */
};

static inline meshsync_bytes msy_load_key(const struct msy_load_row *row)
{
    return msy_bytes(row->key, row->key_len);
}

/* If the last row of a key wins, a later group may bring the stored row back. Rows that differ from
 * it are therefore copied, and become the first rows of the next group. */
struct msy_load_copy {
    meshsync_bytes key;
    const meshsync_cell *cells;
    const bool *absent; /* NULL if no cell is. */
    uint64_t position, due_ms;
};

struct msy_load_copies {
    struct msy_arena arena;
    struct msy_load_copy *items;
    uint32_t count, cap;
    size_t bytes;
};

/* What load_doubts.c checks. */
struct msy_load_doubts {
    bool any;
    bool values;              /* True if a key may hold a plain value. */
    meshsync_bytes first_key; /* Of the table. Its data is NULL if there are no rows. */
    struct msy_form_column
        *required;      /* A column that new rows need and the input lacks, or NULL. */
    struct msy_buf key; /* Another spelling of the row's key. */
};

struct msy_load {
    meshsync_load_options options;
    meshsync_load_report report;
    meshsync_space *space;
    struct msy_alloc *alloc;
    struct ArrowSchema schema; /* Without the hidden columns, until it is released. */
    struct msy_arrow_field *absent_field, *due_field; /* The hidden columns, or NULL. */
    uint32_t hidden_count;
    bool *absent; /* For each stored column. See msy_load_absent(). */
    bool guarded; /* True if the load may delete, and a delete guard could then refuse it. */
    bool holds;   /* True if the whole input must be one group. */
    struct msy_load_mirror *mirror; /* Owned. NULL unless the load is a mirror. */
    uint64_t deletions; /* Those that are found but not yet written, as the guard counts them. */

    /* The plan. */
    struct msy_arena plan;
    struct msy_arrow_field input;
    struct msy_name_index input_names;
    meshsync_table *table; /* A handle that knows exactly the stored columns. */
    meshsync_column *columns;
    struct msy_load_column *sources;
    bool *quoted; /* See struct msy_typed_cells. */
    meshsync_cell *cells;
    uint32_t columns_count;
    uint32_t *key_inputs;
    uint32_t key_count;
    meshsync_column
        typed_key[MESHSYNC_KEY_COLUMNS_MAX]; /* The first has no name if keys are text. */
    char key_stem[MSY_LOAD_STEM_BYTES];      /* How generated keys begin. */
    uint32_t line_input;                     /* MSY_NAME_ABSENT if there is none. */
    struct msy_form *form;                   /* Owned. NULL unless the load is exact. */
    struct msy_load_doubts doubts;
    bool by_column;
    bool guards; /* True if stored rows must be checked for values that the load would remove. */
    struct msy_view *rules_view; /* Owned, or NULL. */
    struct msy_checker *checker; /* Borrowed from `rules_view`. NULL if there are no rules. */

    /* The current group. */
    struct msy_load_batch *batches;
    uint32_t batches_count, batches_cap;
    struct msy_load_row *rows;
    uint32_t rows_count, rows_cap;
    uint32_t removals_count; /* The last rows, which `removes` marks. */
    uint32_t rows_read;      /* Includes the rows that have no key. */
    struct msy_arena keys;
    size_t key_bytes, cell_bytes;
    struct msy_load_copies carried, deferred; /* From the last group, and for the next. */

    struct msy_key_set earlier; /* The keys of earlier groups. */
    struct msy_arrow_reader reader;
    struct msy_buf key;
    meshsync_snapshot *snapshot; /* Open only while `guards` needs it. */
    meshsync_error error;
};

/* One row of the input. */
struct msy_load_place {
    const struct msy_load_batch *batch; /* NULL for a carried row. */
    int64_t index;
};

static inline struct msy_load_place msy_load_place_of(const struct msy_load *load,
                                                      const struct msy_load_row *row)
{
    uint32_t at = row->batch;
    if (row->row < load->carried.count) {
        return (struct msy_load_place){NULL, row->row};
    }
    while (at + MSY_LOAD_BATCH_NUMBERS < load->batches_count &&
           load->batches[at + MSY_LOAD_BATCH_NUMBERS].row <= row->row) {
        at += MSY_LOAD_BATCH_NUMBERS;
    }
    const struct msy_load_batch *batch = &load->batches[at];
    return (struct msy_load_place){batch, batch->first + (row->row - batch->row)};
}

/* Makes the plan from load->schema. The caller has acquired the table (load_plan.c). */
meshsync_status msy_load_plan(struct msy_load *load, meshsync_table *table);
/* Adds the input's new columns to load->form, once the plan has the types. `creates` is true if the
 * table has no columns or rows yet (load_form.c). */
meshsync_status msy_load_plan_form(struct msy_load *load, const struct msy_catalog *catalog,
                                   bool creates);
/* Completes the plan, once it has the types and the form (load_fit.c). */
meshsync_status msy_load_fit(struct msy_load *load, meshsync_table *table);
/* Returns true if values of a type need msy_load_check_doubts(). Pass false for `nested`. */
bool msy_load_is_doubtful(const meshsync_type *type, bool nested);
/* Checks the row in load->key and load->cells against the stored rows (load_doubts.c). */
meshsync_status msy_load_check_doubts(struct msy_load *load, struct msy_load_place at);
/* Gets the field that describes the values of stored column i: that of its example, or else the
 * input's own (load_example.c). */
meshsync_status msy_load_example(struct msy_load *load, uint32_t i,
                                 const struct msy_arrow_field **field);
/* Gives the form the dictionaries of a checked batch (load_form.c). */
meshsync_status msy_load_define(struct msy_load *load, const struct ArrowArray *batch);
/* A load only writes, so the commit must not check what it reads through load->snapshot. */
struct msy_read_set *msy_load_pause_reads(const struct msy_load *load);
void msy_load_resume_reads(const struct msy_load *load, struct msy_read_set *reads);
/* Chooses load->key_stem while load->snapshot is open, and appends a row's generated key to
 * load->key (load_keys.c). */
meshsync_status msy_load_choose_stem(struct msy_load *load, const char *table);
meshsync_status msy_load_generate_key(struct msy_load *load, uint64_t position);
/* Sorts at least one row, and sets `order` (load_sort.c). */
void msy_load_sort(struct msy_load_row *rows, uint32_t count);
/* Sorts the group, resolves repeated keys, and writes it (load_write.c). */
meshsync_status msy_load_write(struct msy_load *load, bool last);

/* Reads a column of the input as it is. The row must be in a batch. */
meshsync_status msy_load_read(struct msy_load *load, struct msy_load_place at, uint32_t input,
                              meshsync_cell *cell);
/* Reads stored column i of a row into load->cells[i], converted to the column's type. `again` is
 * true if an earlier call has validated the cell. */
meshsync_status msy_load_cell(struct msy_load *load, struct msy_load_place at, uint32_t i,
                              bool again);
/* Reads all cells of a row that was checked. */
meshsync_status msy_load_cells(struct msy_load *load, struct msy_load_place at);
/* Sets *absent to a flag for each stored column, or to NULL if the row lacks none of them. The
 * flags last until the next call (load_absent.c). */
meshsync_status msy_load_absent(struct msy_load *load, struct msy_load_place at,
                                const bool **absent);
/* Gets the row's own expiry time, or 0. */
meshsync_status msy_load_due(struct msy_load *load, struct msy_load_place at, uint64_t *due_ms);
/* Takes those two columns out of load->schema, so that the plan does not see them. */
meshsync_status msy_load_hide_columns(struct msy_load *load);
/* Like msy_arrow_check(), for a batch of the input. */
bool msy_load_check_batch(const struct msy_load *load, const struct ArrowArray *batch);
/* Both do nothing if load->snapshot is already so (load_stored.c). */
meshsync_status msy_load_open_snapshot(struct msy_load *load);
void msy_load_close_snapshot(struct msy_load *load);
/* Reads a stored row through load->table, which the caller has not acquired. */
meshsync_status msy_load_stored(struct msy_load *load, meshsync_bytes key, meshsync_table_row *row);
/* Checks a row that lacks cells or columns. Fails if replacing the stored row of load->key would
 * remove a value, or if the row is new and needs the cell. */
meshsync_status msy_load_check_lacking(struct msy_load *load, struct msy_load_place at,
                                       const bool *absent);
/* Returns a row's line, or else its position in the input. */
uint64_t msy_load_position(struct msy_load *load, struct msy_load_place at);
/* Prefixes load->error with a row's position, its key unless that is empty, and a column unless
 * that is NULL. Returns `status`. */
meshsync_status msy_load_fail(struct msy_load *load, meshsync_status status,
                              struct msy_load_place at, meshsync_bytes key, const char *column);
/* Calls the progress callback. Returns E_CANCELLED or OK. */
meshsync_status msy_load_progress(struct msy_load *load);

#endif
