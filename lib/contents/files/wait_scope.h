/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which contents a wait for a version needs, so that later writes cannot prolong it. In
 * case of doubt, a content is needed. */
#ifndef MSY_FILES_WAIT_SCOPE_H
#define MSY_FILES_WAIT_SCOPE_H

#include "files/common.h"

/* A version as a position in this node's log. Installing a snapshot changes `copy`. */
struct msy_wait_scope {
    uint64_t lsn, copy;
    meshsync_bytes collection; /* If not empty, other collections, pins and tags do not count. */
};

/* `token` has arrived, or is NULL for the current state. Needs no turn. */
meshsync_status msy_wait_scope_find(meshsync_space *space, const meshsync_token *token,
                                    struct msy_wait_scope *scope);
/* True for a content that is pinned, shown by a tag or in the version, and for one that has
 * replaced such a content. With `is_local`, a replacement is needed only if the original has not
 * arrived. */
bool msy_wait_scope_needs(struct msy_files_space *own, const struct msy_wait_scope *scope,
                          const struct msy_content_root *root, bool is_local);
/* Advances *position over a bounded number of queued contents that are not needed. Returns E_BUSY
 * at a needed one, and E_END at the end of the fetch queue. */
meshsync_status msy_wait_scope_advance(struct msy_files_space *own,
                                       const struct msy_wait_scope *scope, uint64_t *position);

#endif
