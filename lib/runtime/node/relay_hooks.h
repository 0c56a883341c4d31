/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/routes/relay, which lies above it. */
#ifndef MSY_NODE_RELAY_HOOKS_H
#define MSY_NODE_RELAY_HOOKS_H

#include "net/net.h"
#include "store/health.h"

struct msy_relay_hooks {
    /* The `mailbox` callback of struct msy_net_port. */
    void (*adopt)(void *node, int fd, const struct msy_mesh_effect *effect);
    enum msy_health (*health)(meshsync_node *node);
};
extern const struct msy_relay_hooks msy_relay_hooks;

#endif
