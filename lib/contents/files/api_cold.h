/* SPDX-License-Identifier: Apache-2.0 */
/* The parts that the cold tier has in other public calls. Call them without the turn. */
#ifndef MSY_FILES_API_COLD_H
#define MSY_FILES_API_COLD_H

#include "files/api_call.h"

/* Implements `read_cold` of the content store, in the owner and in its clients. */
meshsync_status msy_cold_read_anywhere(void *user, const struct msy_content_root *root,
                                       struct msy_cstore_range range, void *buffer, bool waits);
/* Waits until the requested purges have finished. Fails as soon as an attempt does, or after an
 * erasure if the tier must keep erased bytes for now. */
meshsync_status msy_cold_await_purge(meshsync_space *space, bool is_erasure, meshsync_error *error);
/* Checks every object, and counts the damage in `report`. */
meshsync_status msy_cold_verify(struct msy_content_call *call, meshsync_content_report *report);

#endif
