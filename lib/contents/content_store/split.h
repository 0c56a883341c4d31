/* SPDX-License-Identifier: Apache-2.0 */
/* Recovers split contents. */
#ifndef MSY_CONTENT_STORE_SPLIT_H
#define MSY_CONTENT_STORE_SPLIT_H

#include "content_store/index.h"

/* Indexes the segment of a part file. Call it for the files in the order of their numbers. */
meshsync_status msy_cs_adopt_part(struct msy_cstore *store, uint64_t number);
/* Completes the adopted contents, and releases the pieces that no record claims. */
meshsync_status msy_cs_recover_splits(struct msy_cstore *store, bool is_rebuilt);
/* Inside an operation. Releases all unfinished splits, whose pieces may not be on the disk. */
void msy_cs_abandon_splits(struct msy_cstore *store);

#endif
