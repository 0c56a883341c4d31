/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closes sessions that neither side needs (docs/internals/protocol.md, section 16). Each side
 * reports in a LEAN message whether it needs a session, and the dialling side closes the session.
 *
 * A node needs the sessions with its neighbours. It needs all sessions while it has few neighbours.
 * It also needs a session if one of the session's spaces has few other sessions. Hubs, spokes,
 * relays and pairs of nodes therefore keep their sessions. In contrast, a seed node that every
 * other node dials loses most of its sessions, but keeps those with its own seeds.
 *
 * Any session may be the only bridge between two groups. Before closing it, the dialling side
 * starts a new SWIM incarnation, which no unneeded session carries. Only if the peer reports that
 * incarnation back is there another route.
 *
 * That route may not carry every space. The data is therefore the final evidence: either side
 * keeps a new session that brings changes which no other route has delivered.
 * presence/dial_reconnect.c opens such sessions at a low rate.
 */
#include "presence/unneeded_sessions.h"

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/dial_reconnect.h"
#include "presence/neighbour_selection.h"
#include "presence/neighbour_sessions.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"
#include "presence/swim_table.h"

/* Minimum number of sessions kept for each space. A random graph with three links from each node is
 * almost surely connected. */
#define MSY_KEEP_SPACE_MIN 3u
/* Time after which the dialling side closes a session that neither side needs. The accepting side
 * waits four times as long. */
#define MSY_KEEP_SPARE_MS 5000u
/* Interval between searches for members of spaces that have too few sessions. */
#define MSY_KEEP_SEEK_MS 5000u
/* Maximum number of membership lookups in one search, across all spaces. */
#define MSY_KEEP_LOOKUPS_MAX 256u
/* A younger session needs no test if another route was known when it began. Neighbour requests
 * open many such sessions, and each test sends an update to every node. */
#define MSY_KEEP_SHORT_MS 20000u
/* Time after which a bridge is tested again. */
#define MSY_KEEP_BRIDGE_MS 600000u
/* Maximum number of sessions kept because of overdue changes. A device that wrote while it was
 * offline also brings such changes. */
#define MSY_KEEP_SUPPLIERS_MAX 4u

static void need_count(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_mesh_space *space = link->channels[i]->state == MSY_CHANNEL_OPEN
                                           ? msy_space_find(mesh, link->channels[i]->space)
                                           : NULL;
        if (space != NULL && !link->channels[i]->read_key) {
            space->kept_count += 1;
        }
    }
}

/* True if closing this session would leave one of its open spaces with too few sessions. */
static bool need_for_space(struct msy_mesh *mesh, const struct msy_mesh_link *link)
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

/* True if a transfer is in progress in the session, or the peer's version vector has not arrived
 * yet. */
static bool need_for_transfer(const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        if (channel->fetching || channel->serving || channel->transferring ||
            (channel->state == MSY_CHANNEL_OPEN && !channel->vector_known)) {
            return true;
        }
    }
    return false;
}

static bool need_always(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_neighbours_device device;
    memcpy(device.key, link->device, sizeof device.key);
    return !link->presence->need.met || !msy_neighbour_enough(mesh) || !msy_channels_open(link) ||
           msy_neighbours_is_active(&mesh->presence->neighbours.views, &device) ||
           mesh->now_ms < link->presence->need.bridge_until_ms || need_for_transfer(link) ||
           link->presence->need.supplies || msy_neighbour_links_seeds(mesh, link->device);
}

/* Returns the SWIM state of a peer that gossips, or NULL. */
static struct msy_swim_peer *need_peer(const struct msy_mesh *mesh,
                                       const struct msy_mesh_link *link)
{
    const struct msy_swim_member *member = msy_swim_get(&mesh->presence->swim, link->device);
    return member != NULL && (link->features & MSY_FEATURE_MEMBERS) != 0 ? member->peer : NULL;
}

static void need_changed(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_session_need *need = &link->presence->need;
    struct msy_swim_peer *peer = need_peer(mesh, link);
    need->reported_ms = mesh->now_ms;
    need->probe = 0;
    if (peer == NULL) {
        return;
    }
    if (peer->muted) {
        msy_swim_compare(&mesh->presence->swim, link->device); /* It may have missed updates. */
    }
    peer->muted = need->unneeded && need->peer_unneeded;
}

/* True if the mesh stays connected without this session. Starts a test if necessary. */
static bool need_has_bypass(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_presence *presence = mesh->presence;
    struct msy_session_need *need = &link->presence->need;
    struct msy_swim_peer *peer = need_peer(mesh, link);
    if (link->accepted) {
        return true;
    }
    struct msy_mesh_address *address = msy_mesh_address_of_link(mesh, link->number);
    if (address != NULL && address->routed_ms > presence->loss_ms &&
        (address->bypassed || !address->seed) && mesh->now_ms - link->live_ms < MSY_KEEP_SHORT_MS) {
        return true;
    }
    if (peer != NULL && need->probe == 0) {
        peer->muted = true;
        need->probe = msy_swim_renew_soon(&presence->swim);
        need->reported_ms = presence->members_at_ms = mesh->now_ms;
    }
    const bool bypassed = peer != NULL && peer->echoed >= need->probe;
    if (address != NULL) {
        address->bypassed = bypassed;
        address->routed_ms = bypassed ? presence->swim.long_ms : 0;
    }
    return bypassed;
}

static void need_report(struct msy_mesh *mesh, struct msy_mesh_link *link, bool spare)
{
    const uint64_t is_needed = spare ? 0 : 1;
    if (link->presence->need.unneeded != spare) {
        link->presence->need.unneeded = spare;
        need_changed(mesh, link);
        msy_session_numbers(mesh, link, MSY_MESSAGE_LEAN, &is_needed, 1);
    }
}

