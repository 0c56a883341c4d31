/* SPDX-License-Identifier: Apache-2.0 */
/* Records what a transaction reads. Recording cannot fail: a set that is full, or out of memory,
 * counts every key of the space as read. */
#ifndef MSY_STATE_READ_SET_H
#define MSY_STATE_READ_SET_H

#include "leaf/read_checks.h"
#include "state/state.h"

struct msy_read_set {
    uint64_t lsn;          /* The last LSN that the snapshot shows. */
    uint64_t rewrites;     /* msy_reads_rewrites() in the snapshot. */
    struct msy_buf places; /* Encoded as in leaf/read_checks.h. */
    /* Offsets in `places`: of a path if they are equal, and otherwise of a range of keys. */
    struct msy_read_range {
        uint32_t low, high;
    } * ranges;
    uint32_t count, cap;
    bool everything;
    bool patches; /* True once the transaction has written a row that keeps stored cells. */
};

/* Counts the events that changed a space's state without a new change: exclusions, reinstatements
 * and repairs. Only the equality of two results has a meaning. */
meshsync_status msy_reads_rewrites(struct msy_store_txn *txn, uint32_t space, uint64_t *rewrites);

/* Starts a set for the state that `view` shows. *reads is NULL on failure. */
meshsync_status msy_reads_new(const struct msy_view *view, struct msy_read_set **reads);
/* `reads` may be NULL. */
void msy_reads_free(struct msy_read_set *reads);
/* Records a path, with its descendants, in a collection that need not exist. */
void msy_reads_add_in(const struct msy_view *view, meshsync_bytes name, meshsync_bytes path);
/* The same in the view's current collection. */
void msy_reads_add(const struct msy_view *view, meshsync_bytes path);
void msy_reads_add_collection(const struct msy_view *view, meshsync_bytes name);
/* These two record the range of a scan, and then reduce it to the part that the scan has passed. */
void msy_reads_open_scan(struct msy_scanner *walk);
void msy_reads_close_scan(struct msy_scanner *walk);
/* Notes a write of the transaction. */
void msy_reads_note_write(struct msy_read_set *reads, const struct msy_intent *intent);
/* Appends the spans of leaf/read_checks.h. */
meshsync_status msy_reads_write_spans(const struct msy_read_set *reads, struct msy_buf *out);

/* Stops recording, for reads that only serve a write. Returns the view->reads to restore. */
static inline struct msy_read_set *msy_reads_pause(struct msy_view *view)
{
    struct msy_read_set *reads = view->reads;
    view->reads = NULL;
    return reads;
}

#endif
