/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the cold tier (lib/contents/cold) to the worker, the transfer and the requests of
 * callers. */
#ifndef MSY_FILES_COLD_LINK_H
#define MSY_FILES_COLD_LINK_H

#include <meshsync/cold.h>

#include "files/requests.h"

meshsync_status msy_cold_link_step(struct msy_files_space *own, uint64_t *due_ms);

/* These answer the requests of the same names. The first accepts a NULL `own`. */
meshsync_status msy_cold_link_status(meshsync_space *space, struct msy_files_space *own,
                                     meshsync_cold_status *status, meshsync_error *error);
meshsync_status msy_cold_link_wait(struct msy_files_space *own,
                                   const struct msy_files_request *request, uint64_t deadline_ms,
                                   struct msy_files_state *state, meshsync_error *error);
/* Needs no turn. */
meshsync_status msy_cold_link_verify(struct msy_files_space *own,
                                     const struct msy_files_request *request,
                                     struct msy_files_state *state, meshsync_error *error);

/* Learns the names of the objects of a space that is about to be erased, or fails if that needs
 * a tier that is not attached. Needs no turn. */
meshsync_status msy_cold_link_leaving(meshsync_space *space, meshsync_error *error);
/* Before the directory of an erased space is deleted, keeps the file that names its objects, and
 * starts to delete them. Needs no turn. */
meshsync_status msy_cold_link_discard(const meshsync_node *node, const char *directory,
                                      meshsync_error *error);
/* Waits until the objects of an erased space are deleted, or that has failed. Needs no turn. */
meshsync_status msy_cold_link_await_discard(meshsync_space *space, meshsync_error *error);

#endif
