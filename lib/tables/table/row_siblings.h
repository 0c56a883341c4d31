/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a partial write keep the concurrent edits of a row whose siblings have no stamps. */
#ifndef MSY_TABLE_ROW_SIBLINGS_H
#define MSY_TABLE_ROW_SIBLINGS_H

#include "table/row_write.h"

/* The transaction's view must have just read the row, which has siblings, into table->stored. This
 * adds the other siblings' edits of the cells that the write keeps, and sets *due_ms to the expiry
 * time of the result if the write keeps that. Returns E_STATE if one of them is in conflict. */
meshsync_status msy_row_merge_siblings(const struct msy_row_write *write, uint64_t *due_ms,
                                       meshsync_error *error);

#endif
