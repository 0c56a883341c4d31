/* SPDX-License-Identifier: Apache-2.0 */
/* The hooks with which an undo restores single cells of rows. Their user is the space object. */
#ifndef MSY_TABLE_UNDO_CELLS_H
#define MSY_TABLE_UNDO_CELLS_H

#include "undo/rows.h"

extern const struct msy_undo_row_hooks msy_undo_cells;

#endif
