/* SPDX-License-Identifier: Apache-2.0 */
/* A histogram that counts 64-bit keys by `key >> shift`. The shift is always the least that leaves
 * at most MESHSYNC_PROFILE_BUCKETS_MAX buckets, so the order of the keys does not matter. */
#ifndef MSY_ML_PROFILE_HISTOGRAM_H
#define MSY_ML_PROFILE_HISTOGRAM_H

#include <meshsync/profile.h>

#include "ml/common/common.h"

struct msy_bucket {
    uint64_t key; /* Already shifted. */
    uint64_t count;
};

/* All zeros is an empty histogram. */
struct msy_histogram {
    struct msy_bucket *slots; /* An owned hash table. A count of 0 marks a free slot. */
    uint32_t slots_count;
    uint32_t used;
    uint32_t shift;
};

/* The buckets of a histogram in ascending order. */
struct msy_buckets {
    struct msy_bucket items[MESHSYNC_PROFILE_BUCKETS_MAX];
    uint32_t count;
    uint32_t shift;
};

/* Makes room for `more` new keys. Returns false if out of memory. */
bool msy_histogram_reserve(struct msy_histogram *histogram, uint32_t more);
/* Adding and merging need reserved room. Adding returns true if the key is certainly a repeat. */
bool msy_histogram_add(struct msy_histogram *histogram, uint64_t key, uint64_t count);
void msy_histogram_merge(struct msy_histogram *histogram, const struct msy_histogram *other);
/* Returns the count of the key's bucket. The histogram must not be empty. */
uint64_t msy_histogram_count(const struct msy_histogram *histogram, uint64_t key);
/* Copies the buckets in any order, and returns their number. */
uint32_t msy_histogram_collect(const struct msy_histogram *histogram, struct msy_bucket *out);
/* Orders buckets for qsort(). */
int msy_histogram_compare(const void *left, const void *right);
/* Uses the larger of `shift` and the histogram's own. */
void msy_histogram_sort(const struct msy_histogram *histogram, uint32_t shift,
                        struct msy_buckets *buckets);

/* Maps a double to a key that sorts in the same order. */
static inline uint64_t msy_histogram_key(double number)
{
    uint64_t bits;
    memcpy(&bits, &number, sizeof bits);
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

static inline double msy_histogram_number(uint64_t key)
{
    const uint64_t bits = key >> 63 != 0 ? key & UINT64_MAX >> 1 : ~key;
    double number;
    memcpy(&number, &bits, sizeof number);
    return number;
}

#endif
