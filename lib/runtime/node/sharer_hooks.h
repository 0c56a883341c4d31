/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/directories/sharer, which lies above it. */
#ifndef MSY_NODE_SHARER_HOOKS_H
#define MSY_NODE_SHARER_HOOKS_H

#include <meshsync/node.h>

typedef void (*msy_sharer_clone_fn)(void *user, const char *collection, const char *path);

struct msy_sharer_hooks {
    /* Reports a new session. Never waits for a share. */
    void (*connected)(meshsync_node *node);
    /* Stores the saved version of a space's shared file, if that is new. Takes a public handle. */
    meshsync_status (*commit_file)(meshsync_space *space, meshsync_error *error);
    /* Lists the files that were cloned from a table or single file, and have been edited since.
     * Takes a public handle. */
    meshsync_status (*edited_clones)(meshsync_space *space, msy_sharer_clone_fn visit, void *user,
                                     meshsync_error *error);
};
extern const struct msy_sharer_hooks msy_sharer_hooks;

#endif
