/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles counters during a rewind (state/rewind.h). A reset subtracts fixed sums, which include
 * every increment that it covers. An omitted increment must therefore stay in the leaf's sums if a
 * reset covers it. Otherwise it would be subtracted twice.
 *
 * In a version 2 space, a counter undo is written as a RESET op without sums. The op references the
 * increments and resets that it reverts. These have no effect as long as the undo is in effect. A
 * later undo can revert the undo.
 */
#ifndef MSY_STATE_REWIND_COUNTER_H
#define MSY_STATE_REWIND_COUNTER_H

#include "state/rewind.h"

/* Returns true if the op is a counter undo, as described above. */
bool msy_rewind_is_undo(uint32_t kind, uint32_t kills_count, meshsync_bytes payload);
/* Records an ADD or RESET op during the backward walk. Within a change, pass later ops first. */
meshsync_status msy_rewind_sum_op(struct msy_rewind *rewind, const struct msy_pathlog_change *found,
                                  uint32_t index, const struct msy_pathlog_decoded *said);
/* Sets *named if the op is reverted by an undo in the target. All later ops of the path must
 * already have been passed to msy_rewind_sum_op(). */
meshsync_status msy_rewind_is_undone(struct msy_rewind *rewind,
                                     const struct msy_pathlog_change *found, uint32_t index,
                                     bool *named);
/* Like msy_rewind_is_undone(), for undos that are in effect in the source but not in the target. */
meshsync_status msy_rewind_is_reenabled(struct msy_rewind *rewind,
                                        const struct msy_pathlog_change *found, uint32_t index,
                                        bool *freed);
/* Updates the leaf's sums and resets from the recorded ops. */
meshsync_status msy_rewind_sum(struct msy_rewind *rewind, struct msy_leaf *leaf);

/* Rebuilds the counter of a leaf from the history of its path. The caller only needs to set
 * leaf->last_lsn. */
meshsync_status msy_rewind_counter(struct msy_rewind *rewind, meshsync_bytes key,
                                   struct msy_leaf *leaf);

#endif
