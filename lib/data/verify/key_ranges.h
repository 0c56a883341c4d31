/* SPDX-License-Identifier: Apache-2.0 */
/* Divides all possible state keys into ranges with about the same number of ops, from a sample of
 * the log. The stored state has no say, so its damage cannot make a range larger. */
#ifndef MSY_VERIFY_KEY_RANGES_H
#define MSY_VERIFY_KEY_RANGES_H

#include "base/arena.h"
#include "base/buf.h"

struct msy_key_ranges {
    struct msy_arena arena; /* Holds the keys. */
    /* Owned. The samples, and after msy_key_ranges_choose() the bounds: range i ends before
     * keys[i], and range `count` has no end. */
    meshsync_bytes *keys;
    uint32_t count, cap;
    uint32_t range_ops;
    uint32_t skip; /* Ops before the next sample. */
};

void msy_key_ranges_init(struct msy_key_ranges *ranges, struct msy_alloc *alloc,
                         uint32_t range_ops);
void msy_key_ranges_fini(struct msy_key_ranges *ranges);
/* Counts an op. If this returns true, pass the op's key to msy_key_ranges_sample(). */
static inline bool msy_key_ranges_wants(struct msy_key_ranges *ranges)
{
    const bool wants = ranges->skip == 0;
    ranges->skip -= wants ? 0 : 1;
    return wants;
}
meshsync_status msy_key_ranges_sample(struct msy_key_ranges *ranges, meshsync_bytes key);
/* Ends the sampling, and returns the number of ranges. */
uint32_t msy_key_ranges_choose(struct msy_key_ranges *ranges);

/* True if a key is in one of the ranges from `first` to `last`. */
bool msy_key_ranges_has(const struct msy_key_ranges *ranges, uint32_t first, uint32_t last,
                        meshsync_bytes key);
/* Returns the range of a key. It tries the range `guess` first. */
uint32_t msy_key_ranges_find(const struct msy_key_ranges *ranges, meshsync_bytes key,
                             uint32_t guess);
/* Returns the last range that has keys with a prefix. `first` is the range of the prefix itself. */
uint32_t msy_key_ranges_last(const struct msy_key_ranges *ranges, meshsync_bytes prefix,
                             uint32_t first);

#endif
