/* SPDX-License-Identifier: Apache-2.0 */
/* The arithmetic of counters: increments, resets and the resulting value. All sums are modulo 2^64,
 * so a counter wraps around on overflow. Declared in leaf/leaf.h. */
#include "leaf/leaf.h"

#include <string.h>

#include "base/dynamic_array.h"

/* Returns true if reset `a` wins over reset `b`, where both apply to the same actor. The reset with
 * the greater sequence number wins, so the order of arrival does not matter. Ties are broken by the
 * sums, because a faulty author can state different sums for one sequence number. */
static bool leaf_reset_wins(const struct msy_leaf_reset *a, const struct msy_leaf_reset *b)
{
    if (a->seq != b->seq) {
        return a->seq > b->seq;
    }
    return a->plus != b->plus ? a->plus > b->plus : a->minus > b->minus;
}

static int leaf_reset_order(const void *reset, const void *actor)
{
    return msy_actor_compare(&((const struct msy_leaf_reset *)reset)->actor, actor);
}

static bool leaf_find_reset(const struct msy_leaf *leaf, const struct msy_actor *actor,
                            uint32_t *at)
{
    *at = leaf->resets_count; /* A reset lists its actors in order, so most are appended. */
    return *at > 0 && leaf_reset_order(&leaf->resets[*at - 1], actor) >= 0 &&
           msy_array_find(leaf->resets, leaf->resets_count, sizeof *leaf->resets, actor,
                          leaf_reset_order, at);
}

meshsync_status msy_leaf_add_reset(struct msy_leaf *leaf, const struct msy_leaf_reset *reset)
{
    uint32_t at = 0;
    leaf->has_counter = true;
    if (leaf_find_reset(leaf, &reset->actor, &at)) {
        if (leaf_reset_wins(reset, &leaf->resets[at])) {
            leaf->resets[at] = *reset;
        }
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(leaf->alloc, &leaf->resets, &leaf->resets_cap, leaf->resets_count + 1,
                        sizeof *leaf->resets)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(leaf->resets, leaf->resets_count, at, sizeof *leaf->resets);
    leaf->resets[at] = *reset;
    leaf->resets_count += 1;
    return MESHSYNC_OK;
}

void msy_leaf_add_delta(struct msy_leaf *leaf, int64_t delta)
{
    leaf->has_counter = true;
    if (delta >= 0) {
        leaf->plus += (uint64_t)delta;
    } else {
        leaf->minus += UINT64_C(0) - (uint64_t)delta;
    }
}

void msy_leaf_subtract_delta(struct msy_leaf *leaf, int64_t delta)
{
    if (delta >= 0) {
        leaf->plus -= (uint64_t)delta;
    } else {
        leaf->minus -= UINT64_C(0) - (uint64_t)delta;
    }
}

bool msy_leaf_resets(const struct msy_leaf *leaf, const struct msy_actor *actor, uint64_t seq)
{
    uint32_t at = 0;
    return leaf_find_reset(leaf, actor, &at) && leaf->resets[at].seq >= seq;
}

static uint64_t leaf_sum_bits(const struct msy_leaf *leaf)
{
    uint64_t sum = leaf->plus - leaf->minus;
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        sum -= leaf->resets[i].plus - leaf->resets[i].minus;
    }
    return sum;
}

int64_t msy_leaf_sum(const struct msy_leaf *leaf)
{
    uint64_t bits = leaf_sum_bits(leaf);
    int64_t sum = 0;
    memcpy(&sum, &bits, sizeof sum);
    return sum;
}
