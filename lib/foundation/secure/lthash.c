/* SPDX-License-Identifier: Apache-2.0 */
/* LtHash, the homomorphic digest declared in secure/crypto.h. The loops are written so that gcc and
 * clang vectorise them at -O2. */
#include <string.h>

#include "secure/crypto.h"
#include "secure/hash_kernels.h"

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
