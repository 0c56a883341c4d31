/* SPDX-License-Identifier: Apache-2.0 */
/* The payload of a RESET op (docs/internals/format.md, "Counters"), read as a list of ranges of
 * increments. In a space of version 3, resets and counter undos write a range list. */
#ifndef MSY_WIRE_COUNTER_RANGES_H
#define MSY_WIRE_COUNTER_RANGES_H

#include "base/buf.h"
#include "clock/dot.h"

/* The number of some increments, and the sums of the positive and of the negative ones, modulo
 * 2^64. */
struct msy_totals {
    uint64_t count, plus, minus;
};

static inline struct msy_totals msy_totals_of(int64_t delta)
{
    return (struct msy_totals){.count = 1,
                               .plus = delta >= 0 ? (uint64_t)delta : 0,
                               .minus = delta < 0 ? UINT64_C(0) - (uint64_t)delta : 0};
}

static inline struct msy_totals msy_totals_add(struct msy_totals a, struct msy_totals b)
{
    return (struct msy_totals){a.count + b.count, a.plus + b.plus, a.minus + b.minus};
}

static inline struct msy_totals msy_totals_sub(struct msy_totals a, struct msy_totals b)
{
    return (struct msy_totals){a.count - b.count, a.plus - b.plus, a.minus - b.minus};
}

/* The increments of one counter in the changes `first` to `last` of one actor. */
struct msy_counter_range {
    struct msy_actor actor;
    uint64_t first; /* 0 in the range of a reset, which starts with the actor's first increment. */
    uint64_t last;
    struct msy_totals before, after; /* The actor's running totals at both ends. */
    /* If not 0, the range is the single change with this hash prefix, and `before` is zero. Running
     * totals are ambiguous once an actor has forked. */
    uint64_t hash_prefix;
};

/* Returns the totals of the payload of an ADD op. */
struct msy_totals msy_totals_of_op(meshsync_bytes payload);
/* True if the op is a RESET op with a range list. Its kill references supersede RESET ops only. */
bool msy_ranges_listed(uint32_t kind, meshsync_bytes payload);
/* Positions the cursor at the ranges of any RESET payload, and gets their number. */
bool msy_ranges_open(struct msy_cursor *cursor, meshsync_bytes payload, uint32_t *count);
/* Reads the next range. Returns false if it is malformed. */
bool msy_ranges_next(struct msy_cursor *cursor, struct msy_counter_range *range);
/* Checks a range list from a peer. */
bool msy_ranges_valid(meshsync_bytes payload);
/* A range list is written as one call of msy_ranges_begin() and `count` of msy_ranges_put(). */
meshsync_status msy_ranges_begin(struct msy_buf *out, uint32_t count);
meshsync_status msy_ranges_put(struct msy_buf *out, const struct msy_counter_range *range);

#endif
