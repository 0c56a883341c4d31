/* SPDX-License-Identifier: Apache-2.0 */
/* Steps through two sorted arrays of buckets, in which keys may repeat. */
#ifndef MSY_ML_PROFILE_WALK_H
#define MSY_ML_PROFILE_WALK_H

#include "ml/profile/histogram.h"

struct msy_walk {
    const struct msy_bucket *items[2];
    size_t lengths[2];
    uint64_t sizes[2];
    size_t at[2];
    uint64_t key;
    uint64_t counts[2]; /* Of the current key. */
    uint64_t below[2];  /* Of all earlier keys. */
};

static inline bool msy_walk_next(struct msy_walk *walk)
{
    uint64_t key = UINT64_MAX;
    for (size_t i = 0; i < 2; i++) {
        if (walk->at[i] < walk->lengths[i] && walk->items[i][walk->at[i]].key < key) {
            key = walk->items[i][walk->at[i]].key;
        }
    }
    for (size_t i = 0; i < 2; i++) {
        walk->below[i] += walk->counts[i];
        walk->counts[i] = 0;
        while (walk->at[i] < walk->lengths[i] && walk->items[i][walk->at[i]].key == key) {
            walk->counts[i] += walk->items[i][walk->at[i]++].count;
        }
    }
    walk->key = key;
    return walk->counts[0] + walk->counts[1] > 0;
}

#endif
