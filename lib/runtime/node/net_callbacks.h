/* SPDX-License-Identifier: Apache-2.0 */
/* The node's implementation of struct msy_net_port (net/net.h), the callbacks of the network
 * layer. */
#ifndef MSY_NODE_NET_CALLBACKS_H
#define MSY_NODE_NET_CALLBACKS_H

#include "net/net.h"

/* Returns the callbacks and resources for the node's network. The caller sets the `ended`
 * callback. */
struct msy_net_port msy_node_net_port(meshsync_node *node);

#endif
