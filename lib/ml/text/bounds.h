/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the range of positions in which a list has items. The store keeps a record of each
 * deleted field for its history, so a scan of a queue would otherwise pass over every item that was
 * ever removed. */
#ifndef MSY_ML_TEXT_BOUNDS_H
#define MSY_ML_TEXT_BOUNDS_H

#include "ml/text/items.h"

/* An inclusive range, which is empty if low > high. */
struct msy_bounds {
    struct msy_position low, high;
    uint8_t id[16];
    uint64_t lsn;
    uintptr_t snapshot;    /* Identifies the transaction that scanned last. */
    uint64_t writes_bytes; /* The size of its writes at that time. */
    meshsync_cursor cursor;
    uint64_t started_ns; /* When the last scan without bounds began. */
    uint64_t used_ns;    /* When the current scan began. */
    uint64_t cost_ns;    /* The longest scan since started_ns. */
};

/* Gets a range that includes every item that the snapshot shows. */
void msy_bounds_get(const struct msy_sequence *sequence, struct msy_bounds *bounds);
/* Remembers the range, which the caller has narrowed, if scanning without it is slow. Returns
 * true in that case. */
bool msy_bounds_keep(const struct msy_sequence *sequence, struct msy_bounds *bounds);
bool msy_bounds_are_unlimited(const struct msy_bounds *bounds);
void msy_bounds_clear(struct msy_bounds *bounds);
void msy_bounds_include(struct msy_bounds *bounds, meshsync_bytes position);

#endif
