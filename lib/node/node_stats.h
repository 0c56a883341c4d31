/* SPDX-License-Identifier: Apache-2.0 */
/* The statistics of a node. */
#ifndef MSY_NODE_NODE_STATS_H
#define MSY_NODE_NODE_STATS_H

#include "base/deadline.h"
#include "node/common.h"

/* The caller sets stats->size to the full size, and zeroes the rest. */
meshsync_status msy_node_get_stats(meshsync_node *node, meshsync_stats *stats);
/* Returns meshsync_stats.transfer_idle_ms, the measure of progress for every wait. */
uint64_t msy_node_transfer_idle_ms(meshsync_node *node);
/* True if the deadline has passed, and no progress postpones it. */
bool msy_node_is_late(meshsync_node *node, struct msy_deadline *deadline);

#endif
