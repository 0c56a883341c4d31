/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction: discards sealed changes that have no live ops (log/compact_progress.h). */
#ifndef MSY_REPLICA_COMPACT_H
#define MSY_REPLICA_COMPACT_H

#include "replica/machine.h"

/* Frees the cache that compaction keeps between steps. Call this function whenever a log record is
 * rewritten. */
void msy_compaction_drop(struct msy_replica *replica);
/* Handles a COMPACT event: advances the space's compaction watermark in log order. */
meshsync_status msy_compaction(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event);

#endif
