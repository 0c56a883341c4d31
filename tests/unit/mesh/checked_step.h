/* SPDX-License-Identifier: Apache-2.0 */
/* Steps a mesh state machine for the rig, and checks that the step overlooks no output. */
#ifndef MESHSYNC_TESTS_UNIT_MESH_CHECKED_STEP_H
#define MESHSYNC_TESTS_UNIT_MESH_CHECKED_STEP_H

#include "mesh/mesh.h"
#include "peer/machine.h"

static inline meshsync_status checked_step(struct msy_mesh *mesh,
                                           const struct msy_mesh_event *event,
                                           struct msy_mesh_effects *effects, uint64_t *timer_ms)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->plain.len > 0) { /* The test has written a message. */
            msy_mesh_link_touch(mesh, mesh->links[i]);
        }
    }
    const meshsync_status status = msy_mesh_step(mesh, event, effects, timer_ms);
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->plain.len > 0 && !mesh->links[i]->touched) {
            return MESHSYNC_E_INTERNAL;
        }
    }
    return status;
}

#endif
