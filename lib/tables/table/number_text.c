/* SPDX-License-Identifier: Apache-2.0 */
/* Converts numbers to and from base 10. The C library only ever parses digits with an exponent, and
 * only the digits of its output are used, so the locale has no effect. */
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/json_scan.h"
#include "table/number.h"
#include "table/row_batch.h"

/* An exponent saturates here, far beyond any type's range and the number of digits in a value. */
enum { NUMBER_EXPONENT_MAX = 100000000 };

/* Reads a number that is known to be well formed. Any bytes between digits are the decimal
 * point. */
static void number_read(meshsync_bytes text, struct msy_number *number)
{
    int64_t exponent = 0;
    size_t at = text.data[0] == '-' ? 1 : 0;
    number->negative = at == 1;
    number->approximate = false;
    number->count = 0;
    for (; at < text.len && (text.data[at] | 0x20) != 'e'; at++) {
        char digit = (char)text.data[at];
        if (digit < '0' || digit > '9') {
            number->approximate = true;
            continue;
        }
        exponent -= number->approximate;
        if (number->count == MSY_NUMBER_DIGITS_MAX) {
            exponent += 1;
            if (digit != '0') {
                number->digits[MSY_NUMBER_DIGITS_MAX - 1] = '1';
            }
        } else if (number->count > 0 || digit != '0') {
            number->digits[number->count++] = digit;
        }
    }
    if (at < text.len) {
        int64_t written = 0;
        bool minus = text.data[at + 1] == '-';
        for (at += minus || text.data[at + 1] == '+' ? 2 : 1; at < text.len; at++) {
            written = written < NUMBER_EXPONENT_MAX ? written * 10 + text.data[at] - '0' : written;
        }
        exponent += minus ? -written : written;
        number->approximate = true;
    }
    for (; number->count > 0 && number->digits[number->count - 1] == '0'; number->count--) {
        exponent += 1;
    }
    exponent = exponent > NUMBER_EXPONENT_MAX ? NUMBER_EXPONENT_MAX : exponent;
    exponent = exponent < -NUMBER_EXPONENT_MAX ? -NUMBER_EXPONENT_MAX : exponent;
    number->exponent = number->count == 0 ? 0 : (int32_t)exponent;
}

bool msy_number_parse(meshsync_bytes text, struct msy_number *number)
{
    if (!msy_json_is_number((const char *)text.data, text.len)) {
        return false;
    }
    number_read(text, number);
    return true;
}

static const double number_powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                       1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                       1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};

/* The double that is nearest to a number's magnitude. The three distances are exact, and share a
 * scale. */
struct number_nearest {
    double value;
    int64_t excess; /* The double minus the number. */
    int64_t step;   /* Between neighbouring doubles. */
    int64_t unit;   /* Of the number's last digit. */
};

/* Corrects a floating division by its remainder, which is small enough to be computed modulo 2^64.
 * Returns false unless the number is a fraction of 16 to 19 digits and of an ordinary size. */
static bool number_find_nearest(const struct msy_number *number, struct number_nearest *nearest)
{
    enum { ERROR_STEPS_MAX = 4 }; /* The estimate is rounded twice. */
    const uint64_t hidden = UINT64_C(1) << (DBL_MANT_DIG - 1);
    const int32_t places = -number->exponent;
    uint64_t digits = 0, bits = 0;
    if (number->count <= DBL_DIG || number->count > 19 || places < 1 || places > 22) {
        return false;
    }
    for (int32_t i = 0; i < number->count; i++) {
        digits = digits * 10 + (uint64_t)(number->digits[i] - '0');
    }
    const double estimate = (double)digits / number_powers[places];
    memcpy(&bits, &estimate, sizeof bits);
    const uint64_t fraction = bits % hidden;
    const int32_t shift = DBL_MAX_EXP + DBL_MANT_DIG - 2 - (int32_t)(bits / hidden) - places;
    /* The step changes at a power of two. */
    if (shift < 1 || fraction < ERROR_STEPS_MAX || fraction >= hidden - ERROR_STEPS_MAX) {
        return false;
    }
    nearest->unit = INT64_C(1) << shift;
    nearest->step = (int64_t)(number_powers[places] / (double)(INT64_C(1) << places));
    nearest->excess = (int64_t)((hidden + fraction) * (uint64_t)nearest->step - (digits << shift));
    /* The step is a power of five, so there is no tie. */
    for (; 2 * nearest->excess > nearest->step; bits--) {
        nearest->excess -= nearest->step;
    }
    for (; 2 * nearest->excess < -nearest->step; bits++) {
        nearest->excess += nearest->step;
    }
    memcpy(&nearest->value, &bits, sizeof bits);
    return true;
}

