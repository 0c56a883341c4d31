/* SPDX-License-Identifier: Apache-2.0 */
/* Returns the memory that a read-only node or a client used to follow a bulk load. */
#ifndef MSY_NODE_TRIM_THREAD_H
#define MSY_NODE_TRIM_THREAD_H

#include "node/common.h"

/* The thread exists only while there is such memory. Closing the node ends it. */
meshsync_status msy_trim_open(meshsync_node *node, meshsync_error *error);

#endif
