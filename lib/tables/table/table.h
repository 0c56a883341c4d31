/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tables: typed rows on top of ordinary keys and values, and their exchange with Arrow. The
 * encodings are in docs/internals/table-format.md, and the control records in format.md there.
 *
 * Terms
 *   table        A collection of rows. A register holds each row as one value. A map holds each
 *                cell as a field, so that concurrent writes of different cells merge.
 *   layout       An immutable list of column names and types, with the columns of the typed key.
 *                Its id is the hash of its encoding. Control records list the layouts of a table.
 *   catalog      The columns of a table in one view of the store: the union of its listed layouts,
 *                with renames and drops applied. No node has to agree on a schema before writing.
 *   generation   The number of times that the table was dropped. A drop starts a new generation,
 *                so that the earlier layouts no longer contribute columns.
 *   stored name  The first name of a column. Its current name may differ after a rename.
 *   form         What only Arrow distinguishes, such as units, zones, dictionaries and metadata.
 *                Exact loads record it in parts. It never changes what a stored row means.
 *   handle       A meshsync_table. It has a catalog, and the layout that it writes, called `known`.
 *   group        The rows that a load holds in memory at once. Limits in load.c bound its size.
 *
 * Invariants
 *   1. A row that is written as a value names its layout by id. Any record with that id decodes
 *      the row, even an overwritten one, so no later change of columns can make it be misread.
 *   2. Each device records a layout itself, no later than in the commit of its first row with that
 *      layout. A reader thus never has the row without the layout, even after a revocation.
 *   3. The catalog is only a cache of records. It is checked against each view before use, so it
 *      needs no notification of writes.
 *   4. Rows and layouts use stored names. Renaming or dropping a column adds a record, and
 *      rewrites no row.
 *   5. A put keeps the cells that it does not set. In a register it copies them from the stored
 *      row. Unless the caller gave a condition, the commit checks that this row has not changed,
 *      and combines the two again if it has.
 *   6. A put that fails adds nothing to its transaction.
 *   7. A load checks the cells of a whole group before it writes any row of that group. It writes
 *      them in the order of their keys, and each key once.
 *   8. A load has at most one commit running, and reports a row only once its commit has
 *      succeeded. In the caller's transaction, it reports the rows that it has added.
 *   9. A mirror deletes rows after it has written all others, and drops columns in its last commit.
 *
 * Rows, layouts and forms from peers, and Arrow data from the caller, are validated as input.
 *
 * The durable steps of a load (load_write.c), and what a crash after each one leaves
 *   1. Create the collection if it is missing. It stays empty.
 *   2. If a group has many new categories, commit them ahead of its rows. Readers ignore them
 *      until the form refers to them.
 *   3. Commit the group's rows, in as many transactions as their size needs. The first one also
 *      has any new layout and part of the form. Each commit is atomic, but the load is not.
 *   4. Repeat steps 2 and 3 for each group. Only the last commit awaits the requested
 *      acknowledgements.
 * Nothing completes an interrupted load by itself. Each commit of rows carries the load's id, by
 * which the user can undo them. If the keys come from the input, repeating the load completes it.
 * A load in the caller's transaction commits nothing after step 1.
 *
 * A drop (drop.c) deletes the rows in several commits, of which the last starts the new generation.
 * After a crash, the table has its columns and some of its rows, until the drop is repeated.
 *
 * This header lets one public call read or write many rows. Its functions take objects, not the
 * application's handles, and the caller has acquired them.
 */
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

/* Asks the delete guard about all deletions of a call, so that it cannot stop the call halfway. */
meshsync_status msy_table_check_guard(const meshsync_table *table, uint64_t count,
                                      meshsync_error *error);

/* These three functions implement meshsync_table_get_info(), meshsync_table_get() and
 * meshsync_table_next(). Acquire the snapshot with msy_read_acquire(). `scan` is an open scan
 * object of that snapshot (msy_handle_get()). The caller checks the snapshot's age now and then. */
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
    const bool *absent;     /* NULL, or true for each cell that an update leaves out. */
    bool existed;           /* Output: true if the table had the last row. */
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
