/* SPDX-License-Identifier: Apache-2.0 */
/* When a gap in a space's history opens and closes (docs/internals/catching-up.md). */
#ifndef MSY_ACCESS_CATCH_UP_H
#define MSY_ACCESS_CATCH_UP_H

#include "access/permissions_cache.h"

/* One space, as a transaction sees it. */
struct msy_gap_space {
    struct msy_perms_cache *perms;
    struct msy_store_txn *txn;
    uint32_t number; /* Of the current copy. */
    const struct msy_space_row_descriptor *row;
};

/* Like msy_gap_read(), but also accounts for the current members. */
meshsync_status msy_gap_get(const struct msy_gap_space *space, struct msy_history_gap *gap);
/* Sets state->unheard. */
meshsync_status msy_gap_find_unheard(const struct msy_gap_space *space,
                                     const struct msy_history_gap *gap, meshsync_catch_up *state);
/* Opens a gap. `keeps_data` is false if the space's copy is new, or is being erased. */
meshsync_status msy_gap_open(const struct msy_gap_space *space, meshsync_gap cause,
                             uint64_t unix_ms, bool keeps_data);
/* Opens a gap in every replicated space of a store that has lost commits. */
meshsync_status msy_gap_open_all(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                 meshsync_gap cause, uint64_t unix_ms);
/* Computes the row that follows from a report, and whether it differs from the stored one. */
meshsync_status msy_gap_apply(const struct msy_gap_space *space,
                              const struct msy_gap_report *report, struct msy_history_gap *gap,
                              bool *changed);

#endif
