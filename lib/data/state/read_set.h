/* SPDX-License-Identifier: Apache-2.0 */
/* Records what a checked transaction reads. Recording cannot fail: a set that is full, or out of
 * memory, counts every key as read. */
#ifndef MSY_STATE_READ_SET_H
#define MSY_STATE_READ_SET_H

#include "leaf/read_checks.h"
#include "state/state.h"

struct msy_read_set {
    uint64_t lsn;          /* The last LSN that the snapshot shows. */
    struct msy_buf places; /* Encoded as in leaf/read_checks.h. */
    /* Offsets in `places`: of a path if they are equal, and otherwise of a range of keys. */
    struct msy_read_range {
        uint32_t low, high;
    } * ranges;
    uint32_t count, cap;
    bool everything;
};

struct msy_read_set *msy_reads_new(struct msy_alloc *alloc);
/* `reads` may be NULL. */
void msy_reads_free(struct msy_read_set *reads);
/* Records a path, with its descendants, in the view's current collection. */
void msy_reads_add(const struct msy_view *view, meshsync_bytes path);
void msy_reads_add_collection(const struct msy_view *view, const char *name);
/* These two record the range of a scan, and then reduce it to the part that the scan has passed. */
void msy_reads_open_scan(struct msy_scanner *walk);
void msy_reads_close_scan(struct msy_scanner *walk);
/* Appends the sorted places that were read within the keys that `request` writes. */
meshsync_status msy_reads_select(const struct msy_read_set *reads,
                                 const struct msy_request *request, struct msy_buf *out);

/* Stops recording, for reads that only serve a write. Returns the view->reads to restore. */
static inline struct msy_read_set *msy_reads_pause(struct msy_view *view)
{
    struct msy_read_set *reads = view->reads;
    view->reads = NULL;
    return reads;
}

#endif
