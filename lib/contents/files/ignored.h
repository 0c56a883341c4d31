/* SPDX-License-Identifier: Apache-2.0 */
/* The keys that this node's folders ignore. The rule "all" becomes "ask" for them, so their files
 * are fetched only for a reader or a peer, and are promised to nobody. */
#ifndef MSY_FILES_IGNORED_H
#define MSY_FILES_IGNORED_H

#include "files/common.h"

#define MSY_IGNORED_ROWS MSY_FILES_FOLDER_ROWS "i" /* Followed by the collection. */

/* Appends the patterns of all collections. Needs no turn. */
meshsync_status msy_ignored_read(struct msy_cstore *store, struct msy_buf *ignored);
/* Updates own->ignored. */
meshsync_status msy_ignored_load(struct msy_files_space *own);
/* Records that a content is ignored. Until then, peers may expect this node to fetch them all. */
meshsync_status msy_ignored_note(struct msy_files_space *own);
/* Appends the entry of a collection, unless `patterns` is empty. */
meshsync_status msy_ignored_append(struct msy_buf *ignored, meshsync_bytes collection,
                                   const struct msy_buf *patterns);
bool msy_ignored_next(struct msy_cursor *in, meshsync_bytes *collection, meshsync_bytes *patterns);
/* Returns the patterns of one collection. */
meshsync_bytes msy_ignored_find(meshsync_bytes ignored, meshsync_bytes collection);
/* `key` is not encoded as a path. */
bool msy_ignored_has(meshsync_bytes ignored, meshsync_bytes collection, meshsync_bytes key);

#endif
