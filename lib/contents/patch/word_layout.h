/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the floats in a run of bytes from its statistics: the byte with the exponent takes few
 * values, and the others many. A wrong guess only costs space. */
#ifndef MSY_PATCH_WORD_LAYOUT_H
#define MSY_PATCH_WORD_LAYOUT_H

#include <endian.h>

#include "base/buf.h"

struct msy_word_layout {
    uint8_t width; /* Bytes in a little-endian word: 1, 2 or 4. */
    uint8_t lead;  /* Bytes before the first whole word. */
    uint8_t shift; /* The bits below a word's group, which are usually its mantissa. */
};
struct msy_word_layout msy_word_layout_guess(meshsync_bytes bytes);

/* Callers pass a constant width, so that each width gets loops of its own. Without the optimizer,
 * that would only triple the stack frames. */
#ifdef __OPTIMIZE__
#define MSY_WORD_INLINE __attribute__((always_inline)) static inline
#else
#define MSY_WORD_INLINE static inline
#endif

MSY_WORD_INLINE uint32_t msy_word_get(const uint8_t *words, size_t index, size_t width)
{
    uint16_t half = 0;
    uint32_t full = 0;
    if (width == 1) {
        return words[index];
    }
    if (width == 2) {
        memcpy(&half, words + 2 * index, 2);
        return le16toh(half);
    }
    memcpy(&full, words + 4 * index, 4);
    return le32toh(full);
}

MSY_WORD_INLINE void msy_word_put(uint8_t *words, size_t index, size_t width, uint32_t word)
{
    const uint32_t stored = htole32(word);
    memcpy(words + width * index, &stored, width);
}

/* The sign does not say how far a word moves, so it is no part of the group. */
MSY_WORD_INLINE uint8_t msy_word_group(uint32_t word, size_t width, uint32_t shift)
{
    return (uint8_t)((word & ((UINT32_C(1) << (8 * width - 1)) - 1)) >> shift);
}

#endif
