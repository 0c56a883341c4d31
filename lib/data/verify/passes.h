/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the parts of the log that belong to each replay pass, at about six bytes per op. Each pass
 * then reads only its own ops, so the total cost barely depends on the number of passes. The first
 * part of a change is its start, before the ops. If no part follows, the pass has all its ops. */
#ifndef MSY_VERIFY_PASSES_H
#define MSY_VERIFY_PASSES_H

#include "wire/change.h"

/* The ops of one pass, in log order. */
struct msy_passes_list {
    /* Four varints per part: the LSN delta from the previous part, then its index, offset and
     * length. Index and offset are absolute for the first part of a change, and else deltas. */
    struct msy_buf bytes;
    uint64_t lsn;
    struct msy_op_place last;
    uint32_t crc; /* Of the bytes of all parts. */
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
    uint32_t *lens;              /* Owned. Their lengths. */
    uint32_t places_cap, lens_cap;
};

/* Opens empty lists for the passes from `first` to before `end`. */
meshsync_status msy_passes_open(struct msy_passes *passes, struct msy_alloc *alloc, uint32_t first,
                                uint32_t end, size_t bytes_max);
static inline bool msy_passes_has(const struct msy_passes *passes, uint32_t pass)
{
    return pass >= passes->first && pass - passes->first < passes->lists_count;
}
static inline struct msy_passes_list *msy_passes_list(const struct msy_passes *passes,
                                                      uint32_t pass)
{
    return &passes->lists[pass - passes->first];
}
void msy_passes_close(struct msy_passes *passes);
/* Appends an op to the list of a pass, if it has one. Ascending LSNs and indexes take the least
 * space. Beyond bytes_max, the last passes lose their lists, but never the first. */
meshsync_status msy_passes_add(struct msy_passes *passes, uint32_t pass, uint64_t lsn,
                               struct msy_op_place place, meshsync_bytes part);
void msy_passes_begin(struct msy_passes *passes, uint32_t pass);
/* Returns the LSN that msy_passes_next() will read, or UINT64_MAX after the last change. */
static inline uint64_t msy_passes_peek(const struct msy_passes *passes)
{
    return msy_cursor_left(&passes->cursor) > 0 ? passes->lsn + passes->step : UINT64_MAX;
}
/* Reads the next change from the list selected by msy_passes_begin(). passes->places receives the
 * positions of the listed ops, and *count their number. Returns E_END after the last change. */
meshsync_status msy_passes_next(struct msy_passes *passes, uint64_t *lsn, uint32_t *count);

#endif
