/* SPDX-License-Identifier: Apache-2.0 */
/* One column of a query view, and its optional index. A row has the same slot in all columns. */
#ifndef MSY_ML_QUERY_COLUMN_H
#define MSY_ML_QUERY_COLUMN_H

#include "ml/query/term.h"

/* Values are kept in blocks, because realloc() would leave copies that an erasure cannot reach. */
enum { MSY_BLOCK_ROWS = 256 };

struct msy_column {
    char *name;
    meshsync_type type; /* All zeros if each value has its own type. */
    uint32_t length;    /* The number of elements if the slots hold sketches, or 0 for terms. */
    uint32_t key_part;  /* For column i of the key, i + 1. Otherwise 0. */
    size_t place;       /* The position of the cell in the last row. */
    bool declared, clashes;
    bool items;        /* True if each term holds the items of a list. */
    bool takes_bounds; /* True once it is known to have no ordered categories. */
    bool indexed;
    bool used, added;      /* True if the current query needs the column, and if it has added it. */
    uint32_t named, unfit; /* The numbers of rows that have a cell, and an unfit one. */

    size_t stride; /* The size of a slot. */
    uint8_t **blocks;
    size_t blocks_count, blocks_cap;
    uint64_t bytes;  /* The size of the blocks and of the terms' own bytes. */
    uint32_t *order; /* The index: slots in order of term and slot. NULL until it is built. */
    size_t order_count, order_cap;
};

static inline void *msy_column_at(const struct msy_column *column, uint32_t slot)
{
    return column->blocks[slot / MSY_BLOCK_ROWS] + slot % MSY_BLOCK_ROWS * column->stride;
}

/* Adds a block of zeroed slots. */
meshsync_status msy_column_grow(struct msy_column *column, meshsync_error *error);
/* Overwrites and frees all values and the index. */
void msy_column_clear(struct msy_column *column);
/* Returns the number of index entries before (term, slot). Use slot 0 or UINT32_MAX for a bound. */
size_t msy_column_rank(const struct msy_column *column, const struct msy_term *term, uint32_t slot);
/* These two update the index. They reorder `slots`, which needs capacity for 2 * count. */
meshsync_status msy_column_insert(struct msy_column *column, uint32_t *slots, size_t count,
                                  meshsync_error *error);
void msy_column_remove(struct msy_column *column, uint32_t *slots, size_t count);

#endif
