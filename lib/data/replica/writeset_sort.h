/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts the leaves of a write set by key. */
#ifndef MSY_REPLICA_WRITESET_SORT_H
#define MSY_REPLICA_WRITESET_SORT_H

#include "replica/writeset.h"

/* A leaf to be sorted. Most comparisons need only `word`. */
struct msy_ws_rank {
    uint64_t word; /* The eight bytes of the key after those that all keys share. */
    struct msy_ws_leaf *leaf;
};

/* Sorts the first half of an array of 2 * count ranks, with count > 0. Returns the half with the
 * result. */
struct msy_ws_rank *msy_writeset_sort(struct msy_ws_rank *from, size_t count);

#endif
