/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the changes of an applied bundle that access decisions exclude. */
#ifndef MSY_ARCHIVE_BUNDLE_EXCLUDED_H
#define MSY_ARCHIVE_BUNDLE_EXCLUDED_H

#include "archive/bundle_file.h"

/* Gets the last LSN. Call this before applying the bundle. */
meshsync_status msy_bundle_mark_log(const struct msy_bundle *bundle, const meshsync_space *space,
                                    uint64_t *mark);
/* Moves the excluded changes to info.excluded from the other counts. *refused gets the number of
 * those that the creator has handed in as its own writes. If there are any, `key` gets the key
 * that lacks the right. */
meshsync_status msy_bundle_count_excluded(struct msy_bundle *bundle, const meshsync_space *space,
                                          uint64_t mark, uint64_t *refused, uint8_t key[32]);

#endif
