/* SPDX-License-Identifier: Apache-2.0 */
/* Exact operations on the numbers in cells, independent of the locale. */
#ifndef MSY_TABLE_NUMBER_H
#define MSY_TABLE_NUMBER_H

#include "table/cell_type.h"

double msy_half_to_double(uint16_t half);
/* Rounds to the nearest float16, with ties to even. Overflow gives an infinity. */
uint16_t msy_half_from_double(double value);

/* Reads a little-endian element of a numeric kind, which need not be aligned, as a scalar cell. */
void msy_element_read(int32_t kind, const uint8_t *in, meshsync_cell *cell);
/* Writes a numeric scalar cell as msy_kind_bytes() little-endian bytes. */
void msy_element_write(const meshsync_cell *cell, uint8_t *out);

#endif
