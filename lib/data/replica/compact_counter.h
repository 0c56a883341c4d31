/* SPDX-License-Identifier: Apache-2.0 */
/* Before space version 3, resets are computed from the history of a counter's path. That history is
 * a linked list, so compaction must keep every change in it from the first increment on. */
#ifndef MSY_REPLICA_COMPACT_COUNTER_H
#define MSY_REPLICA_COMPACT_COUNTER_H

#include "replica/compact_step.h"

/* Sets *needs if the current change must stay because of a counter at the path of op `index`. */
meshsync_status msy_compact_counter_needs(struct msy_compact_step *at, uint32_t collection,
                                          uint32_t index, bool *needs);

#endif
