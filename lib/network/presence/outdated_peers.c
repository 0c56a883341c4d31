/* SPDX-License-Identifier: Apache-2.0 */
/* The table of peers whose release is too old (docs/internals/protocol.md, section 3). */
#include "presence/outdated_peers.h"

#include <string.h>

#include "presence/state.h"
#include "secure/ticket_format.h"

const struct msy_outdated_peer *msy_outdated_at(const struct msy_mesh *mesh, uint32_t index)
{
    const struct msy_outdated_peer *peer = &mesh->presence->outdated[index];
    return peer->until_ms > mesh->now_ms ? peer : NULL;
}

uint64_t msy_outdated_expiry_ms(const struct msy_mesh *mesh)
{
    uint64_t next_ms = MSY_NEVER;
    for (uint32_t i = 0; i < MSY_OUTDATED_PEERS_MAX; i++) {
        const struct msy_outdated_peer *peer = msy_outdated_at(mesh, i);
        next_ms = peer != NULL ? msy_min_u64(next_ms, peer->until_ms) : next_ms;
    }
    return next_ms;
}

/* Returns the device's entry, or else the one that expires first. */
static struct msy_outdated_peer *outdated_slot(const struct msy_mesh *mesh, const uint8_t *device)
{
    struct msy_outdated_peer *oldest = mesh->presence->outdated;
    for (uint32_t i = 0; i < MSY_OUTDATED_PEERS_MAX; i++) {
        struct msy_outdated_peer *peer = &mesh->presence->outdated[i];
        if (memcmp(peer->device, device, sizeof peer->device) == 0) {
            return peer;
        }
        oldest = peer->until_ms < oldest->until_ms ? peer : oldest;
    }
    return oldest;
}

void msy_outdated_add(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_outdated_peer *peer = outdated_slot(mesh, link->device);
    if (peer->until_ms <= mesh->now_ms ||
        memcmp(peer->device, link->device, sizeof peer->device) != 0) {
        const uint8_t *id = link->device;
        msy_mesh_log(mesh, MSY_LOG_WARN, link, 0,
                     "refused peer %02x%02x%02x%02x at %s: " MSY_OUTDATED_MESSAGE, id[0], id[1],
                     id[2], id[3], link->remote);
        *peer = (struct msy_outdated_peer){.dialled = false};
        memcpy(peer->device, id, sizeof peer->device);
    }
    /* A dialled address says more than the ephemeral port of an accepted connection. */
    if (!link->accepted || !peer->dialled) {
        peer->dialled = !link->accepted;
        memcpy(peer->address, link->remote, sizeof peer->address);
    }
    peer->until_ms = mesh->now_ms + MSY_OUTDATED_KEPT_MS;
    peer->heard_unix_ms = mesh->unix_ms;
}

void msy_outdated_remove(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    struct msy_outdated_peer *peer = outdated_slot(mesh, device);
    if (memcmp(peer->device, device, sizeof peer->device) == 0) {
        peer->until_ms = 0;
    }
}

/* True if the peer is a member. A node that is still joining knows no members, and counts the
 * issuer of its ticket and the peers that it dials. */
static bool outdated_concerns(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                              const struct msy_outdated_peer *peer)
{
    if (space->joining &&
        (peer->dialled || msy_ticket_issued_by(space->invite_seed, peer->device))) {
        return true;
    }
    struct msy_store_txn *txn = NULL;
    bool member = false;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = mesh->ports.is_member(mesh->ports.user, txn, space->number, peer->device, &member);
    }
    msy_store_abort(txn);
    return member || status != MESHSYNC_OK; /* A read error must not hide the peer. */
}

void msy_outdated_count(struct msy_mesh *mesh, uint32_t space, struct msy_outdated *outdated)
{
    const struct msy_mesh_space *own = msy_space_find(mesh, space);
    *outdated = (struct msy_outdated){.count = 0};
    for (uint32_t i = 0; own != NULL && i < MSY_OUTDATED_PEERS_MAX; i++) {
        const struct msy_outdated_peer *peer = msy_outdated_at(mesh, i);
        if (peer != NULL && outdated_concerns(mesh, own, peer)) {
            outdated->count += 1;
            memcpy(outdated->device, peer->device, sizeof outdated->device);
            memcpy(outdated->address, peer->address, sizeof outdated->address);
        }
    }
}
