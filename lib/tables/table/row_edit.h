/* SPDX-License-Identifier: Apache-2.0 */
/* Records which cells a write sets in an existing row (docs/internals/merging-rows.md). */
#ifndef MSY_TABLE_ROW_EDIT_H
#define MSY_TABLE_ROW_EDIT_H

#include "table/row_write.h"

/* What a write is based on. */
struct msy_write_base {
    meshsync_entry entry;
    bool exists;
    bool pending;            /* True if the transaction has already written the key. */
    bool edits;              /* True if the write gets stamps. Otherwise it counts as an insert. */
    bool merged;             /* True if table->edited holds the row. */
    uint64_t last_lsn;       /* Of the stored leaf, unless `pending` is set. */
    uint64_t due_ms;         /* The row's expiry time, or 0. */
    meshsync_bytes payload;  /* Of the pending write. */
    uint64_t pending_origin; /* Its ttl_origin. */
};

/* The row to store. */
struct msy_write_result {
    const struct msy_layout *layout;
    meshsync_cell *cells;
    uint8_t *roles;
    bool unchanged; /* True if a load skips the row. */
};

/* Sets base->edits for a row that exists, and merges its siblings if there are several. */
meshsync_status msy_row_edit_begin(const struct msy_row_write *write, struct msy_write_base *base,
                                   meshsync_error *error);
/* Puts the stamps of a result into table->stamps, or clears base->edits if the base is no row. May
 * replace the result with one that has more columns, and update base->due_ms. */
meshsync_status msy_row_edit_stamp(const struct msy_row_write *write, struct msy_write_base *base,
                                   struct msy_write_result *result, meshsync_error *error);
/* The same for a row that does not exist. Sets base->edits if the write is a patch, which leaves
 * the other cells unset. Any other write is an insert. */
meshsync_status msy_row_edit_create(const struct msy_row_write *write, struct msy_write_base *base,
                                    const struct msy_write_result *result, meshsync_error *error);
/* Applies the members of *value, a valid map, to the stored one, and makes *value the result.
 * With base->edits, table->stamps gets its stamps. Sets no message. Returns E_TYPE if either
 * value cannot be edited as an object, and E_LIMIT if the result is too large for stamps. */
meshsync_status msy_row_edit_object(const struct msy_row_write *write, struct msy_write_base *base,
                                    meshsync_value *value);
/* The same for an object that does not exist. Changes nothing unless the write is an update. */
meshsync_status msy_row_edit_create_object(const struct msy_row_write *write,
                                           struct msy_write_base *base, meshsync_value *value);
/* Gives a failure of those functions its message. */
meshsync_status msy_row_edit_fail(const struct msy_row_write *write, meshsync_status status,
                                  meshsync_error *error);

#endif
