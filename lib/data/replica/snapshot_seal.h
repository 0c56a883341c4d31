/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules the signing, adopting and releasing of signed snapshots (wire/certificate.h). A node
 * discards only changes that a snapshot it holds has sealed. */
#ifndef MSY_REPLICA_SNAPSHOT_SEAL_H
#define MSY_REPLICA_SNAPSHOT_SEAL_H

#include "replica/snapshot_adopt.h"
#include "replica/snapshot_hold.h"

/* Requests any background work that the batch has made due, and emits SNAPSHOTS effects. Call at
 * the end of a batch, after msy_authz_end(). */
meshsync_status msy_seal_pass(struct msy_replica *replica, bool ticks);
/* The step function of MSY_JOB_SNAPSHOT. */
meshsync_status msy_seal_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more);
/*
 * Prepares a COMPACT event: requests a checkpoint, or signs a snapshot if this node may, and lowers
 * *end to the first LSN of the space that no held snapshot covers.
 *
 * Sets *more while an image is being computed or released. The caller must then discard nothing,
 * and answer that work remains.
 */
meshsync_status msy_seal_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, uint64_t *end,
                                        bool *more);
/* On a named signer, runs one step toward the snapshot that seals a pending erasure. Sets *more
 * until that snapshot is held. */
meshsync_status msy_seal_for_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                     struct msy_replica_limiter *limiter, bool *more);

#endif
