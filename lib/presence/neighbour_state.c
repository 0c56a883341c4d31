/* SPDX-License-Identifier: Apache-2.0 */
/* Answers questions about the neighbour views without stepping their state machine. */
#include "presence/neighbour_state.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/state.h"

bool msy_neighbour_crowd(const struct msy_mesh *mesh)
{
    const struct msy_neighbours *near = &mesh->presence->neighbours.near;
    return near->active_count > 0 && !mesh->presence->neighbours.joins &&
           near->active_count + near->passive_count > MSY_NEIGHBOURS_ACTIVE_MAX;
}

bool msy_neighbour_enough(const struct msy_mesh *mesh)
{
    return msy_neighbour_crowd(mesh) &&
           mesh->presence->neighbours.near.active_count >= MSY_NEIGHBOURS_ACTIVE_MIN;
}

bool msy_neighbour_asks(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->neighbours.posts_count; i++) {
        if (memcmp(mesh->presence->neighbours.posts[i].device, device, MSY_DEVICE_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

void msy_neighbour_met(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->presence->keep.met || (link->features & MSY_FEATURE_NEAR) == 0 ||
        memcmp(link->device, mesh->device, sizeof mesh->device) == 0) {
        return;
    }
    link->presence->keep.met = true;
    link->presence->keep.met_now = true;
    mesh->presence->neighbours.look_at_ms = mesh->now_ms;
}
