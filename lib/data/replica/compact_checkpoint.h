/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the checkpoint records of a space with administrators (state/compact_stability.h). A node
 * that wants to compact or erase requests a checkpoint, and the administrators' nodes acknowledge
 * it automatically. A change that all of them have acknowledged is stable.
 */
#ifndef MSY_REPLICA_COMPACT_CHECKPOINT_H
#define MSY_REPLICA_COMPACT_CHECKPOINT_H

#include "replica/machine.h"

/* Requests a checkpoint if the changes in [from, end) that have none total at least `bytes` bytes,
 * or are a day old. `from` is the first change that needs a snapshot. */
meshsync_status msy_checkpoint_request(struct msy_replica *replica, struct msy_space_state *space,
                                       uint64_t from, uint64_t end, uint64_t bytes);
/* Requests a checkpoint, whose answer merges the held snapshots, unless one is still waiting for
 * its answer. `sealed` is the first LSN that no snapshot covers. */
meshsync_status msy_checkpoint_request_merge(struct msy_replica *replica,
                                             struct msy_space_state *space, uint64_t sealed);
/* Lowers *end to the LSN of the first change that is neither stable nor covered by a snapshot, so
 * that it may not be erased yet. If `bytes` is not 0, first requests a checkpoint as above. Returns
 * E_BUSY if that LSN cannot be known until the next batch. */
meshsync_status msy_checkpoint_limit(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t bytes, uint64_t *end);
/* Sets *implied if another device wrote the change, and is the only administrator and of the
 * highest rank. Nobody else could exclude the change. Call after msy_checkpoint_limit(). */
meshsync_status msy_checkpoint_is_implied(struct msy_replica *replica,
                                          const struct msy_space_state *space, uint64_t lsn,
                                          bool *implied);
/* On an administrator's node, acknowledges new checkpoints. Call at the end of a batch. */
meshsync_status msy_checkpoint_ack_pass(struct msy_replica *replica);
/* Writes this device's departure record if it may, and answers event `id`. `space` may be NULL. */
meshsync_status msy_checkpoint_depart(struct msy_replica *replica, struct msy_space_state *space,
                                      uint64_t id);

#endif
