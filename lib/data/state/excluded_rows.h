/* SPDX-License-Identifier: Apache-2.0 */
/* An edited row may hold cells that its writer copied from a change that is now excluded. Reads
 * then need the rows that this change replaced (docs/internals/merging-rows.md). */
#ifndef MSY_STATE_EXCLUDED_ROWS_H
#define MSY_STATE_EXCLUDED_ROWS_H

#include "log/log.h"

struct msy_view;

/* Returns false if the version that a view reads is sure to exclude no change. */
bool msy_view_may_exclude(struct msy_view *view);
/* Sets *excluded if that version excludes a change. An unknown change is not excluded. */
meshsync_status msy_view_excludes(struct msy_view *view, const struct msy_actor *actor,
                                  uint64_t seq, bool *excluded);

/* Call when the change at `lsn` becomes excluded. If it edits rows, it and the changes that held
 * those rows are kept from then on. */
meshsync_status msy_excluded_keep_rows(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                       uint32_t space, uint64_t lsn);
/* Sets *kept if compaction must leave a change whole for that reason. With NULL for `tip`, tells
 * whether the space has any such change. */
meshsync_status msy_excluded_keeps(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip, bool *kept);

#endif
