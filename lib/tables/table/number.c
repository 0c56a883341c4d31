/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the binary forms of numbers: float16, the elements of vectors, and integer ranges. */
#include "table/number.h"

double msy_half_to_double(uint16_t half)
{
    uint64_t exponent = half >> 10 & 0x1f;
    uint64_t fraction = half & 0x3ffu;
    double value = (double)fraction * 0x1p-24;
    if (exponent != 0) {
        uint64_t bits = (exponent == 0x1f ? 0x7ff : exponent + 1008) << 52 | fraction << 42;
        memcpy(&value, &bits, sizeof value);
    }
    return (half & 0x8000) != 0 ? -value : value;
}

uint16_t msy_half_from_double(double value)
{
    uint64_t bits = 0;
    memcpy(&bits, &value, sizeof bits);
    uint64_t sign = bits >> 48 & 0x8000;
    uint64_t fraction = bits & ((UINT64_C(1) << 52) - 1);
    int exponent = (int)(bits >> 52 & 0x7ff) - 1023;
    if (exponent > 15) {
        return (uint16_t)(sign | (exponent == 1024 && fraction != 0 ? 0x7e00 : 0x7c00));
    }
    if (exponent < -25) {
        return (uint16_t)sign;
    }
    int shift = exponent < -14 ? 28 - exponent : 42;
    fraction |= UINT64_C(1) << 52;
    uint64_t kept = fraction >> shift;
    uint64_t rest = fraction - (kept << shift);
    uint64_t tie = UINT64_C(1) << (shift - 1);
    kept += rest > tie || (rest == tie && (kept & 1) != 0);
    /* The implicit bit and a carry from rounding both add to the exponent. */
    return (uint16_t)(sign | ((exponent < -14 ? 0 : (uint64_t)(exponent + 14) << 10) + kept));
}

double msy_float_round(int32_t kind, double value)
{
    return kind == MESHSYNC_KIND_F8   ? value
           : kind == MESHSYNC_KIND_F4 ? (double)(float)value
                                      : msy_half_to_double(msy_half_from_double(value));
}

/* Compilers turn these expressions into single loads and stores. */
static uint32_t element_get32(const uint8_t *in)
{
    return in[0] | (uint32_t)in[1] << 8 | (uint32_t)in[2] << 16 | (uint32_t)in[3] << 24;
}

static void element_put32(uint8_t *out, uint32_t bits)
{
    out[0] = (uint8_t)bits;
    out[1] = (uint8_t)(bits >> 8);
    out[2] = (uint8_t)(bits >> 16);
    out[3] = (uint8_t)(bits >> 24);
}

void msy_element_read(int32_t kind, const uint8_t *in, meshsync_cell *cell)
{
    uint32_t bytes = msy_kind_bytes(kind);
    uint64_t bits = bytes == 8   ? element_get32(in) | (uint64_t)element_get32(in + 4) << 32
                    : bytes == 4 ? element_get32(in)
                    : bytes == 2 ? in[0] | (uint32_t)in[1] << 8
                                 : in[0];
    *cell = (meshsync_cell){.type.kind = kind};
    switch (kind) {
    case MESHSYNC_KIND_I1: cell->integer = (int64_t)(bits ^ 0x80) - 0x80; break;
    case MESHSYNC_KIND_I2: cell->integer = (int16_t)bits; break;
    case MESHSYNC_KIND_I4: cell->integer = (int32_t)bits; break;
    case MESHSYNC_KIND_F2: cell->real = msy_half_to_double((uint16_t)bits); break;
    case MESHSYNC_KIND_F4: {
        uint32_t low = (uint32_t)bits;
        float single = 0;
        memcpy(&single, &low, sizeof single);
        cell->real = single;
        break;
    }
    case MESHSYNC_KIND_F8: memcpy(&cell->real, &bits, sizeof bits); break;
    default: cell->integer = (int64_t)bits; break;
    }
}

void msy_element_write(const meshsync_cell *cell, uint8_t *out)
{
    uint32_t bytes = msy_kind_bytes(cell->type.kind);
    uint64_t bits = (uint64_t)cell->integer;
    if (cell->type.kind == MESHSYNC_KIND_F8) {
        memcpy(&bits, &cell->real, sizeof bits);
    } else if (cell->type.kind == MESHSYNC_KIND_F4) {
        float single = (float)cell->real;
        uint32_t low = 0;
        memcpy(&low, &single, sizeof low);
        bits = low;
    } else if (cell->type.kind == MESHSYNC_KIND_F2) {
        bits = msy_half_from_double(cell->real);
    }
    if (bytes >= 4) {
        element_put32(out, (uint32_t)bits);
        if (bytes == 8) {
            element_put32(out + 4, (uint32_t)(bits >> 32));
        }
        return;
    }
    out[0] = (uint8_t)bits;
    if (bytes == 2) {
        out[1] = (uint8_t)(bits >> 8);
    }
}

bool msy_integer_fits(int32_t kind, int64_t integer)
{
    switch (kind) {
    case MESHSYNC_KIND_BOOL: return integer == 0 || integer == 1;
    case MESHSYNC_KIND_I1: return integer >= INT8_MIN && integer <= INT8_MAX;
    case MESHSYNC_KIND_I2: return integer >= INT16_MIN && integer <= INT16_MAX;
    case MESHSYNC_KIND_I4:
    case MESHSYNC_KIND_DATE: return integer >= INT32_MIN && integer <= INT32_MAX;
    case MESHSYNC_KIND_U1: return integer >= 0 && integer <= UINT8_MAX;
    case MESHSYNC_KIND_U2: return integer >= 0 && integer <= UINT16_MAX;
    case MESHSYNC_KIND_U4: return integer >= 0 && integer <= UINT32_MAX;
    case MESHSYNC_KIND_I8:
    case MESHSYNC_KIND_U8: return true;
    case MESHSYNC_KIND_TIME_OF_DAY: return integer >= 0 && integer < INT64_C(86400000000);
    default: return integer != INT64_MIN; /* numpy would read this time or duration as missing. */
    }
}
