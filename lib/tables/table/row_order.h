/* SPDX-License-Identifier: Apache-2.0 */
/* The order in which the max and min views compare concurrent rows. */
#ifndef MSY_TABLE_ROW_ORDER_H
#define MSY_TABLE_ROW_ORDER_H

#include "table/cell_type.h"

/* Compares two rows cell by cell. A missing value is least, and numbers compare by their value. */
int msy_row_compare(const meshsync_cell *a, const meshsync_cell *b, size_t count);

#endif
