/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/directories/sharer, which lies above it. */
#ifndef MSY_NODE_SHARER_HOOKS_H
#define MSY_NODE_SHARER_HOOKS_H

#include <meshsync/node.h>

struct msy_sharer_hooks {
    /* Reports a new session. Never waits for a share. */
    void (*connected)(meshsync_node *node);
    /* Stores the saved version of a space's shared file, if that is new. Takes a public handle. */
    meshsync_status (*commit_file)(meshsync_space *space, meshsync_error *error);
};
extern const struct msy_sharer_hooks msy_sharer_hooks;

#endif
