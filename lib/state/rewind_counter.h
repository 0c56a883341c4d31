/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sums of a counter when other changes count (state/rewind.h). A reset states all increments
 * that it takes away, so those are in the sums whether they count or not.
 *
 * In spaces of version 2 an undo is a reset that states nothing, and names increments and resets.
 * These have no effect while the undo has one; it may have been taken back by a later one.
 */
#ifndef MSY_STATE_REWIND_COUNTER_H
#define MSY_STATE_REWIND_COUNTER_H

#include "state/rewind.h"

/* Is this the op of such an undo? */
bool msy_without_is_undo(uint32_t kind, uint32_t kills_count, meshsync_bytes payload);
/* Notes an ADD or a RESET on the way back; the later ops of a change first. */
meshsync_status msy_without_sum_op(struct msy_without *without, const struct msy_back_change *found,
                                   uint32_t index, const struct msy_back_said *said);
/* Did an undo of the leaf that is wanted take an op back? All later ops of the path were noted. */
meshsync_status msy_without_named(struct msy_without *without, const struct msy_back_change *found,
                                  uint32_t index, bool *named);
/* The same for undos of the leaf at hand that the wanted one is without. */
meshsync_status msy_without_freed(struct msy_without *without, const struct msy_back_change *found,
                                  uint32_t index, bool *freed);
/* Changes the leaf's sums and resets by what was noted. */
meshsync_status msy_without_sum(struct msy_without *without, struct msy_leaf *leaf);

/* Makes the counter of a leaf anew, of which only last_lsn is known. */
meshsync_status msy_without_counter(struct msy_without *without, meshsync_bytes key,
                                    struct msy_leaf *leaf);

#endif
