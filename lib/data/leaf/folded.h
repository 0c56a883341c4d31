/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of a leaf that holds a folded counter, which is a counter in a space of version 3. Its
 * increments are folded into running totals per actor, so they need not stay in the log.
 *
 * This part is the counter's state. The leaf's `plus`, `minus`, `resets` and `has_counter`, which
 * reads and digests use in every space version, are derived from it (state/folded_counter.h).
 */
#ifndef MSY_LEAF_FOLDED_H
#define MSY_LEAF_FOLDED_H

#include "leaf/leaf.h"
#include "wire/counter_ranges.h"

/* Increments of one actor. */
struct msy_folded_sum {
    struct msy_actor actor;
    uint64_t seq; /* The change of the last one. */
    struct msy_totals totals;
};

/* The increments of one change that is excluded, or that a rewind omits. */
struct msy_folded_omitted {
    uint64_t lsn;
    uint64_t hash_prefix;
    struct msy_folded_sum sum;
};

/* A RESET op that is authorized and not superseded. Its ranges are read from the log. */
struct msy_folded_reset {
    uint64_t lsn;
    uint32_t index;
};

struct msy_folded {
    struct msy_folded_sum *sums; /* All increments, even excluded ones. Ascending by actor. */
    uint32_t sums_count, sums_cap;
    struct msy_folded_omitted *omitted; /* Ascending by LSN, once the counter is derived. */
    uint32_t omitted_count, omitted_cap;
    struct msy_folded_reset *resets; /* Ascending. */
    uint32_t resets_count, resets_cap;
    uint64_t remaining; /* Derived: the number of increments in effect, if there is no reset. */
    bool old_undo;      /* Derived: one of the RESET ops is an undo of space version 2. */
};

static inline bool msy_leaf_is_folded(const struct msy_leaf *leaf)
{
    const struct msy_folded *folded = leaf->folded;
    return folded != NULL && (folded->sums_count > 0 || folded->resets_count > 0);
}

/* Allocates leaf->folded, unless it exists. The functions that add something do so themselves. */
meshsync_status msy_folded_ensure(struct msy_leaf *leaf);
void msy_folded_free(struct msy_leaf *leaf);
void msy_folded_clear(struct msy_leaf *leaf);
meshsync_status msy_folded_read(struct msy_leaf *leaf, struct msy_cursor *cursor);
void msy_folded_write(const struct msy_folded *folded, struct msy_buf *out);

/* Returns the running totals of an actor, or NULL if it has none. */
struct msy_folded_sum *msy_folded_find(const struct msy_leaf *leaf, const struct msy_actor *actor);
/* Adds increments that are in effect, and updates the derived fields. */
meshsync_status msy_folded_add(struct msy_leaf *leaf, const struct msy_folded_sum *more);
/* Like msy_folded_add(), for the increments by which `sum` exceeds the totals of its actor. */
meshsync_status msy_folded_raise(struct msy_leaf *leaf, const struct msy_folded_sum *sum);

/* After the following functions, the counter must be derived again. */

/* Takes an actor's latest increments out of its totals. */
void msy_folded_take(struct msy_leaf *leaf, const struct msy_folded_sum *less);
/* Lists increments as omitted. They must be in the totals. Pass those of a change in succession. */
meshsync_status msy_folded_omit(struct msy_leaf *leaf, const struct msy_folded_omitted *omitted);
bool msy_folded_has_reset(const struct msy_leaf *leaf, uint64_t lsn, uint32_t index);
/* Adds a RESET op or removes it, unless the leaf already agrees. */
meshsync_status msy_folded_set_reset(struct msy_leaf *leaf, uint64_t lsn, uint32_t index,
                                     bool live);

#endif
