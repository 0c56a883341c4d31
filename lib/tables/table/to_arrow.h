/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of copying rows to Arrow arrays, which single reads and streams share. Errors are
 * described in the exporter's `error`. */
#ifndef MSY_TABLE_TO_ARROW_H
#define MSY_TABLE_TO_ARROW_H

#include "api/read.h"
#include "base/all_values.h"
#include "table/arena.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/row_direct.h"

struct msy_export_column {
    const char *name;
    meshsync_type type;
    struct msy_arrow_builder *builder; /* NULL until the type is known. */
    uint32_t shadows; /* For a member that is named like key column i, i + 1. Otherwise 0. */
    bool declared;    /* True if the type is not inferred. */
    bool clashes;
    bool seen;    /* True if a row has this column. */
    bool differs; /* True if a member that shadows a key column has another value. */
};

struct msy_exporter {
    meshsync_table *table;
    meshsync_snapshot *snapshot;
    meshsync_arrow_options options;
    struct msy_alloc *alloc;
    struct msy_alloc result_alloc; /* Results and streams outlive the node and its allocator. */
    struct msy_arena names, scratch;
    struct msy_buf text;
    struct msy_export_column *columns; /* The key's columns come first. */
    uint32_t count, cap, key_count;
    bool typed_key, has_layout;
    struct msy_name_index index; /* Positions in `columns`, by the names that rows use. */
    uint32_t *places;            /* The position of each cell of a row with this `revision`. */
    uint32_t places_count, places_cap;
    uint64_t revision;
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    int64_t rows;
    bool found;     /* True if any row exists. */
    bool inferring; /* True once a type has widened. The rest of the pass only infers types. */
    bool fixed;     /* True once the schema can no longer change. */
    struct msy_direct direct;
    struct msy_form *form; /* Owned. NULL unless the read is exact. */
    int64_t rows_max;      /* A read of a range pauses after this many rows, unless it is 0, */
    size_t bytes_max;      /* or once the columns have this size, unless it is 0. */
    uint8_t next[MESHSYNC_PATH_BYTES_MAX]; /* The key before which the last read paused. */
    size_t next_len;                       /* 0 if it reached the end. */
    meshsync_error error;
};

/* Validates the options, and copies them and their range. */
meshsync_status msy_export_options(const meshsync_arrow_options *given,
                                   meshsync_arrow_options *options, meshsync_scan_options *range,
                                   meshsync_error *error);
void msy_export_init(struct msy_exporter *at, struct msy_alloc *alloc);
void msy_export_fini(struct msy_exporter *at);
/* Acquires the application's handles for the steps below, and keeps the snapshot from expiring. */
meshsync_status msy_export_enter(struct msy_exporter *at, meshsync_table *table,
                                 meshsync_snapshot *snapshot);
void msy_export_leave(struct msy_exporter *at);
/* Sets up the declared and the selected columns. */
meshsync_status msy_export_plan(struct msy_exporter *at);
/* Reads the rows once. If `inferring` is set afterwards, it has found only their types. */
meshsync_status msy_export_pass(struct msy_exporter *at, bool types_only);
/* Returns E_INVALID if a selected column is neither declared nor in the rows that were read. */
meshsync_status msy_export_check_columns(struct msy_exporter *at);
/* Moves the rows that were read to the results, which must be marked as released. */
meshsync_status msy_export_result(struct msy_exporter *at, struct ArrowSchema *schema,
                                  struct ArrowArray *array);
/* Copies the error of a step to `error`, and returns `status`. */
meshsync_status msy_export_report(struct msy_exporter *at, meshsync_status status,
                                  meshsync_error *error);

/* Fails unless the key that was just read has one row to show. */
static inline meshsync_status msy_export_check_row(struct msy_exporter *at,
                                                   const meshsync_table_row *row)
{
    char key[MSY_KEY_DESCRIPTION_BYTES];
    if (row->is_row == 0) {
        return msy_fail(&at->error, MESHSYNC_E_TYPE,
                        "key \"%s\" holds a plain value, not a row with columns: read it by "
                        "itself, or replace or delete it",
                        msy_key_describe(row->key, key));
    }
    return row->siblings_count > 1 && at->options.merge == NULL &&
                   at->snapshot->view.schema.view == MESHSYNC_VIEW_MV
               ? msy_fail_all_values(at->table->name, msy_key_describe(row->key, key), &at->error)
               : MESHSYNC_OK;
}

#endif
