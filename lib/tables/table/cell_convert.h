/* SPDX-License-Identifier: Apache-2.0 */
/* Validates cells, and converts them to a column's type without changing their value. */
#ifndef MSY_TABLE_CELL_CONVERT_H
#define MSY_TABLE_CELL_CONVERT_H

#include "table/arena.h"
#include "table/cell_type.h"

/*
 * Validates a cell, which may come from the application, and converts it to a valid type. A missing
 * value stays missing, and JSON's null becomes missing unless the type is "json". *out keeps the
 * cell's name, and points into the cell's memory or the arena. `out` may be `cell`. Each item of a
 * list is converted by its own type, so the items of an input list may have different types.
 *
 * Returns E_INVALID for a malformed cell, E_TYPE if the value does not fit, or E_NO_MEMORY. The
 * message has no key or column, as in: 300 does not fit u1: out of range
 */
meshsync_status msy_cell_convert(const meshsync_cell *cell, const meshsync_type *type,
                                 struct msy_arena *arena, meshsync_cell *out,
                                 meshsync_error *error);

/* Implements meshsync_cell_parse() for a valid scalar type. */
meshsync_status msy_cell_parse(meshsync_bytes text, const meshsync_type *type,
                               uint8_t decimal[MSY_DECIMAL_BYTES], meshsync_cell *cell,
                               meshsync_error *error);

/* Compares the types and values of two valid cells. Floats are compared by their bits, except that
 * all scalar NaNs are equal. */
bool msy_cell_equal(const meshsync_cell *a, const meshsync_cell *b);
/* Like msy_cell_convert(), but does not round floats. `out` must differ from `cell`. */
meshsync_status msy_cell_convert_exact(const meshsync_cell *cell, const meshsync_type *type,
                                       struct msy_arena *arena, meshsync_cell *out,
                                       meshsync_error *error);

#endif
