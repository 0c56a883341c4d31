/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets meshnode's SQL continue a scan in batches that hold only some cells of each row.
 *
 * A batch holds regular rows: a stored row without siblings, whose key has the table's types and
 * whose columns the caller accepts. Every other row is left to the general reader, so a batch never
 * decides what an irregular row means. Cells that are not selected are not checked.
 */
#ifndef MSY_TABLE_ROW_BATCH_H
#define MSY_TABLE_ROW_BATCH_H

#include <stdbool.h>
#include <string.h>

#include <meshsync/table.h>

enum {
    MSY_BATCH_BYTES = 48 << 10,     /* Stays in the processor's cache. */
    MSY_TUPLE_BYTES_MAX = 16 << 10, /* A longer row gains nothing from a batch. */
    MSY_TUPLE_HEAD_BYTES = 4,
    MSY_TUPLE_CELL_BYTES = 9,
    MSY_PICK_SKIP = -1,  /* The column is not selected. */
    MSY_PICK_REFUSE = -2 /* Rows that have the column are irregular. */
};

/* Selects the cells. Zero it, set all members but `plans`, and end with msy_picker_fini(). */
struct msy_picker {
    /* Returns the position of a column's cell in a tuple, or one of MSY_PICK_*. A cell has the
     * column's type. A column with items cannot be selected. */
    int (*pick)(void *user, const meshsync_column *column);
    void *user;
    int key_cells[MESHSYNC_KEY_COLUMNS_MAX]; /* Likewise for the key. A plain key is "str". */
    uint32_t cells_count;
    struct msy_batch_plans *plans;
};

struct msy_batch {
    uint32_t rows_max;      /* Set by the caller. */
    uint32_t len;           /* The size of the tuples in `data`. */
    meshsync_status status; /* What follows the tuples: more rows, E_END or a failure. */
    meshsync_error error;
    uint8_t data[MSY_BATCH_BYTES];
};

/*
 * Reads the next rows of a scan as tuples. An irregular row ends the batch, with a tuple that
 * has only its key. If that would be the first tuple and `row` is not NULL, this instead reads the
 * row as meshsync_table_next() does, and leaves the batch empty. Sets batch->status.
 */
void msy_batch_read(meshsync_table *table, meshsync_scan *scan, struct msy_picker *picker,
                    struct msy_batch *batch, meshsync_table_row *row);
void msy_picker_fini(struct msy_picker *picker);

/*
 * A tuple is unaligned, and can be moved. It has a head, the key, the cells, and then the bytes to
 * which cells refer, each followed by a zero. A cell is a byte that is 0 if it is missing, and its
 * value.
 */
struct msy_tuple_head {
    uint16_t size;
    uint16_t key_len : 15, regular : 1;
};

union msy_tuple_value {
    int64_t integer;
    double real;
    struct {
        uint32_t at, len;
    } bytes;
};

static inline struct msy_tuple_head msy_tuple_head(const uint8_t *tuple)
{
    struct msy_tuple_head head;
    memcpy(&head, tuple, sizeof head);
    return head;
}

static inline meshsync_bytes msy_tuple_key(const uint8_t *tuple)
{
    return (meshsync_bytes){tuple + MSY_TUPLE_HEAD_BYTES, msy_tuple_head(tuple).key_len};
}

/* Gets a cell of a regular row. Returns false if it is missing. */
static inline bool msy_tuple_cell(const uint8_t *tuple, int cell, union msy_tuple_value *value)
{
    const meshsync_bytes key = msy_tuple_key(tuple);
    const uint8_t *at = key.data + key.len + (size_t)cell * MSY_TUPLE_CELL_BYTES;
    memcpy(value, at + 1, sizeof *value);
    return at[0] != 0;
}

/* Returns true if cells of this type have their value in `bytes`. */
static inline bool msy_tuple_has_bytes(const meshsync_type *type)
{
    return type->dims_count > 0 || type->kind == MESHSYNC_KIND_DECIMAL ||
           (type->kind >= MESHSYNC_KIND_STR && type->kind <= MESHSYNC_KIND_JSON);
}

/* Gets the value of a decimal times 10^scale. Returns false if that does not fit. */
static inline bool msy_decimal_as_i8(const uint8_t *bytes, int64_t *units)
{
    int64_t high = 0;
    memcpy(units, bytes, sizeof *units); /* The low bytes come first. */
    memcpy(&high, bytes + sizeof *units, sizeof high);
    return high == (*units < 0 ? -1 : 0);
}

#endif
