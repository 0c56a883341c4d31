/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the ops that belong to each verification pass, at about five bytes per op. Each pass then
 * parses only its own ops, so the total cost barely depends on the number of passes. A change that
 * belongs to one pass entirely has a single entry, with the offset 0. */
#ifndef MSY_VERIFY_PASSES_H
#define MSY_VERIFY_PASSES_H

#include "wire/change.h"

/* The ops of one pass, in log order. */
struct msy_passes_list {
    /* Three varints per op: the LSN delta from the previous op, then the op's index and offset.
     * Index and offset are absolute for the first op of a change, and deltas otherwise. */
    struct msy_buf bytes;
    uint64_t lsn;
    struct msy_op_place last;
};

struct msy_passes {
    struct msy_alloc *alloc;
    struct msy_passes_list *lists; /* Owned. */
    uint32_t lists_count, lists_cap;
    uint32_t first;           /* The pass of lists[0]. */
    size_t bytes, bytes_max;  /* Capacity of all lists. */
    struct msy_cursor cursor; /* Position in the list being read. */
    uint64_t lsn;             /* Last LSN read through `cursor`. */
    uint64_t step;
    struct msy_op_place *places; /* Owned. Positions of the ops in the current change. */
    uint32_t places_cap;
};

/* Opens empty lists for the passes from `first` to before `end`. */
meshsync_status msy_passes_open(struct msy_passes *passes, struct msy_alloc *alloc, uint32_t first,
                                uint32_t end, size_t bytes_max);
static inline bool msy_passes_has(const struct msy_passes *passes, uint32_t pass)
{
    return pass >= passes->first && pass - passes->first < passes->lists_count;
}
void msy_passes_close(struct msy_passes *passes);
/* Appends an op to the list of a pass, if it has one. Ascending LSNs and indexes take the least
 * space. Beyond bytes_max, the last passes lose their lists, but never the first. */
meshsync_status msy_passes_add(struct msy_passes *passes, uint32_t pass, uint64_t lsn,
                               struct msy_op_place place);
void msy_passes_begin(struct msy_passes *passes, uint32_t pass);
/* Reads the next change from the list selected by msy_passes_begin(). passes->places receives the
 * positions of the listed ops, and *count their number. Returns E_END after the last change. */
meshsync_status msy_passes_next(struct msy_passes *passes, uint64_t *lsn, uint32_t *count);

#endif
