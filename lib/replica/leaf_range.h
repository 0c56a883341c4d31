/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the leaves at and below a path. */
#ifndef MSY_REPLICA_LEAF_RANGE_H
#define MSY_REPLICA_LEAF_RANGE_H

#include "replica/machine.h"

typedef meshsync_status (*msy_range_fn)(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed);
/* Visits every leaf at and below `path` in key order, and saves the leaves that the visitor
 * changes. */
meshsync_status msy_range_each(struct msy_replica *replica, uint32_t space, uint32_t collection,
                               meshsync_bytes path, msy_range_fn visit, void *user);

#endif