meshsync_status msy_unneeded_sessions_on_lean(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                              meshsync_bytes content)
{
    uint64_t is_needed = 0;
    if ((link->features & MSY_FEATURE_NEAR) == 0 ||
        !msy_message_get_numbers(content, &is_needed, 1) || is_needed > 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->presence->need.peer_unneeded = is_needed == 0;
    need_changed(mesh, link);
    mesh->presence->neighbours.need_at_ms =
        msy_min_u64(mesh->presence->neighbours.need_at_ms, mesh->now_ms + MSY_KEEP_MS);
    return MESHSYNC_OK;
}

void msy_unneeded_sessions_on_overdue(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_mesh_link *oldest = NULL;
    uint32_t count = 0;
    /* An established session only forwards what has crossed a bridge elsewhere. A node with few
     * neighbours is probably catching up. */
    if (link->presence->need.supplies || mesh->now_ms - link->live_ms >= MSY_KEEP_SHORT_MS ||
        !msy_neighbour_enough(mesh)) {
        return;
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *other = mesh->links[i];
        if (other->state == MSY_LINK_LIVE && other->presence->need.supplies) {
            count += 1;
            oldest = oldest == NULL || other->live_ms < oldest->live_ms ? other : oldest;
        }
    }
    if (count >= MSY_KEEP_SUPPLIERS_MAX) {
        oldest->presence->need.supplies = false;
    }
    link->presence->need.supplies = true;
}

/* --- Finding members of spaces with few sessions --- */

static meshsync_status seek_address(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    struct msy_mesh_address *address, uint32_t *lookups_left)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < mesh->spaces_count && *lookups_left != 0 && !address->sought; i++) {
        struct msy_mesh_space *space = mesh->spaces[i];
        if (space->joining || space->kept_count >= MSY_KEEP_SPACE_MIN) {
            continue;
        }
        *lookups_left -= 1;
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

/* For each space with too few sessions, selects some of its members to be dialled. The selected
 * members need not be neighbours. */
static void seek_members(struct msy_mesh *mesh)
{
    struct msy_store_txn *txn = NULL;
    uint32_t lookups_left = MSY_KEEP_LOOKUPS_MAX;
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
    for (uint32_t i = 0; i < 2 * count && lookups_left > 0 && status == MESHSYNC_OK; i++) {
        /* Try dead devices last. Do not skip them, because they may only be cut off by a
         * partition. */
        struct msy_mesh_address *address = mesh->presence->addresses[(first + i) % count];
        if (address->has_device && !address->self && !address->sought && !address->abandoned &&
            msy_swim_is_gone(&mesh->presence->swim, address->device) == (i >= count) &&
            msy_session_with(mesh, address->device, NULL) == NULL) {
            status = seek_address(mesh, txn, address, &lookups_left);
        }
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    msy_mesh_address_wake(mesh);
}

/* --- Timers --- */

/* Returns true if neither side needs the session, and closes the session after a delay. The
 * accepting side uses a longer delay, so that normally the dialling side closes first. */
static bool close_if_unneeded(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint64_t wait_ms = link->accepted ? 4 * (uint64_t)MSY_KEEP_SPARE_MS : MSY_KEEP_SPARE_MS;
    if (!link->presence->need.unneeded || !link->presence->need.peer_unneeded) {
        return false;
    }
    const bool bypassed = need_has_bypass(mesh, link);
    if (mesh->now_ms - link->presence->need.reported_ms < wait_ms) {
        return true;
    }
    if (bypassed) {
        msy_mesh_link_close(mesh, link, MESHSYNC_OK, "not needed now");
    } else {
        link->presence->need.bridge_until_ms = mesh->now_ms + MSY_KEEP_BRIDGE_MS;
        need_report(mesh, link, false);
    }
    return true;
}

void msy_unneeded_sessions_due(struct msy_mesh *mesh)
{
    bool again = msy_neighbour_large_mesh(mesh);
    bool joins = false;
    msy_neighbour_note(mesh);
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        mesh->spaces[i]->kept_count = 0;
    }
    for (uint32_t pass = 0; pass < 2; pass++) { /* The first pass counts the sessions that are
                                                   always needed. */
        for (uint32_t i = 0; i < mesh->links_count; i++) {
            struct msy_mesh_link *link = mesh->links[i];
            if (link->state != MSY_LINK_LIVE || need_always(mesh, link) != (pass == 0)) {
                continue;
            }
            bool needed = pass == 0 || need_for_space(mesh, link);
            if (needed) {
                need_count(mesh, link);
            }
            need_report(mesh, link, !needed);
        }
    }
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        joins = joins || mesh->spaces[i]->joining;
    }
    if (joins != mesh->presence->neighbours.joining) {
        mesh->presence->neighbours.joining = joins;
        msy_mesh_address_wake(mesh); /* While this node is joining a space, any known device is
                                        worth dialling. */
    }
    again = again || joins;
    if (mesh->presence->neighbours.seek_at_ms <= mesh->now_ms && again) {
        seek_members(mesh);
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        again =
            (mesh->links[i]->state == MSY_LINK_LIVE && close_if_unneeded(mesh, mesh->links[i])) ||
            again;
    }
    /* A check visits every session, so a hub checks less often. */
    const uint64_t pause_ms = (uint64_t)MSY_KEEP_MS * (1 + mesh->links_count / 256);
    mesh->presence->neighbours.need_at_ms = again ? mesh->now_ms + pause_ms : MSY_NEVER;
}
