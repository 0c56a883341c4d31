/* SPDX-License-Identifier: Apache-2.0 */
/* Whether all stores of a node can still keep their writes. */
#ifndef MSY_NODE_HEALTH_H
#define MSY_NODE_HEALTH_H

#include <stdatomic.h>

#include "store/health.h"

struct msy_node_health {
    _Atomic(struct msy_store *) folder_index; /* Borrowed from lib/directories/folder, or NULL. */
    _Atomic uint64_t failing_since_ms;        /* Monotonic time, or 0 while the disk works. */
    enum msy_health reported;                 /* Used only by the writer thread. */
    bool lacks_key, is_moved;                 /* Likewise. */
};

/* Returns E_IO unless the node's path still leads to its store. Call it before using that path. */
meshsync_status msy_node_check_path(const meshsync_node *node, meshsync_error *error);
/* Implements meshsync_node_check(). */
meshsync_status msy_node_check_health(meshsync_node *node, meshsync_error *error);
/* Called by the writer thread at each tick. Reports each change of the node's health. */
void msy_node_watch_health(meshsync_node *node);

#endif
