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

void msy_mesh_link_wake(struct msy_mesh *mesh, uint64_t *timer_ms, uint64_t at_ms)
{
    *timer_ms = msy_min_u64(*timer_ms, at_ms);
    mesh->links_at_ms = msy_min_u64(mesh->links_at_ms, at_ms);
}

void msy_space_wake(struct msy_mesh *mesh, uint64_t *timer_ms, uint64_t at_ms)
{
    *timer_ms = msy_min_u64(*timer_ms, at_ms);
    mesh->spaces_at_ms = msy_min_u64(mesh->spaces_at_ms, at_ms);
}
