/* SPDX-License-Identifier: Apache-2.0 */
/* Writes cells as text. meshsync_cell_text() and meshsync_cell_json() describe the two forms. The
 * functions append to a buffer, and return E_INVALID for a malformed cell or the buffer's error. */
#ifndef MSY_TABLE_CELL_TEXT_H
#define MSY_TABLE_CELL_TEXT_H

#include "table/cell_type.h"

/* Appends the canonical text of a cell, which is its key in a table without a typed key. Returns
 * E_TYPE for a missing value, NaN, a vector, a list, or JSON that is null, an array or an
 * object. */
meshsync_status msy_cell_text(const meshsync_cell *cell, struct msy_buf *out);
meshsync_status msy_cell_json(const meshsync_cell *cell, struct msy_buf *out);
/* Like msy_cell_json(), but returns E_TYPE for a value that JSON lacks, such as a time or NaN. */
meshsync_status msy_cell_json_exact(const meshsync_cell *cell, struct msy_buf *out);

/* Writes a cell for an error message, escaped and shortened to fit. Returns out. */
enum { MSY_CELL_DESCRIPTION_BYTES = 48 };
const char *msy_cell_describe(const meshsync_cell *cell, char out[MSY_CELL_DESCRIPTION_BYTES]);

#endif
