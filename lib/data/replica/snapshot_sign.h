/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when this node signs a snapshot, and which cut it has (state/snapshot_signer.h).
 *
 * Every node computes the image of every snapshot, which costs time in proportion to the live
 * data. Automatic signing therefore waits until the unsealed changes are worth that cost.
 */
#ifndef MSY_REPLICA_SNAPSHOT_SIGN_H
#define MSY_REPLICA_SNAPSHOT_SIGN_H

#include "replica/snapshot_hold.h"

/* Gets this device's role. It has none while it is joining, or if the space keeps all history. */
meshsync_status msy_sign_role(struct msy_replica *replica, struct msy_space_state *space,
                              enum msy_signer_role *role);
/* Gets the first LSN that no held snapshot covers. The result is cached until one is added. */
meshsync_status msy_sign_sealed_lsn(struct msy_replica *replica, struct msy_space_state *space,
                                    uint64_t *lsn);
/* Gets the LSN up to which release 0.2 compacted this store, or 0 if a snapshot has sealed that.
 * Until one has, this node cannot serve a newcomer. */
meshsync_status msy_sign_unsealed_stubs(struct msy_replica *replica, struct msy_space_state *space,
                                        uint64_t *lsn);
/* Sets *due if this signer must answer a checkpoint, seal an erasure or stubs, or merge
 * snapshots. */
meshsync_status msy_sign_is_requested(struct msy_replica *replica, struct msy_space_state *space,
                                      enum msy_signer_role role, bool *due);
/* Signs if that is requested, or if a named signer has enough unsealed changes. Sets *more if the
 * limiter ended the step before the decision. */
meshsync_status msy_sign_unasked(struct msy_replica *replica, struct msy_space_state *space,
                                 struct msy_replica_limiter *limiter, bool *more);
/* Signs, or requests a checkpoint, if a COMPACT event wants changes that are not sealed. Sets *more
 * if an image is now being computed, or if the decision needs another step. */
meshsync_status msy_sign_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, bool *more);

#endif
