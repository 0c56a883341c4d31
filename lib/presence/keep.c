/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which sessions stay (docs/internals/protocol.md, section 16). Each side says whether it
 * needs a session, and the side that dialled ends one that neither needs. A node needs its
 * neighbours, all sessions while it has few neighbours, and the sessions of spaces that have few.
 * Hubs, spokes, relays and pairs of nodes therefore keep what they have, and a seed that all know
 * is let go.
 */
#include "presence/keep.h"

#include "peer/peer.h"
#include "presence/address.h"
#include "presence/neighbour_sessions.h"
#include "presence/neighbour_state.h"
#include "presence/neighbours.h"
#include "presence/state.h"
#include "presence/swim_table.h"

static void keep_count(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_mesh_space *space = link->channels[i]->state == MSY_CHANNEL_OPEN
                                           ? msy_space_find(mesh, link->channels[i]->space)
                                           : NULL;
        if (space != NULL) {
            space->kept_count += 1;
        }
    }
}

/* Would a space that is open in it have too few sessions without it? */
static bool keep_serves(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_mesh_space *space = link->channels[i]->state == MSY_CHANNEL_OPEN
                                                 ? msy_space_find(mesh, link->channels[i]->space)
                                                 : NULL;
        if (space != NULL && space->kept_count < MSY_KEEP_SPACE_MIN) {
            return true;
        }
    }
    return false;
}

/* Something is being fetched in it, or it is not yet known what the peer has. */
static bool keep_works(const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        if (channel->fetching || channel->serving ||
            (channel->state == MSY_CHANNEL_OPEN && !channel->told)) {
            return true;
        }
    }
    return false;
}

static bool keep_must(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_neighbours_device device;
    memcpy(device.key, link->device, sizeof device.key);
    return !link->presence->keep.met || !msy_neighbour_enough(mesh) || !msy_channels_open(link) ||
           msy_neighbours_is_active(&mesh->presence->neighbours.near, &device) || keep_works(link);
}

static void keep_say(struct msy_mesh *mesh, struct msy_mesh_link *link, bool spare)
{
    const uint64_t leans = spare ? 0 : 1;
    if (link->presence->keep.spare != spare) {
        link->presence->keep.spare = spare;
        link->presence->keep.spare_ms = mesh->now_ms;
        msy_session_numbers(mesh, link, MSY_MESSAGE_LEAN, &leans, 1);
    }
}

meshsync_status msy_keep_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            meshsync_bytes content)
{
    uint64_t leans = 0;
    if ((link->features & MSY_FEATURE_NEAR) == 0 || !msy_message_get_numbers(content, &leans, 1) ||
        leans > 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->presence->keep.spared = leans == 0;
    link->presence->keep.spare_ms = mesh->now_ms;
    mesh->presence->neighbours.keep_at_ms =
        msy_min_u64(mesh->presence->neighbours.keep_at_ms, mesh->now_ms + MSY_KEEP_MS);
    return MESHSYNC_OK;
}

/* --- members for spaces with few sessions ---------------------------------------------------- */

static meshsync_status keep_seek_address(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                         struct msy_mesh_address *address, uint32_t *looks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < mesh->spaces_count && *looks != 0 && !address->sought; i++) {
        struct msy_mesh_space *space = mesh->spaces[i];
        if (space->joining || space->kept_count >= MSY_KEEP_SPACE_MIN) {
            continue;
        }
        *looks -= 1;
        status = mesh->ports.is_member(mesh->ports.user, txn, space->number, address->device,
                                       &address->sought);
        if (status != MESHSYNC_OK) {
            address->sought = false;
            return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
        }
        space->kept_count += address->sought ? 1 : 0;
    }
    return status;
}

/* Addresses of members of such spaces are dialled, whatever neighbours there are. */
static void keep_seek(struct msy_mesh *mesh)
{
    struct msy_store_txn *txn = NULL;
    uint32_t looks = MSY_KEEP_LOOKS_MAX;
    uint32_t count = mesh->presence->addresses_count;
    uint32_t first = count > 0 ? (uint32_t)msy_prng_below(&mesh->prng, count) : 0;
    bool few = false;
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        few = few || mesh->spaces[i]->kept_count < MSY_KEEP_SPACE_MIN;
    }
    for (uint32_t i = 0; i < count; i++) {
        mesh->presence->addresses[i]->sought = false;
    }
    mesh->presence->neighbours.seek_at_ms = mesh->now_ms + MSY_KEEP_SEEK_MS;
    if (!few || count == 0) {
        return;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    for (uint32_t i = 0; i < 2 * count && looks > 0 && status == MESHSYNC_OK; i++) {
        /* The dead are sought last, but they are: a part of the mesh may only seem to be gone. */
        struct msy_mesh_address *address = mesh->presence->addresses[(first + i) % count];
        if (address->has_device && !address->self && !address->sought &&
            msy_swim_is_gone(&mesh->presence->swim, address->device) == (i >= count) &&
            msy_session_with(mesh, address->device, NULL) == NULL) {
            status = keep_seek_address(mesh, txn, address, &looks);
        }
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    msy_mesh_address_wake(mesh);
}

/* --- time ------------------------------------------------------------------------------------ */

/* The side that dialled ends it; the other only if that does not come. */
static bool keep_ends(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint64_t wait_ms = link->accepted ? 4 * (uint64_t)MSY_KEEP_SPARE_MS : MSY_KEEP_SPARE_MS;
    if (!link->presence->keep.spare || !link->presence->keep.spared) {
        return false;
    }
    if (mesh->now_ms - link->presence->keep.spare_ms >= wait_ms) {
        msy_mesh_link_close(mesh, link, MESHSYNC_OK, "not needed now");
    }
    return true;
}

void msy_keep_due(struct msy_mesh *mesh)
{
    bool again = msy_neighbour_crowd(mesh);
    bool joins = false;
    msy_neighbour_note(mesh);
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        mesh->spaces[i]->kept_count = 0;
    }
    for (uint32_t pass = 0; pass < 2; pass++) { /* First those that stay whatever the others do. */
        for (uint32_t i = 0; i < mesh->links_count; i++) {
            struct msy_mesh_link *link = mesh->links[i];
            if (link->state != MSY_LINK_LIVE || keep_must(mesh, link) != (pass == 0)) {
                continue;
            }
            bool needed = pass == 0 || keep_serves(mesh, link);
            if (needed) {
                keep_count(mesh, link);
            }
            keep_say(mesh, link, !needed);
        }
    }
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        joins = joins || mesh->spaces[i]->joining;
    }
    if (joins != mesh->presence->neighbours.joins) {
        mesh->presence->neighbours.joins = joins;
        msy_mesh_address_wake(mesh); /* Any known device may be the one that lets us in. */
    }
    again = again || joins;
    if (mesh->presence->neighbours.seek_at_ms <= mesh->now_ms && again) {
        keep_seek(mesh);
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        again =
            (mesh->links[i]->state == MSY_LINK_LIVE && keep_ends(mesh, mesh->links[i])) || again;
    }
    mesh->presence->neighbours.keep_at_ms = again ? mesh->now_ms + MSY_KEEP_MS : MSY_NEVER;
}
