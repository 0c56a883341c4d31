/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the records by which changes of a space of version 2 become final
 * (state/compact_checkpoint.h). A node that wants to forget asks, and the nodes of administrators
 * answer by themselves. */
#ifndef MSY_REPLICA_COMPACT_CHECKPOINT_H
#define MSY_REPLICA_COMPACT_CHECKPOINT_H

#include "replica/machine.h"

/* Lowers *end to the first LSN that is not final. Before that it asks for a checkpoint, if changes
 * before *end wait for one that take so many bytes, or are a day old; 0: it does not ask. E_BUSY:
 * it cannot say before the next batch. */
meshsync_status msy_confirm_limit(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t bytes, uint64_t *end);
/* At the end of a batch: an administrator answers the checkpoints that came. */
meshsync_status msy_confirm_pass(struct msy_replica *replica);

#endif
