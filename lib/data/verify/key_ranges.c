/* SPDX-License-Identifier: Apache-2.0 */
/* Samples keys, and takes their quantiles as the bounds of the verification passes. */
#include "verify/key_ranges.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "secure/crypto.h"
#include "wire/change.h"

/* Samples per range. The standard deviation of a range's size is then an eighth at most. */
enum { KEY_RANGE_SAMPLES = 64 };

void msy_key_ranges_init(struct msy_key_ranges *ranges, struct msy_alloc *alloc, uint32_t range_ops)
{
    *ranges = (struct msy_key_ranges){.range_ops = range_ops};
    msy_arena_init(&ranges->arena, alloc);
}

void msy_key_ranges_fini(struct msy_key_ranges *ranges)
{
    msy_free(ranges->arena.alloc, ranges->keys, ranges->cap * sizeof *ranges->keys);
    msy_arena_fini(&ranges->arena);
}

/* Returns the mean number of ops per sample. */
static uint32_t key_ranges_stride(const struct msy_key_ranges *ranges)
{
    return (ranges->range_ops + KEY_RANGE_SAMPLES - 1) / KEY_RANGE_SAMPLES;
}

meshsync_status msy_key_ranges_sample(struct msy_key_ranges *ranges, meshsync_bytes key)
{
    static const uint8_t seed[] = "replay-sampling!";
    uint8_t number[4];
    void *copy = msy_arena_take(&ranges->arena, key.len);
    if (copy == NULL || !msy_array_grow(ranges->arena.alloc, &ranges->keys, &ranges->cap,
                                        ranges->count + 1, sizeof *ranges->keys)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    ranges->keys[ranges->count++] = msy_bytes(memcpy(copy, key.data, key.len), key.len);
    /* A fixed distance could hit the same collection in every change. */
    msy_put_be32(number, ranges->count);
    ranges->skip = (uint32_t)(msy_hash_short(seed, msy_bytes(number, sizeof number)) %
                              (2 * key_ranges_stride(ranges) - 1));
    return MESHSYNC_OK;
}

static int key_ranges_order(const void *a, const void *b)
{
    return msy_bytes_compare(*(const meshsync_bytes *)a, *(const meshsync_bytes *)b);
}

uint32_t msy_key_ranges_choose(struct msy_key_ranges *ranges)
{
    const uint32_t samples = ranges->count;
    const uint32_t each = ranges->range_ops / key_ranges_stride(ranges);
    meshsync_bytes *keys = ranges->keys;
    ranges->count = 0;
    if (samples > 1) {
        qsort(keys, samples, sizeof *keys, key_ranges_order);
    }
    for (uint32_t i = each; i < samples; i += each) {
        if (ranges->count == 0 || !msy_bytes_equal(keys[ranges->count - 1], keys[i])) {
            keys[ranges->count++] = keys[i];
        }
    }
    return ranges->count + 1;
}

bool msy_key_ranges_has(const struct msy_key_ranges *ranges, uint32_t first, uint32_t last,
                        meshsync_bytes key)
{
    return (first == 0 || msy_bytes_compare(ranges->keys[first - 1], key) <= 0) &&
           (last == ranges->count || msy_bytes_compare(key, ranges->keys[last]) < 0);
}

uint32_t msy_key_ranges_find(const struct msy_key_ranges *ranges, meshsync_bytes key,
                             uint32_t guess)
{
    uint32_t at = 0;
    if (msy_key_ranges_has(ranges, guess, guess, key)) {
        return guess;
    }
    const bool is_bound =
        msy_array_find(ranges->keys, ranges->count, sizeof key, &key, key_ranges_order, &at);
    return is_bound ? at + 1 : at;
}

uint32_t msy_key_ranges_last(const struct msy_key_ranges *ranges, meshsync_bytes prefix,
                             uint32_t first)
{
    uint32_t last = first;
    while (last < ranges->count && ranges->keys[last].len >= prefix.len &&
           memcmp(ranges->keys[last].data, prefix.data, prefix.len) == 0) {
        last += 1;
    }
    return last;
}
