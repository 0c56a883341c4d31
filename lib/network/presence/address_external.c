/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and removes this node's external addresses. An external address exists as long as a router
 * forwards a port to this node. */
#include "presence/address_external.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/address_gossip.h"
#include "presence/state.h"

static uint32_t external_find(const struct msy_mesh *mesh, const char *text)
{
    uint32_t at = 0;
    while (at < mesh->presence->listening_count &&
           strcmp(mesh->presence->listening[at], text) != 0) {
        at++;
    }
    return at;
}

void msy_mesh_address_external(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const char *text = event->text;
    bool gone = event->status != MESHSYNC_OK;
    if (text == NULL || text[0] == '\0' || strlen(text) >= MSY_ADDRESS_BYTES_MAX) {
        return;
    }
    uint32_t at = external_find(mesh, text);
    if (at < mesh->presence->listening_count) {
        mesh->presence->listening_count -= 1;
        memmove(mesh->presence->listening[at], mesh->presence->listening[at + 1],
                (mesh->presence->listening_count - at) * sizeof mesh->presence->listening[0]);
    }
    if (!gone) {
        /* Advertise the external address first, because peers keep only a few addresses per device.
         * Peers that can reach the internal addresses find this node anyway. */
        uint32_t kept = mesh->presence->listening_count < MSY_LISTENING_MAX
                            ? mesh->presence->listening_count
                            : MSY_LISTENING_MAX - 1;
        memmove(mesh->presence->listening[1], mesh->presence->listening[0],
                kept * sizeof mesh->presence->listening[0]);
        memcpy(mesh->presence->listening[0], text, strlen(text) + 1);
        mesh->presence->listening_count = kept + 1;
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->state == MSY_LINK_LIVE) {
            msy_mesh_link_wake(mesh, mesh->links[i], &mesh->links[i]->addresses_at_ms,
                               mesh->now_ms + MSY_ADDRESS_ANNOUNCE_MS);
        }
    }
}
