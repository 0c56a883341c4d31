/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the records that make the changes of a version 2 space stable
 * (state/compact_checkpoint.h). A node that wants to compact requests a checkpoint, and the
 * administrators' nodes acknowledge it automatically. */
#ifndef MSY_REPLICA_COMPACT_CHECKPOINT_H
#define MSY_REPLICA_COMPACT_CHECKPOINT_H

#include "replica/machine.h"

/* Lowers *end to the first LSN that is not stable. First requests a checkpoint if the changes
 * before *end that are waiting for one total at least `bytes` bytes or are a day old. If `bytes` is
 * 0, requests no checkpoint. Returns E_BUSY if the limit is not known until the next batch. */
meshsync_status msy_checkpoint_limit(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t bytes, uint64_t *end);
/* On an administrator's node, acknowledges new checkpoints. Call at the end of a batch. */
meshsync_status msy_checkpoint_ack_pass(struct msy_replica *replica);

#endif
