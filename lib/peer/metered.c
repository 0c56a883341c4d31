/* SPDX-License-Identifier: Apache-2.0 */
/* Determines whether a link is metered, and its heartbeat interval. */
#include "peer/metered.h"

#include "peer/machine.h"

bool msy_link_is_metered(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return mesh->metered != MESHSYNC_METERED_NOT || link->peer_heartbeat_ms > 0;
}

uint64_t msy_link_heartbeat_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    uint64_t beat_ms = mesh->keepalive_ms;
    if (link->heartbeat_announced && beat_ms < MSY_METERED_HEARTBEAT_MS) {
        beat_ms = MSY_METERED_HEARTBEAT_MS;
    }
    return link->peer_heartbeat_ms > beat_ms ? link->peer_heartbeat_ms : beat_ms;
}
