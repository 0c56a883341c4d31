/* SPDX-License-Identifier: Apache-2.0 */
/* The values of a column: all of them, or a Bernoulli sample whose rate halves whenever it is full.
 * Samples exist only in memory. Without memory a sample empties itself, which `seen` reveals. */
#ifndef MSY_ML_PROFILE_SAMPLE_H
#define MSY_ML_PROFILE_SAMPLE_H

#include "ml/common/common.h"

/* All zeros is an empty sample. */
struct msy_sample {
    uint64_t *words; /* Owned. */
    size_t width;    /* Words per item. */
    size_t count;
    size_t capacity;
    uint64_t seen; /* Number of items that the sample stands for. */
    uint64_t random;
    uint32_t level; /* An item is kept with probability 2^-level. */
};

/* The output function of SplitMix64. It maps 0 to 0. */
static inline uint64_t msy_sample_mix(uint64_t bits)
{
    bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
    return bits ^ bits >> 31;
}

static inline uint64_t msy_sample_random(uint64_t *state)
{
    return msy_sample_mix(*state += UINT64_C(0x9e3779b97f4a7c15));
}

/* Adds an item `times` times, and keeps at most `most` items. All items have the same width. */
void msy_sample_add(struct msy_sample *sample, const void *item, size_t width, uint64_t times,
                    size_t most);
void msy_sample_merge(struct msy_sample *sample, const struct msy_sample *other, size_t most);
void msy_sample_clear(struct msy_sample *sample);

#endif
