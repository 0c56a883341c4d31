/* SPDX-License-Identifier: Apache-2.0 */
/* The content worker: its inbox, its step and its thread. Call these functions without the turn. */
#ifndef MSY_FILES_WORKER_H
#define MSY_FILES_WORKER_H

#include "files/common.h"

/* Gets a space for use until msy_files_release(), and starts the worker if necessary. Returns
 * E_NOT_FOUND if the space has no content store, unless `create` is true in the owning process. */
meshsync_status msy_files_acquire(meshsync_space *space, bool create, struct msy_files_space **own,
                                  meshsync_error *error);
/* These two implement the hooks `link` and `committed`. */
meshsync_status msy_worker_post(meshsync_node *node, const struct msy_content_link *link);
void msy_worker_committed(meshsync_node *node);
/* Ends the thread, and drops the inbox. */
void msy_worker_stop(struct msy_files *files);

#endif
