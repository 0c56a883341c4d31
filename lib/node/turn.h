/* SPDX-License-Identifier: Apache-2.0 */
/* What a node does for its network: the port of net/net.h. */
#ifndef MSY_NODE_TURN_H
#define MSY_NODE_TURN_H

#include "net/net.h"

/* The port that the network of a node gets. The caller fills in `ended`. */
struct msy_net_port msy_turn_port(meshsync_node *node);

#endif
