/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a histogram's buckets in a hash table with linear probing. */
#include "ml/profile/histogram.h"

#include <stdlib.h>

static struct msy_bucket *histogram_find(const struct msy_histogram *histogram, uint64_t key)
{
    const uint64_t hash = ((key ^ key >> 32) * UINT64_C(0x9e3779b97f4a7c15)) >> 32;
    uint64_t at = (hash * histogram->slots_count) >> 32;
    while (histogram->slots[at].key != key && histogram->slots[at].count != 0) {
        at = (at + 1) & (histogram->slots_count - 1);
    }
    return &histogram->slots[at];
}

static void histogram_put(struct msy_histogram *histogram, uint64_t key, uint64_t count)
{
    struct msy_bucket *slot = histogram_find(histogram, key);
    histogram->used += slot->count == 0;
    slot->key = key;
    slot->count += count;
}

uint32_t msy_histogram_collect(const struct msy_histogram *histogram, struct msy_bucket *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < histogram->slots_count; i++) {
        if (histogram->slots[i].count != 0) {
            out[count++] = histogram->slots[i];
        }
    }
    return count;
}

bool msy_histogram_reserve(struct msy_histogram *histogram, uint32_t more)
{
    struct msy_histogram grown = {.slots_count = histogram->slots_count, .shift = histogram->shift};
    while (grown.slots_count < 4 * (histogram->used + more) &&
           grown.slots_count < 2 * MESHSYNC_PROFILE_BUCKETS_MAX) {
        grown.slots_count = grown.slots_count == 0 ? 64 : 2 * grown.slots_count;
    }
    if (grown.slots_count == histogram->slots_count) {
        return true;
    }
    grown.slots = calloc(grown.slots_count, sizeof *grown.slots);
    if (grown.slots == NULL) {
        return false;
    }
    msy_histogram_merge(&grown, histogram);
    free(histogram->slots);
    *histogram = grown;
    return true;
}

static void histogram_coarsen(struct msy_histogram *histogram, uint32_t bits)
{
    struct msy_bucket old[MESHSYNC_PROFILE_BUCKETS_MAX + 1];
    const uint32_t count = msy_histogram_collect(histogram, old);
    memset(histogram->slots, 0, histogram->slots_count * sizeof *histogram->slots);
    histogram->used = 0;
    histogram->shift += bits;
    for (uint32_t i = 0; i < count; i++) {
        histogram_put(histogram, old[i].key >> bits, old[i].count);
    }
}

bool msy_histogram_add(struct msy_histogram *histogram, uint64_t key, uint64_t count)
{
    const uint32_t used = histogram->used;
    histogram_put(histogram, key >> histogram->shift, count);
    if (histogram->used == used) {
        return histogram->shift == 0;
    }
    while (histogram->used > MESHSYNC_PROFILE_BUCKETS_MAX) {
        histogram_coarsen(histogram, 1);
    }
    return false;
}

void msy_histogram_merge(struct msy_histogram *histogram, const struct msy_histogram *other)
{
    if (other->shift > histogram->shift) {
        histogram_coarsen(histogram, other->shift - histogram->shift);
    }
    for (uint32_t i = 0; i < other->slots_count; i++) {
        if (other->slots[i].count != 0) {
            (void)msy_histogram_add(histogram, other->slots[i].key << other->shift,
                                    other->slots[i].count);
        }
    }
}

uint64_t msy_histogram_count(const struct msy_histogram *histogram, uint64_t key)
{
    return histogram_find(histogram, key >> histogram->shift)->count;
}

int msy_histogram_compare(const void *left, const void *right)
{
    const struct msy_bucket *a = left;
    const struct msy_bucket *b = right;
    return (a->key > b->key) - (a->key < b->key);
}

void msy_histogram_sort(const struct msy_histogram *histogram, uint32_t shift,
                        struct msy_buckets *buckets)
{
    struct msy_bucket *items = buckets->items;
    const uint32_t count = msy_histogram_collect(histogram, items);
    qsort(items, count, sizeof *items, msy_histogram_compare);
    buckets->shift = shift > histogram->shift ? shift : histogram->shift;
    buckets->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        items[i].key >>= buckets->shift - histogram->shift;
        if (buckets->count > 0 && items[buckets->count - 1].key == items[i].key) {
            items[buckets->count - 1].count += items[i].count;
        } else {
            items[buckets->count++] = items[i];
        }
    }
}
