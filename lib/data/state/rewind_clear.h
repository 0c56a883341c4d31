/* SPDX-License-Identifier: Apache-2.0 */
/* Handles CLEAR ops during a rewind (state/rewind.h). */
#ifndef MSY_STATE_REWIND_CLEAR_H
#define MSY_STATE_REWIND_CLEAR_H

#include "state/rewind_scan.h"

/* Finds the previous write to a path when the change at lsn has no link to it. The link is missing
 * if the change was discarded, or if compaction had deleted the path's empty leaf. */
meshsync_status msy_rewind_cross_break(struct msy_rewind *rewind, meshsync_bytes path, uint64_t lsn,
                                       uint64_t *before);
/* Notes a CLEAR op of the change `found`. */
meshsync_status msy_rewind_add_clear(struct msy_rewind *rewind, struct msy_rewind_clears *clears,
                                     const struct msy_pathlog_change *found, meshsync_bytes vector);
/* Collects the CLEAR ops at the ancestors of the current path, back to LSN down_to. The result is
 * cached for paths with the same parent. Returns E_BUSY if the scan must pause. */
meshsync_status msy_rewind_load_ancestors(struct msy_rewind *rewind, meshsync_bytes key,
                                          uint64_t down_to, struct msy_rewind_scan *scan);
/* Drops that cache if commits since it was filled may have made it wrong. */
meshsync_status msy_rewind_check_ancestors(struct msy_rewind *rewind);
/* Sets *removed to true if a CLEAR op supersedes the dots of the change at lsn. Checks the CLEAR
 * ops at the current path and at its ancestors. */
meshsync_status msy_rewind_removed(struct msy_rewind *rewind, uint64_t lsn,
                                   const struct msy_tip *tip, bool *removed);
/* Drops the list's pointers into the store. */
void msy_rewind_clears_detach(struct msy_rewind_clears *clears);

#endif
