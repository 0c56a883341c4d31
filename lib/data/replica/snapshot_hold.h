/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the set of signed snapshots that a space holds. */
#ifndef MSY_REPLICA_SNAPSHOT_HOLD_H
#define MSY_REPLICA_SNAPSHOT_HOLD_H

#include "replica/machine.h"

static inline struct msy_checkpoints msy_seal_context(const struct msy_replica *replica,
                                                      const struct msy_space_state *space)
{
    return (struct msy_checkpoints){replica->txn, replica->alloc, space->number};
}

/* Gets the permissions of the space, including the effects of this batch, or NULL in version 1. */
meshsync_status msy_seal_perms(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_perms **perms);
/* Sets *valid if the signer of `cert` had the right to sign, judged by the access records in the
 * certificate's own cut. `space` must store those records. Does not check the signature. */
meshsync_status msy_seal_signer_valid(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_cert *cert, bool *valid);
/* Holds the snapshot in `slot`, whose pins are complete and whose cut the space covers. Marks the
 * snapshots that it contains as releasing. The caller must authorize the changes that it seals. */
meshsync_status msy_seal_hold(struct msy_replica *replica, struct msy_space_state *space,
                              uint32_t slot);
/* Marks a slot of any kind as releasing. Background work then deletes it. */
meshsync_status msy_seal_release(struct msy_replica *replica, struct msy_space_state *space,
                                 uint32_t slot);
/* Releases the held snapshots that another one contains, unless a peer is downloading them. */
meshsync_status msy_seal_release_replaced(struct msy_replica *replica,
                                          struct msy_space_state *space);
/* Leaves the space, keeping its data, if it holds a snapshot that has been voided. */
meshsync_status msy_seal_check_void(struct msy_replica *replica, struct msy_space_state *space);
/* Raises the alarm "a snapshot of SPACE signed by DEVICE ", followed by `what`. */
meshsync_status msy_seal_alarm(struct msy_replica *replica, const struct msy_space_state *space,
                               const uint8_t signer[32], const char *what);

#endif
