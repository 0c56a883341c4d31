/* SPDX-License-Identifier: Apache-2.0 */
/* Restarts the comparison of content digests with a peer. */
#ifndef MSY_SYNC_COMPARE_RESTART_H
#define MSY_SYNC_COMPARE_RESTART_H

#include "sync/compare.h"

/* Call this when either side holds other snapshots, because seals can change the content. Both
 * sides then send their digests again. Until the peer answers the PING `fence`, its digests are
 * out of date. */
void msy_digest_restart(struct msy_mesh *mesh, struct msy_mesh_space *space,
                        struct msy_channel *channel, uint64_t fence);

#endif
