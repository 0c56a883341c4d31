/* SPDX-License-Identifier: Apache-2.0 */
/* The disk budget, and the eviction and compaction that keep the store within it. */
#ifndef MSY_CONTENT_STORE_BUDGET_H
#define MSY_CONTENT_STORE_BUDGET_H

#include "content_store/placement.h"

/* Called inside an operation that has not updated anything yet. Makes room for `bytes`, or fails
 * the operation. Returns true if it released the lock, so that records must be loaded again. */
bool msy_cs_make_room(struct msy_cstore *store, uint64_t bytes);
/* True if the disk and the budget have this much free space, without any eviction. */
bool msy_cs_has_room(const struct msy_cstore *store, uint64_t disk_bytes, uint64_t budget_bytes);
/* True if these bytes fit the disk, and either pass through to a folder or are needed for an
 * erasure. `root` may be NULL. */
bool msy_cs_bypasses_budget(struct msy_cstore *store, const struct msy_content_root *root,
                            uint64_t bytes);

#endif
