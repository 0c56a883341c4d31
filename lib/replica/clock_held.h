/* SPDX-License-Identifier: Apache-2.0 */
/* Received changes that wait for their time. */
#ifndef MSY_REPLICA_CLOCK_HELD_H
#define MSY_REPLICA_CLOCK_HELD_H

#include "replica/machine.h"

/* Nothing of a space has to wait any more, until it is noted again. */
void msy_held_forget(struct msy_replica *replica, uint32_t space);
/* When a change that is not here may be taken; 0: nothing speaks against now. */
uint64_t msy_held_until(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip);
/* A received change waits for its time; kept: in memory. Says so. */
meshsync_status msy_held_note(struct msy_replica *replica, uint32_t space,
                              const struct msy_tip *tip, uint64_t until_ms, bool kept);
/* Time has passed. */
void msy_held_pass(struct msy_replica *replica, uint64_t now_ms);

#endif
