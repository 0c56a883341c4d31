/* SPDX-License-Identifier: Apache-2.0 */
/* LtHash, the homomorphic digest declared in secure/crypto.h. The loops are written so that gcc and
 * clang vectorise them at -O2. */
#include <string.h>

#include "secure/crypto.h"
#include "secure/hash_kernels.h"

enum { LTHASH_SUMS = MSY_LTHASH_BYTES / 2 };

static inline uint16_t lthash_load(const uint8_t *bytes)
{
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    uint16_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
#else
    return (uint16_t)(bytes[0] | bytes[1] << 8);
#endif
}

static inline void lthash_store(uint8_t *bytes, uint16_t value)
{
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    memcpy(bytes, &value, sizeof value);
#else
    bytes[0] = (uint8_t)value;
    bytes[1] = (uint8_t)(value >> 8);
#endif
}

void msy_lthash_update_with(enum msy_hash_kernel kernel, struct msy_lthash *sum,
                            const struct msy_lthash_element *elements, size_t count, int16_t factor)
{
    uint8_t stream[MSY_LTHASH_BYTES];
    uint8_t *restrict sums = sum->sums;
    if (count == 0 || msy_lthash_avx2(kernel, sum, elements, count, factor)) {
        return;
    }
    for (size_t k = 0; k < count; k++) {
        msy_stream(stream, sizeof stream, elements[k].key, elements[k].nonce);
        for (size_t i = 0; i < LTHASH_SUMS; i++) {
            unsigned term = (unsigned)factor * lthash_load(stream + 2 * i);
            lthash_store(sums + 2 * i, (uint16_t)(lthash_load(sums + 2 * i) + term));
        }
    }
}

void msy_lthash_update(struct msy_lthash *sum, const struct msy_lthash_element *elements,
                       size_t count, int16_t factor)
{
    msy_lthash_update_with(msy_hash_kernel_best(), sum, elements, count, factor);
}

static void lthash_update(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12],
                          int16_t factor)
{
    struct msy_lthash_element element;
    memcpy(element.key, key, sizeof element.key);
    memcpy(element.nonce, nonce, sizeof element.nonce);
    msy_lthash_update(sum, &element, 1, factor);
}

void msy_lthash_add(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12])
{
    lthash_update(sum, key, nonce, 1);
}

void msy_lthash_remove(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12])
{
    lthash_update(sum, key, nonce, -1);
}

static void lthash_merge(uint8_t *restrict sums, const uint8_t *restrict others)
{
    for (size_t i = 0; i < LTHASH_SUMS; i++) {
        unsigned value = lthash_load(sums + 2 * i) + (unsigned)lthash_load(others + 2 * i);
        lthash_store(sums + 2 * i, (uint16_t)value);
    }
}

void msy_lthash_merge(struct msy_lthash *sum, const struct msy_lthash *other)
{
    lthash_merge(sum->sums, other->sums);
}
