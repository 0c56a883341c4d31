/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of which nothing lives any more are forgotten but for their names
 * (log/compact_watermark.h). */
#ifndef MSY_REPLICA_COMPACT_H
#define MSY_REPLICA_COMPACT_H

#include "replica/machine.h"

/* Frees what is known of changes between two steps. Whoever writes a record anew calls this. */
void msy_forget_drop(struct msy_replica *replica);
/* The event FORGET: goes on from the space's floor, in the order of the log. */
meshsync_status msy_forget(struct msy_replica *replica, struct msy_space_state *space,
                           const struct msy_replica_event *event);

#endif
