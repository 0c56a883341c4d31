/* SPDX-License-Identifier: Apache-2.0 */
/* The owner's part of msy_bulk_fetch(). The data of a request is foreign input, for which these
 * functions return E_PROTOCOL if it is malformed. */
#ifndef MSY_FILES_BULK_OWNER_H
#define MSY_FILES_BULK_OWNER_H

#include "files/requests.h"

/* Like a demand, and marks the missing contents that will only be cache as OUTBOUND. */
meshsync_status msy_bulk_gather(struct msy_files_space *own, meshsync_bytes data,
                                uint64_t deadline_ms, struct msy_files_state *state,
                                meshsync_error *error);

/* Gives contents away. Each has a root, a varint mode and a zero-terminated name in request->fd,
 * which is empty to discard the content. For each name, appends 1 if the file has moved there,
 * or else 0. Needs no turn. */
meshsync_status msy_bulk_take(struct msy_files_space *own, const struct msy_files_request *request,
                              struct msy_buf *reply);
/* Makes a user's file usable as a base, or forgets it again. Needs no turn. */
meshsync_status msy_bulk_lend(struct msy_files_space *own, const struct msy_files_request *request);

#endif
