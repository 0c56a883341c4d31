/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the cells of a write with the stored row, and adds the result to a transaction. */
#ifndef MSY_TABLE_ROW_WRITE_H
#define MSY_TABLE_ROW_WRITE_H

#include "table/handle.h"

struct msy_row_write {
    meshsync_table *table;
    meshsync_txn *txn;
    struct msy_txn_rows *rows;
    const struct msy_layout *layout; /* The layout to use if it holds all cells of the result. */
    meshsync_bytes key;
    meshsync_bytes path; /* The encoded key. */
    meshsync_condition condition;
    struct msy_typed_cells *typed; /* NULL unless the write belongs to a load. */
    /* The first layout->columns_count cells are in the layout's order. The others follow. */
    meshsync_cell *cells;
    uint8_t *roles; /* An enum msy_cell_role for each cell. */
    uint32_t count;
    bool fits;         /* True if all cells that are set have their column's type in `layout`. */
    bool complete;     /* True if no cell has the role MSY_CELL_KEPT. */
    bool keeps_expiry; /* True if an existing row keeps its expiry time, or its lack of one. */
    bool forces; /* True if a cell counts as written even if its value stays, as in a patch. */
    const uint8_t *forced; /* NULL, or such cells of `layout`, as in the stamps of a row. */
};

enum msy_cell_role {
    MSY_CELL_KEPT, /* The stored value stays. */
    MSY_CELL_SET,  /* The cell, which has its final type or is missing, replaces the stored one. */
    MSY_CELL_UNKNOWN /* Like MSY_CELL_SET, for a name that only the stored row can have. */
};

/* Returns true if a layout, which may be NULL, has exactly these columns in this order. */
bool msy_row_has_columns(const struct msy_layout *layout, const meshsync_column *columns,
                         uint32_t count);
/* The caller rolls the transaction back if these functions fail. */
meshsync_status msy_row_write_value(const struct msy_row_write *write, meshsync_error *error);
meshsync_status msy_row_write_fields(const struct msy_row_write *write, meshsync_error *error);
/* Adds this device's record of a layout to the transaction, unless it already has one. */
meshsync_status msy_row_write_record(meshsync_table *table, meshsync_txn *txn,
                                     const struct msy_layout *layout, meshsync_error *error);
/* Repeats a write of msy_row_write_value() that is in `intent`, on top of the current row. */
meshsync_status msy_row_write_again(meshsync_table *table, meshsync_txn *txn,
                                    const struct msy_intent *intent, meshsync_error *error);

/* The same for an object (table/object.h), which takes the place of the write's layout and cells.
 * Unless write->complete is set, it has only the members to set. */
meshsync_status msy_object_write(const struct msy_row_write *write, const meshsync_value *given,
                                 meshsync_error *error);
meshsync_status msy_object_write_again(meshsync_table *table, meshsync_txn *txn,
                                       const struct msy_intent *intent, meshsync_error *error);

struct msy_write_base;
/* Finds the value that the transaction or the store has at the write's key. */
meshsync_status msy_row_write_find_base(const struct msy_row_write *write,
                                        struct msy_write_base *base, meshsync_error *error);

/* What an update keeps of a row's expiry. */
struct msy_kept_expiry {
    uint64_t due_ms; /* 0 for none. */
    uint64_t origin; /* See msy_intent.ttl_origin. */
};
/* Sets kept->origin from the row in `view`, unless it has an expiry time. */
meshsync_status msy_row_write_keep(const struct msy_row_write *write, const struct msy_view *view,
                                   struct msy_kept_expiry *kept, meshsync_error *error);
/* Returns true if the write must never expire, whereas a late TTL would reach the row in `view`.
 * The write then cannot skip cells that are unchanged. */
bool msy_row_write_lifts_ttl(const struct msy_row_write *write, const struct msy_view *view);
/* Encodes a value and its stamps, if any, as the payload of an intent. It expires as `kept` says,
 * or if that is NULL, as the transaction or the policy does. */
meshsync_status msy_row_write_payload(meshsync_txn *txn, const meshsync_value *value,
                                      meshsync_bytes stamps, const struct msy_kept_expiry *kept,
                                      struct msy_intent *intent, meshsync_error *error);
/* The same for a write that replaces `base`, with the stamps in table->stamps if it edits that. */
meshsync_status msy_row_write_payload_over(const struct msy_row_write *write,
                                           const struct msy_write_base *base,
                                           const meshsync_value *value, struct msy_intent *intent,
                                           meshsync_error *error);

/* Returns true if the write sets every column of the table. */
bool msy_row_write_is_whole(const struct msy_row_write *write);
/* Returns true if the transaction or the policy gives new values an expiry time. */
bool msy_row_write_expires(const struct msy_row_write *write);
/* Returns true if two cells have the same bytes and items, whatever their types. */
bool msy_cell_has_bytes_of(const meshsync_cell *a, const meshsync_cell *b);
/* Returns true if `given` is what a tool with floats or microseconds makes of the stored cell.
 * `restores` is true if the write takes NaN for the stored cell's missing items, and `floats` if
 * the input had floats, whose decimals show all their binary digits. */
bool msy_cell_is_less_exact(const meshsync_cell *stored, const meshsync_cell *given, bool restores,
                            bool floats);
/* Returns false if that holds for no stored cell. */
bool msy_cell_may_be_less_exact(const meshsync_cell *given);
/* Sets *same if a load can skip the row in table->stored, which was just read from `entry`.
 * Also restores the cells of the write that its source could not express. */
meshsync_status msy_row_is_unchanged(const struct msy_row_write *write, const struct msy_view *view,
                                     const meshsync_entry *entry, bool *same,
                                     meshsync_error *error);
/* Sets *same if any write to a table stored by column can skip the cell at `place` of that row. */
meshsync_status msy_field_is_unchanged(const struct msy_row_write *write, uint32_t place,
                                       const meshsync_cell *cell, bool *same,
                                       meshsync_error *error);

#endif
