/* SPDX-License-Identifier: Apache-2.0 */
/* Combines queued commits into one change, so that they share one signature. */
#ifndef MSY_REPLICA_COMBINE_COMMITS_H
#define MSY_REPLICA_COMBINE_COMMITS_H

#include "replica/machine.h"

/* Returns how many events at the start of `events` to combine into one change. Only commits to the
 * same space are combined. An explicit transaction, or a commit with metadata, always gets its own
 * change. */
uint32_t msy_group_count(const struct msy_replica_event *events, uint32_t count);

#endif
