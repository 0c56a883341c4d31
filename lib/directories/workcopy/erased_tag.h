/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether erasures have removed files from a tag, in any space. */
#ifndef MSY_WORKCOPY_ERASED_TAG_H
#define MSY_WORKCOPY_ERASED_TAG_H

#include <meshsync/read.h>
#include <meshsync/version.h>
#include <stdbool.h>

/* Counts the erased keys that a snapshot lacks, except a table's. It may never have had them. */
meshsync_status msy_erased_tag_count(meshsync_space *space, meshsync_snapshot *snapshot,
                                     const char *collection, uint32_t *count,
                                     meshsync_error *error);
/* Compares a tag's data with its digest. This reads every value, but no files. */
meshsync_status msy_erased_tag_verify(meshsync_space *space, const char *name, bool *is_intact,
                                      meshsync_error *error);

#endif
