/* SPDX-License-Identifier: Apache-2.0 */
/* Recovers after this device's clock has run ahead and been corrected. */
#ifndef MSY_REPLICA_CLOCK_RECOVER_H
#define MSY_REPLICA_CLOCK_RECOVER_H

#include "replica/machine.h"

/* Checks whether the clock has been corrected after running ahead, and recovers if so. Call on each
 * tick. */
meshsync_status msy_clock_recover_tick(struct msy_replica *replica);
/* Takes the time of the storage of `space` (0 if unknown) as a lower bound on the true time.
 * Recovers if that time confirms the local clock, and this device's last change in the space is
 * future-dated. */
meshsync_status msy_clock_hear_storage(struct msy_replica *replica,
                                       const struct msy_space_state *space, uint64_t storage_ms);

#endif
