/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the start of a chunk that a metered budget has cut, so that the next process continues it.
 * It is kept like a partial message (log/partial.h), and so shares their limits and erasure. */
#ifndef MSY_FILES_REMNANTS_H
#define MSY_FILES_REMNANTS_H

#include "files/common.h"

/* These implement `load_remnant` and `save_remnant` of the transfer's port. A failure only means
 * that the bytes are fetched again. */
void msy_remnant_load(struct msy_files_space *own, const struct msy_content_root *root,
                      struct msy_transfer_moment *now, struct msy_buf *record);
void msy_remnant_save(struct msy_files_space *own, const struct msy_content_root *root,
                      const struct msy_transfer_moment *began, meshsync_bytes record);

#endif
