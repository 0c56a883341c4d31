/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which changes have one given change in their causal past. Unlike undo/causality.h, this
 * works in a compacted log, where the answer may be unknown. */
#ifndef MSY_TABLE_CAUSAL_PAST_H
#define MSY_TABLE_CAUSAL_PAST_H

#include "state/state.h"

enum msy_seen { MSY_SEEN_NO, MSY_SEEN_MAYBE, MSY_SEEN_YES };

/* Set `lsn` and zero the other members. The log is read once, as far as the queries require. */
struct msy_causal_past {
    uint64_t lsn;                    /* The change in question. */
    uint64_t read_lsn;               /* The last change that `actors` reflects. */
    struct msy_causal_actor *actors; /* Owned. Ascending by actor. */
    uint32_t count, cap;
};

void msy_causal_past_fini(struct msy_causal_past *past, struct msy_alloc *alloc);
/* Tells whether the change `tip`, which is at or before `lsn` in the log, follows or is
 * past->lsn. */
meshsync_status msy_causal_past_seen(struct msy_causal_past *past, struct msy_view *view,
                                     const struct msy_tip *tip, uint64_t lsn, enum msy_seen *seen);

#endif
