/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sync/compare_restart.h. */
#include "sync/compare_restart.h"

#include <string.h>

void msy_digest_restart(struct msy_mesh *mesh, struct msy_mesh_space *space,
                        struct msy_channel *channel, uint64_t fence)
{
    struct msy_compare_channel *compare = channel->compare;
    compare->digest_waits = false;
    compare->digest_fence = fence > compare->digest_fence ? fence : compare->digest_fence;
    memset(compare->digest_sent, 0, sizeof compare->digest_sent);
    space->compare->compared_ms = mesh->now_ms; /* The next DIGEST must follow the PONG. */
    msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
}