/* Returns the float of the given kind that is nearest to a number. */
static double number_round(const struct msy_number *number, int32_t kind)
{
    struct number_nearest nearest;
    double value = 0;
    if (FLT_EVAL_METHOD == 0 && number->count <= 15 && abs(number->exponent) <= 22) {
        /* Both operands are exact, so one operation rounds correctly. */
        for (int32_t i = 0; i < number->count; i++) {
            value = value * 10 + (number->digits[i] - '0');
        }
        value = number->exponent < 0 ? value / number_powers[-number->exponent]
                                     : value * number_powers[number->exponent];
    } else if (number_find_nearest(number, &nearest)) {
        value = nearest.value;
    } else {
        char text[MSY_NUMBER_TEXT_BYTES];
        (void)snprintf(text, sizeof text, "0%.*se%d", (int)number->count, number->digits,
                       (int)number->exponent);
        value = strtod(text, NULL);
    }
    /* Narrow floats are rounded from the double, as they are if the application parses the text. */
    return msy_float_round(kind, number->negative ? -value : value);
}

static void number_from_float(int32_t kind, double value, bool whole, struct msy_number *number)
{
    char text[DBL_MAX_10_EXP + 8];
    double size = value < 0 ? -value : value;
    if (whole && (size >= 0x1p53 || size == (double)(int64_t)size)) {
        number_read(msy_bytes(text, (size_t)snprintf(text, sizeof text, "%.0f", value)), number);
        return;
    }
    uint64_t bits = 0;
    memcpy(&bits, &value, sizeof bits);
    /* For a normal float, fewer digits than the type always preserves show up as trailing zeros. */
    int digits = kind == MESHSYNC_KIND_F8 && size >= DBL_MIN   ? DBL_DIG
                 : kind == MESHSYNC_KIND_F4 && size >= FLT_MIN ? FLT_DIG
                                                               : 1;
    do {
        size_t len = (size_t)snprintf(text, sizeof text, "%.*e", digits - 1, value);
        number_read(msy_bytes(text, len), number);
        /* A power of two is also identified by a number that is twice as far above it. */
        if (kind == MESHSYNC_KIND_F8 && digits == DBL_DIG + 1 && bits << 12 == 0 &&
            number_round(number, kind) != value) {
            char *last = strchr(text, 'e') - 1;
            *last = *last < '9' ? (char)(*last + 1) : *last;
            number_read(msy_bytes(text, len), number);
        }
    } while (digits++ < DBL_DECIMAL_DIG && number_round(number, kind) != value);
}

static void decimal_negate(uint8_t bytes[MSY_DECIMAL_BYTES])
{
    unsigned carry = 1;
    for (int i = 0; i < MSY_DECIMAL_BYTES; i++, carry >>= 8) {
        carry += (uint8_t)~bytes[i];
        bytes[i] = (uint8_t)carry;
    }
}

static void number_from_decimal(const uint8_t *bytes, uint8_t scale, struct msy_number *number)
{
    uint8_t rest[MSY_DECIMAL_BYTES];
    char text[48];
    size_t at = sizeof text;
    bool negative = bytes[MSY_DECIMAL_BYTES - 1] >= 0x80;
    memcpy(rest, bytes, sizeof rest);
    if (negative) {
        decimal_negate(rest);
    }
    for (int top = MSY_DECIMAL_BYTES - 1; top >= 0;) {
        unsigned remainder = 0;
        for (int i = top; i >= 0; i--) {
            remainder = remainder << 8 | rest[i];
            rest[i] = (uint8_t)(remainder / 10);
            remainder %= 10;
        }
        text[--at] = (char)('0' + remainder);
        while (top >= 0 && rest[top] == 0) {
            top--;
        }
    }
    number_read(msy_bytes(text + at, sizeof text - at), number);
    number->negative = negative;
    number->exponent -= number->count > 0 ? scale : 0;
}

