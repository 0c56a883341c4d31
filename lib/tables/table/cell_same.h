/* SPDX-License-Identifier: Apache-2.0 */
/* Compares cells by value, whichever program encoded them. */
#ifndef MSY_TABLE_CELL_SAME_H
#define MSY_TABLE_CELL_SAME_H

#include "table/arena.h"
#include "table/cell_type.h"

/* Like msy_cell_equal(), but the NaNs in vectors are equal too, and JSON may differ in spaces,
 * escapes, the order of members and the spelling of floats. A missing `given` matches JSON's null,
 * which most readers return as missing. Returns E_NO_MEMORY or OK. */
meshsync_status msy_cell_same(const meshsync_cell *stored, const meshsync_cell *given,
                              struct msy_arena *arena, bool *same);

#endif
