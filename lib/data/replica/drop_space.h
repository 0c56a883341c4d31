/* SPDX-License-Identifier: Apache-2.0 */
/* Incrementally deletes (sweeps) the rows that erased spaces leave in the store. */
#ifndef MSY_REPLICA_DROP_SPACE_H
#define MSY_REPLICA_DROP_SPACE_H

#include "replica/machine.h"

/* Deletes the descriptor of an erased space, and queues its other rows for background deletion. */
meshsync_status msy_sweep_add(struct msy_replica *replica, uint32_t space);
/* Selects the next erased space whose rows must be deleted, if there is one. */
meshsync_status msy_sweep_next(struct msy_replica *replica);
/* Deletes rows of erased spaces until none remain or the limiter `brake` asks to stop. */
meshsync_status msy_sweep_step(struct msy_replica *replica, struct msy_replica_limiter *brake);
/* Deletes up to `rows` rows. */
meshsync_status msy_sweep_rows(struct msy_replica *replica, uint32_t rows);
/* Like msy_sweep_step(), but on damage, logs a warning instead of failing the batch. */
meshsync_status msy_sweep_background(struct msy_replica *replica,
                                     struct msy_replica_limiter *brake);
/* Deletes some rows in the same way. Call on each tick. */
meshsync_status msy_sweep_tick(struct msy_replica *replica);

#endif
