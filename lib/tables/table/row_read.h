/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a stored value of any kind, or the fields below a key, into the cells of a row. */
#ifndef MSY_TABLE_ROW_READ_H
#define MSY_TABLE_ROW_READ_H

#include "table/catalog.h"

/* One cell for each slot of the catalog, followed by the row's other cells. */
struct msy_row_reader {
    struct msy_catalog *catalog;         /* Borrowed. It must match the view that is read. */
    const struct msy_name_index *wanted; /* Borrowed. The names to read, or NULL for all. */
    /* If true, no cell is converted to another type than it was written with, and a member of an
     * object that does not fit its column keeps its own type. */
    bool as_written;
    struct msy_arena arena;
    meshsync_cell *cells; /* Owned. */
    uint32_t count, cap;
    struct msy_name_index extras; /* The positions of the other cells, if `indexed` is set. */
    bool indexed;
    meshsync_bytes key;              /* For error messages. */
    struct msy_cached_layout *last;  /* The layout of the last stored row, or NULL. */
    const struct msy_layout *layout; /* The layout of this row, or NULL if it has none. */
    const uint8_t *body;             /* The bytes that were decoded with `layout`. */
    const struct msy_row_reader
        *checked; /* May already hold the row that is being read, or NULL. */
    bool is_row;
    bool inline_layout; /* True if the value contained `layout`, which may have no record. */
    bool from_fields;
    uint64_t due_ms; /* The earliest expiry time of a field, or 0. */
    bool hides;      /* True if a value hides a different one only because it is later. */
    bool prefers;    /* True if the rules chose one of several values. */
    bool conflicts;  /* True if a wanted field has concurrent values. */
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len; /* The encoded key. */
    struct msy_scanner
        *entered; /* A scan that has entered the row and reads its fields, or NULL. */
};

void msy_row_reader_init(struct msy_row_reader *reader, struct msy_catalog *catalog);
void msy_row_reader_fini(struct msy_row_reader *reader);
/* Starts a row whose cells are all missing, and borrows the key. The previous cells become
 * invalid. */
meshsync_status msy_row_begin(struct msy_row_reader *reader, meshsync_bytes key,
                              meshsync_error *error);
/* Gets the position of a name. A name that the row lacks gets a missing cell if `add` is set, and
 * otherwise the position MSY_NAME_ABSENT. */
meshsync_status msy_row_place(struct msy_row_reader *reader, meshsync_bytes name, bool add,
                              uint32_t *place);
/* Matches the columns of a layout with the catalog's. */
void msy_row_map_layout(const struct msy_catalog *catalog, struct msy_cached_layout *cached);
/* Returns the type to which a read converts a cell that is stored with the given one. */
const meshsync_type *msy_row_shown_type(const struct msy_catalog *catalog,
                                        const struct msy_field *slot, const meshsync_type *stored);

/* These functions fill a row that was just begun. If there is no row, they clear reader->is_row. */

/* Reads a value. `lsn` is the change that wrote it, or 0 if that is unknown. */
meshsync_status msy_row_from_value(struct msy_row_reader *reader, struct msy_table_view at,
                                   const meshsync_value *value, uint64_t lsn,
                                   meshsync_error *error);
/* Reads the value of one field. `value` is NULL for a nested map. */
meshsync_status msy_row_from_field(struct msy_row_reader *reader, meshsync_bytes name,
                                   const meshsync_value *value, meshsync_error *error);
/* Reads the row of the entry that the view returned last, whichever way it is stored. If the view
 * of the collection selects another sibling for rows, updates entry->value. */
meshsync_status msy_row_from_entry(struct msy_row_reader *reader, struct msy_table_view at,
                                   meshsync_entry *entry, meshsync_error *error);

/* Fails with a message that names the table, the key and the column. `column` and `cause` may be
 * NULL. */
meshsync_status msy_row_fail(const struct msy_row_reader *reader, const char *column,
                             meshsync_status status, const char *cause, meshsync_error *error);
/* The same for a cause whose reason must be kept. */
meshsync_status msy_row_fail_from(const struct msy_row_reader *reader, const char *column,
                                  meshsync_status status, const meshsync_error *cause,
                                  meshsync_error *error);

#endif
