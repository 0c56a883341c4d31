/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leases on the images that peers download from this node. A leased snapshot stays held even if a
 * newer one contains it, and compaction then waits, because the peer needs the changes after the
 * old cut. A slow download therefore finishes although the signer keeps signing.
 *
 * Leases are not stored. The mesh state machine renews them with LEASE events.
 */
#ifndef MSY_REPLICA_IMAGE_LEASE_H
#define MSY_REPLICA_IMAGE_LEASE_H

#include "replica/machine.h"

/* Handles a LEASE event. */
void msy_lease_event(struct msy_replica *replica, const struct msy_space_state *space,
                     meshsync_bytes bytes);
/* Ends the leases that have not been renewed in time. */
void msy_lease_expire(struct msy_replica *replica);
/* Call this before releasing a contained snapshot. Returns true if it must stay held. When the
 * lease ends, replica->leases_ended is set and MSY_JOB_SNAPSHOT is requested. */
bool msy_lease_keeps(struct msy_replica *replica, const struct msy_space_state *space,
                     const uint8_t digest[32]);
/* Returns the device for whose download compaction of the space must wait, or NULL. */
const uint8_t *msy_lease_blocker(const struct msy_replica *replica,
                                 const struct msy_space_state *space);

#endif
