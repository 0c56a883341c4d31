/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the rows of the tags that compaction is about to pass, on the compacting thread. The
 * replica can do so itself, but rewinding a key with a long history would delay commits there. */
#ifndef MSY_NODE_TAG_PIN_DRIVER_H
#define MSY_NODE_TAG_PIN_DRIVER_H

#include "node/node.h"

/* Pins each tag of the space whose entry is COMPUTING and whose history is intact. Does nothing
 * while their number, *computing, still grows from step to step, so that they form one series. */
meshsync_status msy_node_pin_tags(meshsync_space *space, uint32_t *computing,
                                  meshsync_error *error);

#endif
