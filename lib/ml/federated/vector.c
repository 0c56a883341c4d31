/* SPDX-License-Identifier: Apache-2.0 */
/* Clips rows to fixed-point integers, and masks vectors. */
#include <math.h>
#include <sodium.h>

#include "ml/federated/mechanism.h"

enum { VECTOR_BLOCK_WORDS = 1024 };

static double vector_norm(const double *row, size_t size, double factor)
{
    double squares = 0;
    for (size_t i = 0; i < size; i++) {
        squares += (row[i] * factor) * (row[i] * factor);
    }
    return sqrt(squares);
}

/* Returns true if the integers are within the norm. Privacy rests on this exact check alone. */
static bool vector_truncate(const double *row, size_t size, double factor, int32_t *out)
{
    msy_fed_wide squares = 0;
    for (size_t i = 0; i < size; i++) {
        const double scaled = row[i] * factor;
        /* The value is out of range only if another thread is changing the row. */
        out[i] = fabs(scaled) < INT32_MAX ? (int32_t)scaled : 0;
        squares += (uint64_t)((int64_t)out[i] * out[i]);
    }
    return squares <= (msy_fed_wide)MSY_FED_SCALE * MSY_FED_SCALE;
}

double msy_fed_clip(const double *row, size_t size, double clip, int32_t *out)
{
    const double norm = vector_norm(row, size, 1);
    double factor = isfinite(norm) ? MSY_FED_SCALE / fmax(norm, clip)
                                   : MSY_FED_SCALE / vector_norm(row, size, 0x1p-600) * 0x1p-600;
    /* Rounding can leave the row slightly too long. The last attempt would scale it to zero. */
    for (int exponent = -40; !vector_truncate(row, size, factor, out); exponent += 4) {
        factor *= 1 - ldexp(1, exponent);
    }
    return norm;
}

void msy_fed_mask(uint64_t *vector, size_t words, const uint8_t seed[MSY_FED_SEED_BYTES])
{
    static const uint8_t zeros[VECTOR_BLOCK_WORDS * 8] = {0};
    uint64_t block[VECTOR_BLOCK_WORDS];
    for (size_t at = 0; at < words; at += VECTOR_BLOCK_WORDS) {
        const size_t count = words - at < VECTOR_BLOCK_WORDS ? words - at : VECTOR_BLOCK_WORDS;
        (void)crypto_stream_chacha20_xor_ic((uint8_t *)block, zeros, count * 8, zeros, at / 8,
                                            seed);
        for (size_t i = 0; i < count; i++) {
            msy_fed_add(&vector[at + i], le64toh(block[i]));
        }
    }
    sodium_memzero(block, sizeof block);
}
