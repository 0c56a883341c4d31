/* SPDX-License-Identifier: Apache-2.0 */
/* When the step is to look again at links and spaces, and what failed in it. */
#ifndef MSY_PEER_WAKE_H
#define MSY_PEER_WAKE_H

#include "peer/machine.h"

/* Remembers the first failure of the step. */
void msy_mesh_fail(struct msy_mesh *mesh, meshsync_status status);
/* True once, when the timer has come. */
bool msy_timer_rings(const struct msy_mesh *mesh, uint64_t *timer_ms);
/* Lowers a timer of a link or space, and the bound over all of them. */
void msy_mesh_link_wake(struct msy_mesh *mesh, uint64_t *timer_ms, uint64_t at_ms);
void msy_space_wake(struct msy_mesh *mesh, uint64_t *timer_ms, uint64_t at_ms);

#endif
