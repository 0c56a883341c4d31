/* SPDX-License-Identifier: Apache-2.0 */
/* What erased spaces left is removed, a part at a time. */
#ifndef MSY_REPLICA_DROP_SPACE_H
#define MSY_REPLICA_DROP_SPACE_H

#include "replica/machine.h"

/* A space is erased: its descriptor goes now, the rest of it by turns. */
meshsync_status msy_sweep_add(struct msy_replica *replica, uint32_t space);
/* Looks for a space that is to be removed. */
meshsync_status msy_sweep_next(struct msy_replica *replica);
/* Removes more rows of what erased spaces left, until the brake says that it is enough. */
meshsync_status msy_sweep_turn(struct msy_replica *replica, struct msy_replica_brake *brake);
/* Removes so many more rows. */
meshsync_status msy_sweep_rows(struct msy_replica *replica, uint32_t rows);
/* The same with the time that passes: damage there stops nobody. */
meshsync_status msy_sweep_tick(struct msy_replica *replica);

#endif
