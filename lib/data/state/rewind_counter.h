/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles counters during a rewind (state/rewind.h). A reset subtracts fixed sums, which include
 * every increment that the reset covers. If a reset covers an omitted increment, the increment must
 * therefore stay in the leaf's sums. Otherwise the increment would be subtracted twice.
 *
 * In a version 2 space, a counter undo is written as a RESET op without sums. The op references the
 * increments and resets that it reverts. The referenced ops have no effect unless a later undo
 * reverts that RESET op.
 */
#ifndef MSY_STATE_REWIND_COUNTER_H
#define MSY_STATE_REWIND_COUNTER_H

#include "state/rewind.h"

/* Returns true if the op is a version 2 counter undo, which is a RESET op with references but no
 * sums. */
bool msy_rewind_is_undo(uint32_t kind, uint32_t kills_count, meshsync_bytes payload);
/* Records an ADD or RESET op for msy_rewind_sum(). Pass the ops of a path newest first, also within
 * one change. */
meshsync_status msy_rewind_sum_op(struct msy_rewind *rewind, const struct msy_pathlog_change *found,
                                  uint32_t index, const struct msy_pathlog_decoded *said);
/* Sets *named to true if the op is reverted by an undo that is in effect after the rewind. All
 * later ops of the path must already have been passed to msy_rewind_sum_op(). */
meshsync_status msy_rewind_is_undone(struct msy_rewind *rewind,
                                     const struct msy_pathlog_change *found, uint32_t index,
                                     bool *named);
/* Like msy_rewind_is_undone(), but considers only the undos that the rewind cancels. */
meshsync_status msy_rewind_is_reenabled(struct msy_rewind *rewind,
                                        const struct msy_pathlog_change *found, uint32_t index,
                                        bool *freed);
/* Updates the leaf's sums and resets from the ops that were passed to msy_rewind_sum_op(). */
meshsync_status msy_rewind_sum(struct msy_rewind *rewind, struct msy_leaf *leaf);

/* Rebuilds the counter of a leaf from the history of its path. The caller only needs to set
 * leaf->last_lsn. */
meshsync_status msy_rewind_counter(struct msy_rewind *rewind, meshsync_bytes key,
                                   struct msy_leaf *leaf);
/* Adds the runs of ops that a version 2 undo reverts to rewind->runs. `counts` and `counted` tell
 * whether the undo is in effect after and before the rewind. */
meshsync_status msy_rewind_add_runs(struct msy_rewind *rewind,
                                    const struct msy_pathlog_change *found,
                                    const struct msy_pathlog_decoded *undo, bool counts,
                                    bool counted);
/* Sets *knew if the increment is a causal ancestor of the reset at lsn. */
meshsync_status msy_rewind_reset_saw(struct msy_rewind *rewind, uint64_t lsn,
                                     const struct msy_rewind_add *add, bool *knew);

/* In a version 3 space, these functions rewind the leaf's folded counter. Call them before scanning
 * a path's history, for each ADD op, for each RESET op, and after the scan. */
void msy_rewind_folded_begin(struct msy_rewind *rewind, struct msy_leaf *leaf);
meshsync_status msy_rewind_folded_add(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                      const struct msy_pathlog_change *found,
                                      meshsync_bytes payload);
meshsync_status msy_rewind_folded_reset(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                        const struct msy_pathlog_change *found, uint32_t index);
meshsync_status msy_rewind_folded_end(struct msy_rewind *rewind, struct msy_leaf *leaf);

#endif
