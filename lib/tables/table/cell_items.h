/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the structure of a cell, and iterates over the items of a list, a vector or a JSON
 * array. */
#ifndef MSY_TABLE_CELL_ITEMS_H
#define MSY_TABLE_CELL_ITEMS_H

#include "base/json_scan.h"
#include "table/arena.h"
#include "table/cell_type.h"

/* Returns NULL, or the reason why a cell is malformed. The items of a list are not checked. Unlike
 * a column's type, a cell's type may have an empty dimension, and a list may have any kind. */
const char *msy_cell_check(const meshsync_cell *cell);

/* Checks a map whose items are valid. Returns E_TYPE for a key that is missing, repeated or without
 * a value, or E_NO_MEMORY. */
meshsync_status msy_map_check(const meshsync_cell *map, struct msy_arena *arena);

/* Returns true if a cell is missing, or if it and all its items are valid and have exactly this
 * type. The names of members are not compared. */
bool msy_cell_has_type(const meshsync_cell *cell, const meshsync_type *type,
                       struct msy_arena *arena);

/* Copies valid cells with their bytes and items, and adds the size to *bytes. Only the names of
 * members are copied. Returns NULL if memory runs out. */
meshsync_cell *msy_cells_copy(struct msy_arena *arena, size_t *bytes, const meshsync_cell *cells,
                              size_t count);

struct msy_items {
    const meshsync_cell *cell;
    struct msy_json_span json;
    size_t count;
    size_t at;
};

/* Starts to iterate over a checked cell. Returns false if it is not a sequence. The items of a
 * vector with several dimensions are vectors, and those of a JSON array are "json" cells. */
bool msy_items_open(struct msy_items *items, const meshsync_cell *cell);
/* Returns false after the last item. */
bool msy_items_next(struct msy_items *items, meshsync_cell *item);

#endif
