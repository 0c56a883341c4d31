/* SPDX-License-Identifier: Apache-2.0 */
/* Hides erased values from earlier versions, histories and feeds until their redaction. */
#ifndef MSY_STATE_ERASURE_MASK_H
#define MSY_STATE_ERASURE_MASK_H

#include "state/change_index.h"
#include "state/rewind.h"

/* Sets rewind->mask if the space has unfinished erasures. msy_rewind_fini() frees it. */
meshsync_status msy_erasure_mask_open(struct msy_rewind *rewind);
void msy_erasure_mask_free(struct msy_erasure_mask *mask);
/* Removes the erased values from a rewound leaf. `key` is its key in the STATE table. */
meshsync_status msy_erasure_mask_apply(struct msy_erasure_mask *mask, meshsync_bytes key,
                                       struct msy_leaf *leaf);

/* The mask of a reader that outlives its transactions. It starts zeroed. Free `mask` at the end. */
struct msy_erasure_filter {
    struct msy_erasure_mask *mask;
    uint64_t newest, marked_at;    /* The last erasure and invalidation that the mask reflects. */
    const struct msy_focus *focus; /* Borrowed. If not NULL, the mask serves only this path. */
};
meshsync_status msy_erasure_filter_update(struct msy_erasure_filter *filter,
                                          struct msy_alloc *alloc, struct msy_store_txn *txn,
                                          uint32_t space);
/* Finds out whether the value that the change `origin` wrote is erased. `mask` may be NULL. */
meshsync_status msy_erasure_mask_covers(struct msy_erasure_mask *mask, struct msy_store_txn *txn,
                                        meshsync_bytes collection, meshsync_bytes path,
                                        const struct msy_tip *origin, bool *covers);

#endif
