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

/* Rounds to a float kind. The result may overflow to an infinity. */
double msy_float_round(int32_t kind, double value);
/* Returns true if `integer` is in the range of a kind that is held in that member. */
bool msy_integer_fits(int32_t kind, int64_t integer);
/* Returns true if the bytes of a decimal have at most `precision` digits. */
bool msy_decimal_fits(const uint8_t bytes[MSY_DECIMAL_BYTES], uint8_t precision);

enum {
    /* The rounding of a double depends on at most 768 digits, and on whether more follow. */
    MSY_NUMBER_DIGITS_MAX = 770,
    MSY_NUMBER_TEXT_BYTES = MSY_NUMBER_DIGITS_MAX + 32
};

/* A finite number in base 10: digits * 10^exponent. */
struct msy_number {
    int32_t count; /* 0 for zero. The first and the last digit are not 0. */
    int32_t exponent;
    bool negative;
    bool approximate; /* It was written with a fraction or an exponent, as floats are. */
    char digits[MSY_NUMBER_DIGITS_MAX];
};

/* Returns false unless the whole text is a JSON number. */
bool msy_number_parse(meshsync_bytes text, struct msy_number *number);
/* Gets the value of an integer, a decimal or a finite float. A float gives the fewest digits that
 * identify it among its kind, except that an integral float gives all its digits if `whole` is
 * set. */
void msy_number_from_cell(const meshsync_cell *cell, bool whole, struct msy_number *number);
/* Sets the value of a cell whose type is an integer, a float or a decimal. Only an approximate
 * number is rounded, and only to a float. Returns NULL, or the reason why the number does not
 * fit. */
const char *msy_number_to_cell(const struct msy_number *number, uint8_t decimal[MSY_DECIMAL_BYTES],
                               meshsync_cell *cell);
/* How a double holds a number. */
enum msy_fit {
    MSY_FIT_NONE,    /* It would lose digits. */
    MSY_FIT_PRINTED, /* The number is the double as %.17g or the like prints it. */
    MSY_FIT_EXACT    /* The shortest text of the double denotes the same number. */
};
enum msy_fit msy_number_fit(const struct msy_number *number);
/* Writes a number with at least `scale` fractional digits, and returns the length. With
 * `scientific`, very small and very large numbers have an exponent, as in Python. */
size_t msy_number_format(const struct msy_number *number, int scale, bool scientific,
                         char out[MSY_NUMBER_TEXT_BYTES]);

/* Conversions return this very pointer for a value that its type cannot hold. */
extern const char msy_out_of_range[];

#endif
