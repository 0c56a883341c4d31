/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the changes that a sync round has delivered, but that their receiver has not stored. */
#ifndef MSY_NODE_SYNC_BACKLOG_H
#define MSY_NODE_SYNC_BACKLOG_H

#include "node/common.h"

struct msy_sync_backlog {
    uint64_t unstored; /* Changes that peers have yet to acknowledge. */
    /* Some are dated ahead, but the clock is right again. The replica will soon vouch for them
     * (replica/clock_recover.h). */
    bool recovers;
    uint32_t skewed; /* The most peers in one space with which a wrong clock holds changes back. */
    meshsync_error cause; /* Set if `skewed` is not 0. */
};

/* Examines the connected peers. `committed_ms` is the time of the last commit before the round, and
 * a peer that lacks only later changes does not count. */
void msy_sync_backlog_get(meshsync_node *node, uint64_t committed_ms,
                          struct msy_sync_backlog *backlog);

#endif
