/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the cold tier (lib/cold) to the worker, the transfer and the requests of callers. */
#ifndef MSY_FILES_COLD_LINK_H
#define MSY_FILES_COLD_LINK_H

#include "cold/cold.h"
#include "files/requests.h"

/* Gives a space the node's tier, if it has one. */
meshsync_status msy_cold_link_open(struct msy_files_space *own);
meshsync_status msy_cold_link_step(struct msy_files_space *own, uint64_t *due_ms);
/* Implements `read_cold` of the content store in any process. Needs no turn. */
meshsync_status msy_cold_link_read(void *user, const struct msy_content_root *root,
                                   struct msy_cstore_range range, void *buffer, bool waits);
/* Answers a COLD_READ request. Needs no turn. */
meshsync_status msy_cold_link_serve(struct msy_files_space *own,
                                    const struct msy_content_root *root,
                                    struct msy_cstore_range range, struct msy_buf *reply);

/* True if a peer may rely on the content's copy in the tier. */
bool msy_cold_link_holds(struct msy_files_space *own, const struct msy_cstore_info *info);
/* Returns the bytes that uploads will free, and adds the signs of their progress to *activity. */
uint64_t msy_cold_link_unsent(struct msy_files_space *own, uint64_t *activity);
/* Says in `state` whether a wait for missing contents depends on the tier. */
void msy_cold_link_explain(struct msy_files_space *own, bool is_queue,
                           struct msy_files_state *state);

/* These answer the requests of the same names. */
meshsync_status msy_cold_link_status(struct msy_files_space *own, meshsync_cold_status *status);
meshsync_status msy_cold_link_wait(struct msy_files_space *own,
                                   const struct msy_files_request *request, uint64_t deadline_ms,
                                   struct msy_files_state *state, meshsync_error *error);
/* Needs no turn. */
meshsync_status msy_cold_link_verify(struct msy_files_space *own,
                                     const struct msy_files_request *request,
                                     struct msy_files_state *state, meshsync_error *error);

/* Before the directory of an erased space is deleted, keeps the file that names its objects, and
 * starts to delete them. Needs no turn. */
meshsync_status msy_cold_link_discard(const meshsync_node *node, const char *directory,
                                      meshsync_error *error);
/* Waits until the objects of an erased space are deleted, or that has failed. Needs no turn. */
meshsync_status msy_cold_link_await_discard(meshsync_space *space, meshsync_error *error);

#endif
