/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a copy of the device's succession (secure/succession.h) outside the store. Once old keys
 * are discarded, a replaced store could not get it from anywhere else. */
#ifndef MSY_NODE_SUCCESSION_COPY_H
#define MSY_NODE_SUCCESSION_COPY_H

#include "node/node.h"

/* Brings the file up to date, or fills a store that has no succession from it. The writer thread
 * must not be running. A file that cannot be used causes only a warning. */
meshsync_status msy_succession_keep(meshsync_node *node, meshsync_error *error);

#endif
