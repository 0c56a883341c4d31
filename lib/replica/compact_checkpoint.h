/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the checkpoint records of a version 2 space (state/compact_stability.h). A node that
 * wants to compact requests a checkpoint, and the administrators' nodes acknowledge it
 * automatically. A change that all administrators have acknowledged is stable, and may be
 * compacted.
 */
#ifndef MSY_REPLICA_COMPACT_CHECKPOINT_H
#define MSY_REPLICA_COMPACT_CHECKPOINT_H

#include "replica/machine.h"

/*
 * Lowers *end to the LSN of the first change that not all administrators have acknowledged. Returns
 * E_BUSY if that LSN cannot be known until the next batch.
 *
 * If `bytes` is not 0, this function may first request a checkpoint for the changes before *end.
 * The request is made if the changes without a checkpoint total at least `bytes` bytes, or are a
 * day old.
 */
meshsync_status msy_checkpoint_limit(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t bytes, uint64_t *end);
/* On an administrator's node, acknowledges new checkpoints. Call at the end of a batch. */
meshsync_status msy_checkpoint_ack_pass(struct msy_replica *replica);

#endif
