/* SPDX-License-Identifier: Apache-2.0 */
/* Returns the memory that a node used to write or follow a bulk load. */
#ifndef MSY_NODE_TRIM_THREAD_H
#define MSY_NODE_TRIM_THREAD_H

#include "node/common.h"

/* Flushes an idle owner's store. Call on the writer thread. */
void msy_trim_idle_owner(meshsync_node *node);
/* For a reader or client, whose thread exists only while there is such memory to return. */
meshsync_status msy_trim_open(meshsync_node *node, meshsync_error *error);

#endif
