/* SPDX-License-Identifier: Apache-2.0 */
/* Defines a series: the names that differ only in numbers, such as the checkpoints of a training
 * job. Also finds bases for a content under a new name (docs/internals/content-worker.md). That
 * needs no turn and reports no errors, because a missing or wrong base only costs bandwidth. */
#ifndef MSY_FILES_SERIES_H
#define MSY_FILES_SERIES_H

#include "content_store/content_store.h"
#include "transfer/transfer.h"

/* What a number in a path counts. */
enum msy_series_number {
    MSY_SERIES_STEP = 1,
    MSY_SERIES_SHARD = 2,
    MSY_SERIES_OTHER = 4,
    MSY_SERIES_ANY = 7
};

/* Makes a content the latest of its series, if it is complete. A NULL place selects any use. */
void msy_series_note(struct msy_cstore *store, struct msy_alloc *alloc,
                     const struct msy_content_root *root, const struct msy_cstore_place *place);
void msy_series_guess(struct msy_cstore *store, struct msy_alloc *alloc,
                      const struct msy_content_root *root, struct msy_transfer_guess *guess);
/* Returns a number that the content shares with its likely bases, complete or not, or else 0. */
uint32_t msy_series_family(struct msy_cstore *store, const struct msy_content_root *root);

#endif
