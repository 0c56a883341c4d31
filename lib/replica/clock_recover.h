/* SPDX-License-Identifier: Apache-2.0 */
/* When this device's clock was ahead and is right again. */
#ifndef MSY_REPLICA_CLOCK_RECOVER_H
#define MSY_REPLICA_CLOCK_RECOVER_H

#include "replica/machine.h"

/* Time has passed: is our clock right again after it was ahead? */
meshsync_status msy_ahead_tick(struct msy_replica *replica);

#endif