bool msy_decimal_fits(const uint8_t bytes[MSY_DECIMAL_BYTES], uint8_t precision)
{
    static const int64_t limits[] = {1,
                                     10,
                                     100,
                                     1000,
                                     10000,
                                     100000,
                                     1000000,
                                     10000000,
                                     100000000,
                                     1000000000,
                                     10000000000,
                                     100000000000,
                                     1000000000000,
                                     10000000000000,
                                     100000000000000,
                                     1000000000000000,
                                     10000000000000000,
                                     100000000000000000,
                                     1000000000000000000};
    struct msy_number number;
    int64_t units = 0;
    if (msy_decimal_as_i8(bytes, &units)) {
        return precision >= sizeof limits / sizeof *limits ||
               (units > -limits[precision] && units < limits[precision]);
    }
    number_from_decimal(bytes, 0, &number);
    return number.count + number.exponent <= precision;
}

void msy_number_from_cell(const meshsync_cell *cell, bool whole, struct msy_number *number)
{
    if (msy_kind_is_float(cell->type.kind)) {
        number_from_float(cell->type.kind, msy_float_round(cell->type.kind, cell->real), whole,
                          number);
    } else if (cell->type.kind == MESHSYNC_KIND_DECIMAL) {
        number_from_decimal(cell->bytes.data, cell->type.scale, number);
    } else {
        char text[24];
        int len = cell->type.kind == MESHSYNC_KIND_U8
                      ? snprintf(text, sizeof text, "%" PRIu64, (uint64_t)cell->integer)
                      : snprintf(text, sizeof text, "%" PRId64, cell->integer);
        number_read(msy_bytes(text, (size_t)len), number);
    }
}

static unsigned number_digit(const struct msy_number *number, int32_t i)
{
    return i >= 0 && i < number->count ? (unsigned)(number->digits[i] - '0') : 0;
}

static const char *number_to_integer(const struct msy_number *number, meshsync_cell *cell)
{
    uint64_t size = 0;
    if (number->exponent < 0) {
        return "it has a fraction";
    }
    for (int32_t i = 0; i < number->count + number->exponent; i++) {
        if (__builtin_mul_overflow(size, 10u, &size) ||
            __builtin_add_overflow(size, number_digit(number, i), &size)) {
            return msy_out_of_range;
        }
    }
    uint64_t max = cell->type.kind == MESHSYNC_KIND_U8 ? (number->negative ? 0 : UINT64_MAX)
                                                       : (uint64_t)INT64_MAX + number->negative;
    cell->integer = (int64_t)(number->negative ? 0 - size : size);
    return size <= max && msy_integer_fits(cell->type.kind, cell->integer) ? NULL
                                                                           : msy_out_of_range;
}

static const char *number_to_decimal(const struct msy_number *number, uint8_t *bytes,
                                     meshsync_cell *cell)
{
    int32_t digits = number->count == 0 ? 0 : number->count + number->exponent + cell->type.scale;
    if (number->exponent < -cell->type.scale) {
        return "too many fractional digits";
    }
    if (digits > cell->type.precision) {
        return msy_out_of_range;
    }
    memset(bytes, 0, MSY_DECIMAL_BYTES);
    for (int32_t i = 0; i < digits; i++) {
        unsigned carry = number_digit(number, i);
        for (int j = 0; j < MSY_DECIMAL_BYTES; j++, carry >>= 8) {
            carry += bytes[j] * 10u;
            bytes[j] = (uint8_t)carry;
        }
    }
    if (number->negative) {
        decimal_negate(bytes);
    }
    cell->bytes = msy_bytes(bytes, MSY_DECIMAL_BYTES);
    return NULL;
}

static bool number_same_digits(const struct msy_number *a, const struct msy_number *b)
{
    return a->count == b->count && a->exponent == b->exponent &&
           memcmp(a->digits, b->digits, (size_t)a->count) == 0;
}

static bool number_is_float(const struct msy_number *number, const meshsync_cell *cell, bool whole)
{
    struct msy_number back;
    msy_number_from_cell(cell, whole, &back);
    return number_same_digits(&back, number);
}

static bool number_is_print(const struct msy_number *number, int32_t digits, long double value)
{
    char text[MSY_NUMBER_TEXT_BYTES];
    struct msy_number back;
    const int len = snprintf(text, sizeof text, "%.*Le", (int)digits - 1, value);
    number_read(msy_bytes(text, (size_t)len), &back);
    return number_same_digits(&back, number);
}

