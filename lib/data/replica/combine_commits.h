/* SPDX-License-Identifier: Apache-2.0 */
/* Combines queued commits into one change, so that they share one signature. */
#ifndef MSY_REPLICA_COMBINE_COMMITS_H
#define MSY_REPLICA_COMBINE_COMMITS_H

#include "replica/machine.h"

/* The distinct collections of a change that is being planned. Set `count` to 0 first. */
struct msy_group_names {
    const uint8_t *data[MSY_CHANGE_COLLECTIONS_MAX]; /* Borrowed. */
    uint8_t len[MSY_CHANGE_COLLECTIONS_MAX];
    uint32_t count;
};

/* Adds a name unless it is present. Returns false if a change cannot hold another. */
bool msy_group_names_add(struct msy_group_names *names, meshsync_bytes name);

/* Returns how many events at the start of `events` to combine into one change. Only commits to the
 * same space are combined. An explicit transaction, or a commit with metadata, always gets its own
 * change. */
uint32_t msy_group_count(const struct msy_replica_event *events, uint32_t count);

#endif
