/* SPDX-License-Identifier: Apache-2.0 */
/* Queries on the active and passive views. These functions do not run the HyParView state
 * machine. */
#include "presence/neighbour_state.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/neighbour_selection.h"
#include "presence/state.h"

bool msy_neighbour_large_mesh(const struct msy_mesh *mesh)
{
    const struct msy_neighbours *near = &mesh->presence->neighbours.views;
    return near->active_count > 0 && !mesh->presence->neighbours.joining &&
           near->active_count + near->passive_count > MSY_NEIGHBOURS_ACTIVE_MAX;
}

bool msy_neighbour_enough(const struct msy_mesh *mesh)
{
    return msy_neighbour_large_mesh(mesh) &&
           mesh->presence->neighbours.views.active_count >= MSY_NEIGHBOURS_ACTIVE_MIN;
}

bool msy_neighbour_has_queued(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->neighbours.posts_count; i++) {
        if (memcmp(mesh->presence->neighbours.posts[i].device, device, MSY_DEVICE_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_neighbour_links_seeds(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    const struct msy_neighbour_sessions *neighbours = &mesh->presence->neighbours;
    for (uint32_t i = 0; neighbours->is_seed && i < neighbours->views.contacts_count; i++) {
        if (memcmp(neighbours->views.contacts[i].key, device, MSY_DEVICE_BYTES) == 0) {
            return msy_mesh_address_is_seed(mesh, device); /* The user may have removed it. */
        }
    }
    return false;
}

void msy_neighbour_met(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->presence->need.met || (link->features & MSY_FEATURE_NEAR) == 0 ||
        memcmp(link->device, mesh->device, sizeof mesh->device) == 0) {
        return;
    }
    link->presence->need.met = true;
    link->presence->need.met_now = true;
    mesh->presence->neighbours.check_at_ms = mesh->now_ms;
}
