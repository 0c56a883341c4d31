/* SPDX-License-Identifier: Apache-2.0 */
/* Garbage collection: decides how long each content stays (docs/internals/content-store.md). It
 * acts only while the index reflects the state and the tags. */
#ifndef MSY_FILES_COLLECT_H
#define MSY_FILES_COLLECT_H

#include "files/common.h"

meshsync_status msy_collect_open(struct msy_files_space *own);
void msy_collect_close(struct msy_files_space *own);
/* Gives a content a verified copy in the store. Returns false if that failed or is under way. */
bool msy_collect_secure(struct msy_files_space *own, const struct msy_cstore_info *info);
/* Does a bounded amount of work, and lowers *due_ms to the time of the next step. */
meshsync_status msy_collect_step(struct msy_files_space *own, uint64_t *due_ms);
/* False while noted contents are being reviewed, or copied into the store. */
bool msy_collect_is_idle(const struct msy_files_space *own);
/* Waits briefly until the contents that were replaced so far can be evicted. Takes the turn. */
void msy_collect_settle(struct msy_files_space *own);
/* Waits until the contents that were committed so far are patched, unless they are open. Returns
 * E_TIMEOUT at the deadline. The caller has the turn. */
meshsync_status msy_collect_await_patches(struct msy_files_space *own, uint64_t deadline_ms);
/* The type of msy_eraser_destroy(), which is in a layer above the collector. */
typedef meshsync_status (*msy_collect_destroy_fn)(struct msy_files_space *own,
                                                  const struct msy_content_root *root,
                                                  uint64_t replaced_ms);
/* Does a slice of meshsync_content_clean() after state->position. The follower must be idle. */
meshsync_status msy_collect_clean(struct msy_files_space *own, uint64_t flags,
                                  msy_collect_destroy_fn destroy, struct msy_files_state *state);
/* Frees the copy of a folder's file that only a tag, which is now deleted, has needed. */
meshsync_status msy_collect_untagged(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_content_root *root);

#endif
