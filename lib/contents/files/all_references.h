/* SPDX-License-Identifier: Apache-2.0 */
/* Finds every content that a space must keep. It reads the references themselves, because the
 * content store's index may be behind. Call it without the turn. */
#ifndef MSY_FILES_ALL_REFERENCES_H
#define MSY_FILES_ALL_REFERENCES_H

#include "files/common.h"

typedef meshsync_status (*msy_root_visit_fn)(void *user, const struct msy_content_root *root);
/* Visits, at least once each, the contents of the current state, of all tags, and of excluded
 * changes with their dormant tags. It fails if one of the tags cannot be read. */
meshsync_status msy_references_visit_all(meshsync_space *space, msy_root_visit_fn visit, void *user,
                                         meshsync_error *error);
/* Visits the contents of the retained history, except those of erased values. Sets *has_gaps if
 * compaction has discarded some. */
meshsync_status msy_references_visit_past(meshsync_space *space, msy_root_visit_fn visit,
                                          void *user, bool *has_gaps, meshsync_error *error);

#endif
