/* SPDX-License-Identifier: Apache-2.0 */
/* Signs, adopts and holds signed snapshots (wire/certificate.h). A node discards only changes that
 * a snapshot it holds has sealed. */
#ifndef MSY_REPLICA_SNAPSHOT_SEAL_H
#define MSY_REPLICA_SNAPSHOT_SEAL_H

#include "replica/machine.h"

struct msy_cert;

/* Handles an OFFER event. */
meshsync_status msy_seal_offer(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event);
/* The step function of MSY_JOB_SNAPSHOT. */
meshsync_status msy_seal_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more);
/*
 * Prepares a COMPACT event: requests a checkpoint, or signs a snapshot if this node may, and lowers
 * *end to the first LSN of the space that no held snapshot covers.
 *
 * Sets *more while an image is being computed. The caller must then discard nothing, and answer
 * that work remains. Returns E_BUSY if the limit cannot be known until the next batch.
 */
meshsync_status msy_seal_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, uint64_t *end,
                                        bool *more);
/* Holds the snapshot in `slot`, whose pins are complete and whose cut the space covers. Marks the
 * snapshots that it contains as releasing, evaluates authorization again and emits SNAPSHOTS. */
meshsync_status msy_seal_hold(struct msy_replica *replica, struct msy_space_state *space,
                              uint32_t slot);
/* Sets *valid if the signer of `cert` had the right to sign, judged by the access records in the
 * certificate's own cut. `space` must store those records. Does not check the signature. */
meshsync_status msy_seal_signer_valid(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_cert *cert, bool *valid);

#endif
