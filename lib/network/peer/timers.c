/* SPDX-License-Identifier: Apache-2.0 */
/* Timer helpers and failure recording for a step of the mesh state machine. */
#include "peer/timers.h"

#include "peer/machine.h"

void msy_mesh_fail(struct msy_mesh *mesh, meshsync_status status)
{
    if (mesh->failed == MESHSYNC_OK) {
        mesh->failed = status;
    }
}

bool msy_timer_expired(const struct msy_mesh *mesh, uint64_t *timer_ms)
{
    if (*timer_ms > mesh->now_ms) {
        return false;
    }
    *timer_ms = MSY_NEVER;
    return true;
}
