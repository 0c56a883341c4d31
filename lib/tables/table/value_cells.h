/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads values that have no layout as cells: plain values, JSON and msgpack. The cells point into
 * the value or the arena. The functions return E_TYPE, with a message that names the member but not
 * the key, for a value that is malformed or has no exact cell. They may also return E_NO_MEMORY.
 *
 * msgpack gives bool, i8, u8 (above INT64_MAX), f8, str, bytes, time (time_ns if it has
 * nanoseconds), a vector for an ARRAY, a list for an array whose items have a common type, and
 * otherwise "json".
 */
#ifndef MSY_TABLE_VALUE_CELLS_H
#define MSY_TABLE_VALUE_CELLS_H

#include "table/arena.h"
#include "table/cell_type.h"

/* Cells in an arena. */
struct msy_cells {
    meshsync_cell *items;
    size_t count;
};

/* Returns true if the value is a JSON object or a msgpack map, judging by its first byte. */
bool msy_value_is_object(const meshsync_value *value);
/*
 * Reads the members of an object as named cells, in their stored order. A repeated name is an
 * error. A null is a missing value. All other members of a JSON object are "json" cells, so that no
 * digit is lost: pass each to msy_cell_convert() if its column is declared, and to msy_cell_infer()
 * otherwise.
 */
meshsync_status msy_cells_from_object(const meshsync_value *value, struct msy_arena *arena,
                                      struct msy_cells *cells, meshsync_error *error);
/* Reads the items of a msgpack array, or of a ROW value, as cells without names. The first item of
 * a ROW is its version. */
meshsync_status msy_cells_from_array(meshsync_bytes msgpack, struct msy_arena *arena,
                                     struct msy_cells *cells, meshsync_error *error);
/* Reads any value, such as a map field, as one cell without a name. A JSON value gives a "json"
 * cell. */
meshsync_status msy_cell_from_value(const meshsync_value *value, struct msy_arena *arena,
                                    meshsync_cell *cell, meshsync_error *error);

/* Gets the nearest JSON of a msgpack value, for checking rules. NaN becomes `nan_as` (0: null), an
 * infinity the largest float, and a part that is no cell {}. Other cells have the form of
 * msy_cell_json(). */
meshsync_status msy_msgpack_nearest_json(meshsync_bytes msgpack, double nan_as,
                                         struct msy_arena *arena, meshsync_bytes *json);

/* Gives a "json" cell the type that its text suggests: missing, bool, i8, u8, f8, str or a list of
 * one of them. Objects, mixed arrays and integers beyond 64 bits stay "json". Other cells are left
 * as they are. */
meshsync_status msy_cell_infer(meshsync_cell *cell, struct msy_arena *arena, meshsync_error *error);

#endif