static enum msy_fit number_fit_by_printing(const struct msy_number *number, bool is_large)
{
    const meshsync_cell cell = {.type.kind = MESHSYNC_KIND_F8,
                                .real = number_round(number, MESHSYNC_KIND_F8)};
    if (!isfinite(cell.real) || (!number->approximate && !number_is_float(number, &cell, true))) {
        return MSY_FIT_NONE;
    }
    if (number->count <= DBL_DECIMAL_DIG && number_is_float(number, &cell, false)) {
        return MSY_FIT_EXACT;
    }
    const bool pads = is_large && number->count < DBL_DECIMAL_DIG;
    const int32_t digits = pads ? DBL_DECIMAL_DIG : number->count;
    /* Programs round a half to the even digit, or away from zero. */
    return number_is_print(number, digits, cell.real) ||
                   (!is_large && number_is_print(number, digits, cell.real * (1 + LDBL_EPSILON)))
               ? MSY_FIT_PRINTED
               : MSY_FIT_NONE;
}

enum msy_fit msy_number_fit(const struct msy_number *number)
{
    const int32_t whole = number->count + number->exponent;
    /* Here a double may lose the cents of an amount, so only the forms of C count as its print. */
    const bool is_large = whole > DBL_DIG - 2;
    struct number_nearest nearest;
    if (number->count <= DBL_DIG && whole > DBL_MIN_10_EXP &&
        whole <= (number->approximate ? DBL_MAX_10_EXP : DBL_DIG)) {
        return MSY_FIT_EXACT;
    }
    if (is_large || !number_find_nearest(number, &nearest)) {
        return number_fit_by_printing(number, is_large);
    }
    const int64_t last = number->digits[number->count - 1] - '0';
    if (2 * llabs(nearest.excess) > nearest.unit) {
        return MSY_FIT_NONE;
    }
    const int64_t above = last * nearest.unit + nearest.excess; /* From the last digit 0. */
    const bool is_shortest =
        2 * above > nearest.step && 2 * (10 * nearest.unit - above) > nearest.step;
    return is_shortest && (2 * llabs(nearest.excess) < nearest.unit || last % 2 == 0)
               ? MSY_FIT_EXACT
               : MSY_FIT_PRINTED;
}

const char *msy_number_to_cell(const struct msy_number *number, uint8_t decimal[MSY_DECIMAL_BYTES],
                               meshsync_cell *cell)
{
    if (cell->type.kind == MESHSYNC_KIND_DECIMAL) {
        return number_to_decimal(number, decimal, cell);
    }
    if (!msy_kind_is_float(cell->type.kind)) {
        return number_to_integer(number, cell);
    }
    cell->real = number_round(number, cell->type.kind);
    if (!isfinite(cell->real)) {
        return msy_out_of_range;
    }
    /* Every float kind holds the integers of three digits. JavaScript writes floats beyond 64 bits
     * as integers, with only their shortest digits. */
    int32_t whole = number->count + number->exponent;
    return number->approximate || (number->exponent >= 0 && whole <= 3) ||
                   number_is_float(number, cell, true) ||
                   (whole > 20 && number_is_float(number, cell, false))
               ? NULL
               : "it would be rounded";
}

size_t msy_number_format(const struct msy_number *number, int scale, bool scientific,
                         char out[MSY_NUMBER_TEXT_BYTES])
{
    int32_t point = number->count + number->exponent; /* The number of digits before the point. */
    int32_t exponent = 0;
    size_t len = 0;
    if (scientific ? point > 16 || point < -3
                   : point > MSY_NUMBER_DIGITS_MAX || number->exponent < -MSY_NUMBER_DIGITS_MAX) {
        exponent = point - 1;
        point = 1;
        scale = 0;
    }
    if (number->negative) {
        out[len++] = '-';
    }
    int32_t end = number->count > point + scale ? number->count : point + scale;
    for (int32_t i = point > 0 ? 0 : point - 1; i < end; i++) {
        if (i == point) {
            out[len++] = '.';
        }
        out[len++] = (char)('0' + number_digit(number, i));
    }
    if (exponent != 0) {
        len += (size_t)snprintf(out + len, MSY_NUMBER_TEXT_BYTES - len, "e%+03d", (int)exponent);
    }
    return len;
}
