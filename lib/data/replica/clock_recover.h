/* SPDX-License-Identifier: Apache-2.0 */
/* Recovers after this device's clock has run ahead and been corrected. */
#ifndef MSY_REPLICA_CLOCK_RECOVER_H
#define MSY_REPLICA_CLOCK_RECOVER_H

#include "replica/machine.h"

/* Checks whether the clock has been corrected after running ahead, and recovers if so. Call on each
 * tick. */
meshsync_status msy_clock_recover_tick(struct msy_replica *replica);

#endif
