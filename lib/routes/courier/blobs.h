/* SPDX-License-Identifier: Apache-2.0 */
/* Carries the files of a space through its mailbox, as one encrypted blob for each chunk and list
 * node (docs/internals/relay.md). */
#ifndef MSY_COURIER_BLOBS_H
#define MSY_COURIER_BLOBS_H

#include "courier/courier.h"

/* Follows a step that has read the mailbox, and works until there is news. While work remains, it
 * clears courier->complete and sets courier->continues. */
meshsync_status msy_blobs_step(struct msy_courier *courier, meshsync_error *error);
/* Stops listing files for a relay, since the space no longer has this one. */
void msy_blobs_leave(struct msy_courier *courier);

#endif
