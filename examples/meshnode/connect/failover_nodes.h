/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which of a connector's `nodes` may be alive, and by which route. */
#ifndef MESHNODE_CONNECT_FAILOVER_NODES_H
#define MESHNODE_CONNECT_FAILOVER_NODES_H

#include "connect/failover.h"

#define FAILOVER_NO_ROUTE                                                                          \
    "failover cannot work through bundles or sync rounds; connect the nodes directly or through "  \
    "a relay, or hand over by changing 'nodes'"

/* Updates `nodes`, `route` and `loss_ms`. */
bool failover_list_nodes(struct failover *own);
bool failover_may_write(struct failover *own, const uint8_t *id, bool *allowed);
bool member_is_live(const meshsync_member_info *member);

#endif
