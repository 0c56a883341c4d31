/* SPDX-License-Identifier: Apache-2.0 */
/* The table object, for the files that implement its functions. */
#ifndef MSY_TABLE_HANDLE_H
#define MSY_TABLE_HANDLE_H

#include "leaf/ttl_origin.h"
#include "table/merged_row.h"
#include "table/row_select.h"
#include "table/table.h"
#include "table/txn_rows.h"

/* A layout that is known to be recorded if a certain transaction commits. */
struct msy_recorded {
    const void *txn; /* The transaction's handle, which is never reused. */
    uint8_t id[MSY_LAYOUT_ID_BYTES];
};

struct meshsync_table {
    struct msy_owned owned; /* Must be the first member. */
    meshsync_space *space;  /* Borrowed. */
    void *handle;           /* The application's handle, or NULL for an internal table. */
    struct msy_exclusive exclusive;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    bool by_column; /* The storage with which the handle creates the table. */
    struct msy_catalog catalog;
    struct msy_layout *declared; /* Owned, or NULL. */
    struct msy_layout *known;    /* Owned. */
    uint64_t known_generation;   /* The number of drops when `known` was made. */
    uint64_t known_build;        /* The build of the catalog against which `known` was checked. */
    bool known_clashes;          /* True if the handle has not chosen the type of a known column. */
    struct msy_layout
        *retired; /* Owned. The previous `known`, whose names a caller may still use. */
    struct msy_layout *untyped; /* Owned, or NULL. A load's new columns that have no values. */

    struct msy_row_reader reader; /* The row that was returned last. */
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    uint64_t row_revision;    /* Identifies the names of the row that was returned last. */
    uint64_t row_build;       /* The catalog's revision for that row. */
    struct msy_buf row_names; /* The names of that row's other cells. */

    struct msy_row_reader stored; /* The row that is being written. */
    struct msy_layout *merged;    /* Owned, or NULL. The last layout that had more than `known`. */
    struct msy_recorded recorded[2]; /* For `known` and for `merged`. */
    struct msy_arena write_arena;
    struct msy_buf encoded;

    bool has_stamps;                    /* True once the space is known to have version 4. */
    const void *version_txn;            /* The transaction that last looked at the version. */
    struct msy_merged_row edited;       /* The siblings of the row that is being written. */
    struct msy_buf stamps;              /* Its new stamps. */
    struct msy_row_sibling last_edited; /* Caches the change of the last row that was edited. */
    struct msy_origin_change last_origin;

    struct msy_arena key_arenas[2]; /* For packing and for reading keys. */
    struct msy_buf packed_key;

    struct msy_selection selection;

    struct msy_form *form;   /* Owned, or NULL. Writes are checked against it. */
    uint64_t form_build;     /* The build of the catalog from which it was read. */
    uint64_t form_erasure;   /* The LSN of the last erasure at that time. */
    uint64_t conflicts_read; /* See meshsync_table_info. */
    uint64_t preferred_read;
    struct msy_pathlog past; /* Caches the changes in which ancestors were found. */
    uint64_t past_stamp;     /* Of the view that they were read from, or 0 if `past` is unused. */
};

/* The two halves of msy_table_next(): finding the next row, and reading its cells. */
struct msy_table_step {
    meshsync_entry entry;
    meshsync_bytes key;
    bool entered; /* See msy_scanner_enter(). */
};
meshsync_status msy_table_step(meshsync_table *table, meshsync_scan *scan,
                               struct msy_table_step *step, meshsync_error *error);
meshsync_status msy_table_read_step(meshsync_table *table, meshsync_scan *scan,
                                    struct msy_table_step *step, meshsync_table_row *row,
                                    meshsync_error *error);

struct msy_table_view msy_table_view_of(meshsync_snapshot *snapshot);
/* Acquires a table and a snapshot of its space. */
meshsync_status msy_table_enter(meshsync_table **table, meshsync_snapshot **snapshot,
                                meshsync_error *error);
/* Acquires a table and the snapshot of a scan, and checks that the scan can return its rows. */
meshsync_status msy_table_enter_scan(meshsync_table **table, meshsync_scan **scan,
                                     meshsync_error *error);
/* Gives decoded cells the names and types of one definition of the key, if they all fit it. Their
 * bytes may then be in table->key_arenas[1]. */
meshsync_status msy_table_key_match(meshsync_table *table, const struct msy_layout *layout,
                                    meshsync_cell *cells, size_t count);

/* Opens a handle that reads as `table` does, and must not write. Returns NULL without memory. */
meshsync_table *msy_table_open_reader(const meshsync_table *table);

/* Allocates a table object without a handle, or returns NULL. It knows no columns yet. */
meshsync_table *msy_table_new(meshsync_space *space, meshsync_bytes name);
void msy_table_free(meshsync_table *table);
/* Brings table->known in line with the catalog after a drop or a change of the key. If `all` is
 * set,
 * a handle without declared columns also learns the columns that were added. */
meshsync_status msy_table_update_known(meshsync_table *table, bool all, meshsync_error *error);
/* Creates the collection if it is missing, without changing one that exists anywhere. */
meshsync_status msy_table_create(meshsync_table *table, meshsync_error *error);
meshsync_status msy_table_check_type(const meshsync_table *table, int32_t type,
                                     meshsync_error *error);
/* Returns E_INVALID unless the handle and a snapshot or transaction belong to one space. */
meshsync_status msy_table_check_space(const meshsync_table *table, const meshsync_space *space,
                                      meshsync_error *error);

/* Adds the record of table->untyped, once, to a transaction object that has written a row. */
meshsync_status msy_table_record_untyped(meshsync_table *table, meshsync_txn *txn,
                                         meshsync_error *error);
/* Adds this device's record of table->known to a transaction object. */
meshsync_status msy_table_add_known(meshsync_table *table, meshsync_txn *txn,
                                    meshsync_error *error);
/* Commits that record. */
meshsync_status msy_table_record_known(meshsync_table *table, meshsync_error *error);

#endif
