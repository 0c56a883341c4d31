/* SPDX-License-Identifier: Apache-2.0 */
/* The statistics of a node. */
#ifndef MSY_NODE_NODE_STATS_H
#define MSY_NODE_NODE_STATS_H

#include "base/deadline.h"
#include "node/common.h"

/* The caller sets stats->size to the full size, and zeroes the rest. */
meshsync_status msy_node_get_stats(meshsync_node *node, meshsync_stats *stats);
/* The progress of every wait: see meshsync_space_transfer_idle(). Space 0 is the whole node. */
uint64_t msy_node_transfer_idle_ms(meshsync_node *node, uint32_t space, uint32_t peers);
/* True if the deadline has passed, and no progress postpones it. */
bool msy_node_is_late(meshsync_node *node, uint32_t space, struct msy_deadline *deadline);

#endif
