/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the timers of links and spaces, and records a failure of the current step. */
#ifndef MSY_PEER_TIMERS_H
#define MSY_PEER_TIMERS_H

#include "peer/machine.h"

/* Records status as the result of the step, unless the step has already failed. */
void msy_mesh_fail(struct msy_mesh *mesh, meshsync_status status);
/* If the timer has expired, clears it and returns true. */
bool msy_timer_expired(const struct msy_mesh *mesh, uint64_t *timer_ms);

#endif
