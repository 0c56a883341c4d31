/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/directories/sharer, which lies above it. */
#ifndef MSY_NODE_SHARER_HOOKS_H
#define MSY_NODE_SHARER_HOOKS_H

#include <meshsync/node.h>

struct msy_sharer_hooks {
    /* Reports a new session. Never waits for a share. */
    void (*connected)(meshsync_node *node);
};
extern const struct msy_sharer_hooks msy_sharer_hooks;

#endif
