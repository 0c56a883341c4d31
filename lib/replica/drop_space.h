/* SPDX-License-Identifier: Apache-2.0 */
/* Incrementally deletes (sweeps) the rows that erased spaces leave in the store. */
#ifndef MSY_REPLICA_DROP_SPACE_H
#define MSY_REPLICA_DROP_SPACE_H

#include "replica/machine.h"

/* Deletes the descriptor of an erased space and queues its other rows for the sweep. */
meshsync_status msy_sweep_add(struct msy_replica *replica, uint32_t space);
/* Selects the next erased space to sweep, if there is one. */
meshsync_status msy_sweep_next(struct msy_replica *replica);
/* Deletes rows of erased spaces until none remain or the work limiter ends the step. */
meshsync_status msy_sweep_step(struct msy_replica *replica, struct msy_replica_limiter *brake);
/* Deletes up to `rows` rows. */
meshsync_status msy_sweep_rows(struct msy_replica *replica, uint32_t rows);
/* Deletes some rows on a tick. Damage is logged and does not fail the batch. */
meshsync_status msy_sweep_tick(struct msy_replica *replica);

#endif
