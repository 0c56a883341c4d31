/* SPDX-License-Identifier: Apache-2.0 */
/* The internal interface of table handles, for reading and writing many rows in one public call.
 * These functions take objects, not the application's handles, and the caller has acquired them. */
#ifndef MSY_TABLE_TABLE_H
#define MSY_TABLE_TABLE_H

#include "table/layout.h"

/* Looks up a table handle and marks the table as in use. Returns E_STATE if it already is. */
meshsync_status msy_table_acquire(const meshsync_table *handle, meshsync_table **table,
                                  meshsync_error *error);
/* Marks the table as no longer in use, and returns `status`. */
meshsync_status msy_table_release(meshsync_table *table, meshsync_status status);

/* Returns the space object. The application's handle is its member `handle`. */
meshsync_space *msy_table_space(const meshsync_table *table);
const char *msy_table_name(const meshsync_table *table);
/* Returns the columns and the key that were given on opening, or NULL if none were. They have
 * the names of the last snapshot that was read, and are valid until another one is. */
const struct msy_layout *msy_table_declared(const meshsync_table *table);
/* Returns the columns that the handle knows, in the order in which it stores them. */
const struct msy_layout *msy_table_known(const meshsync_table *table);
/* Returns true if the table has recorded columns, but currently no rows. */
bool msy_table_has_only_columns(meshsync_table *table);
/* Makes a handle that was opened without columns know the table's current columns. Call this after
 * a load through another handle has added columns. */
meshsync_status msy_table_learn(meshsync_table *table, meshsync_error *error);

/* These three functions implement meshsync_table_get_info(), meshsync_table_get() and
 * meshsync_table_next(). Acquire the snapshot with msy_read_acquire(). `scan` is an open scan
 * object
 * of that snapshot (msy_handle_get()). The caller checks the snapshot's age now and then. */
meshsync_status msy_table_info(meshsync_table *table, meshsync_snapshot *snapshot,
                               meshsync_table_info *info, meshsync_error *error);
meshsync_status msy_table_get(meshsync_table *table, meshsync_snapshot *snapshot,
                              meshsync_bytes key, meshsync_table_row *row, meshsync_error *error);
meshsync_status msy_table_next(meshsync_table *table, meshsync_scan *scan, meshsync_table_row *row,
                               meshsync_error *error);
/* Restricts reads to the names in `wanted`, which is borrowed until the next call. The other cells
 * of a row may then be missing, and cannot cause an error. NULL lifts the restriction. */
void msy_table_select(meshsync_table *table, const struct msy_name_index *wanted);

/* Describes a load's rows, whose cells are valid, and are missing or have their column's type. */
struct msy_typed_cells {
    struct msy_columns columns;
    meshsync_cell *cells;            /* The cells of the row, one for each column. */
    uint8_t id[MSY_LAYOUT_ID_BYTES]; /* The last layout that was found to have these columns. */
    const bool *quoted;     /* For each column, true if it is "json" but the input is text. */
    bool rewrite, keep_nan; /* As in meshsync_load_options. */
    bool may_defer;         /* True to leave a stored row alone even if it differs. */
    bool deferred;          /* Output: true if the last row is `unchanged` only for that reason. */
    bool unchanged;         /* Output: true if the last row needed no write. */
};

/*
 * Like meshsync_table_put(), where `txn` is the application's handle, but keeps one snapshot for
 * all the writes of the transaction. The transaction's end or msy_table_put_pause() closes it. The
 * cells need no conversion if `typed`, which may be NULL, has the columns of msy_table_known().
 */
meshsync_status msy_table_put(meshsync_table *table, meshsync_txn *txn,
                              const meshsync_table_write *row, struct msy_typed_cells *typed,
                              meshsync_error *error);
void msy_table_put_pause(meshsync_txn *txn);

#endif
