/* SPDX-License-Identifier: Apache-2.0 */
/* Finds bases for a content under a new name, such as the previous checkpoint of a training job
 * (docs/internals/content-worker.md). These functions need no turn. They report no errors, because
 * a missing or wrong base only costs bandwidth. */
#ifndef MSY_FILES_SERIES_H
#define MSY_FILES_SERIES_H

#include "files/common.h"

/* Makes a content the latest of its series, if it is complete. A NULL place selects any use. */
void msy_series_note(struct msy_cstore *store, struct msy_alloc *alloc,
                     const struct msy_content_root *root, const struct msy_cstore_place *place);
void msy_series_guess(struct msy_cstore *store, struct msy_alloc *alloc,
                      const struct msy_content_root *root, struct msy_transfer_guess *guess);

#endif
