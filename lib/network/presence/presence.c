/* SPDX-License-Identifier: Apache-2.0 */
/* The presence subsystem of the mesh state machine. It dispatches events, messages and timers, and
 * connects sessions to SWIM (docs/internals/protocol.md, section 15). In this file a member is a
 * device that shares an open space with this node. */
#include "presence/presence.h"

#include <stdio.h>
#include <string.h>

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/address_external.h"
#include "presence/address_gossip.h"
#include "presence/dial_reconnect.h"
#include "presence/lan_beacon.h"
#include "presence/neighbour_sessions.h"
#include "presence/state.h"
#include "presence/swim_membership.h"
#include "presence/swim_table.h"
#include "presence/unneeded_sessions.h"

/* A full SWIM step visits every peer. A node with more links than this, such as a seed, runs such
 * steps only at this interval, so that its work does not grow with the square of its links. */
enum { MEMBER_CROWD_LINKS = 24, MEMBER_CROWD_MS = 25 };

/* True if the session has an open space and is long-lived. Short sessions carry no membership
 * gossip. */
static bool member_has_open(const struct msy_mesh_link *link)
{
    if (link->deferred_at_ms != MSY_NEVER) {
        return false;
    }
    for (uint32_t i = 0; i < link->channels_count; i++) {
        if (link->channels[i]->state == MSY_CHANNEL_OPEN && !link->channels[i]->read_key) {
            return true;
        }
    }
    return false;
}

/* --- Which devices may learn about each other --- */

static bool member_is_in(struct msy_mesh *mesh, uint32_t space,
                         const uint8_t device[MSY_DEVICE_BYTES], struct msy_swim_member *member)
{
    bool has = false;
    if (mesh->presence->members_txn == NULL &&
        msy_store_begin(mesh->store, MSY_TXN_READ, &mesh->presence->members_txn) != MESHSYNC_OK) {
        mesh->presence->members_txn = NULL;
        return false; /* Membership is unknown for now. A later exchange of TALLY messages delivers
                         any missed updates. */
    }
    meshsync_status status =
        mesh->ports.is_member(mesh->ports.user, mesh->presence->members_txn, space, device, &has);
    if (status == MESHSYNC_OK && has && member != NULL) {
        member->in_space = space;
        member->in_epoch = mesh->presence->members_epoch;
    }
    return status == MESHSYNC_OK && has;
}

/*
 * True if we may exchange SWIM updates about `device` with the peer. The device must be a member of
 * a space that is open between the peer and this node. While this node is joining a space, the
 * members are unknown. In that case we accept incoming updates, but send no updates about other
 * devices.
 */
static bool member_may_share(void *user, const uint8_t peer[MSY_DEVICE_BYTES],
                             const uint8_t device[MSY_DEVICE_BYTES], struct msy_swim_member *member,
                             bool incoming)
{
    struct msy_mesh *mesh = user;
    const struct msy_mesh_link *link = mesh->presence->members_link;
    if (link == NULL || memcmp(link->device, peer, MSY_DEVICE_BYTES) != 0) {
        link = mesh->presence->members_link = msy_session_with(mesh, peer, NULL);
    }
    /* Try the space in which the device was last found, before any that need a read. */
    if (link != NULL && member != NULL && member->in_epoch == mesh->presence->members_epoch) {
        const struct msy_channel *channel = msy_channel_find(link, member->in_space);
        if (channel != NULL && channel->state == MSY_CHANNEL_OPEN) {
            return true;
        }
    }
    for (uint32_t i = 0; link != NULL && i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (channel->state != MSY_CHANNEL_OPEN || space == NULL) {
            continue;
        }
        if (space->joining ? incoming : member_is_in(mesh, channel->space, device, member)) {
            return true;
        }
    }
    return false;
}

/* Peers with which the same single space is open may learn about the same devices. */
static uint64_t member_scope(void *user, const uint8_t peer[MSY_DEVICE_BYTES])
{
    struct msy_mesh *mesh = user;
    const struct msy_mesh_link *link = msy_session_with(mesh, peer, NULL);
    if (link == NULL || link->channels_count != 1 || link->channels[0]->state != MSY_CHANNEL_OPEN) {
        return 0;
    }
    return mesh->presence->members_epoch << 32 | link->channels[0]->space;
}

/* --- SWIM steps --- */

static void member_send(struct msy_mesh *mesh, const struct msy_swim_send *send)
{
    struct msy_mesh_link *link = msy_session_with(mesh, send->device, NULL);
    meshsync_status status = MESHSYNC_OK;
    if (link == NULL || (link->features & MSY_FEATURE_MEMBERS) == 0) {
        return;
    }
    switch (send->type) {
    case MSY_SWIM_SEND_UPDATES:
        status = msy_message_put_members(&link->plain, send->grace_s,
                                         &mesh->presence->members->updates[send->updates_first],
                                         send->updates_count);
        break;
    case MSY_SWIM_SEND_SIGHT: status = msy_message_put_sight(&link->plain, &send->sight); break;
    case MSY_SWIM_SEND_TALLY: status = msy_message_put_tally(&link->plain, &send->tally); break;
    }
    msy_session_wrote(mesh, link, status);
}

static void member_on_transition(struct msy_mesh *mesh,
                                 const struct msy_swim_transition *transition)
{
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_MEMBER);
    if (effect != NULL) {
        effect->id = (uint64_t)transition->state;
        memcpy(effect->device, transition->device, sizeof effect->device);
    }
    if (transition->state >= MSY_SWIM_DEAD) {
        mesh->presence->loss_ms = mesh->presence->swim.long_ms;
    }
    msy_mesh_address_on_member(mesh, transition->device, transition->state == MSY_SWIM_ALIVE);
    if (transition->returned || transition->state >= MSY_SWIM_DEAD) {
        msy_neighbour_on_member(mesh, transition->device, transition->returned);
    }
}

static meshsync_status member_step(struct msy_mesh *mesh, struct msy_swim_event *event)
{
    struct msy_swim_effects *effects = mesh->presence->members;
    event->now_ms = mesh->now_ms;
    event->unix_ms = mesh->unix_ms;
    uint64_t timer_ms = MSY_NEVER;
    meshsync_status status = msy_swim_step(&mesh->presence->swim, event, effects, &timer_ms);
    if (mesh->links_count > MEMBER_CROWD_LINKS && timer_ms != MSY_NEVER &&
        (event->more || timer_ms > mesh->now_ms)) {
        timer_ms += MEMBER_CROWD_MS - 1 - timer_ms % MEMBER_CROWD_MS;
    }
    if (event->more) { /* Messages must not postpone a step that is due. */
        timer_ms = msy_min_u64(timer_ms, mesh->presence->members_at_ms);
    }
    mesh->presence->members_at_ms = msy_min_u64(timer_ms, mesh->presence->members_tally_ms);
    mesh->presence->members_link = NULL;
    msy_store_abort(mesh->presence->members_txn);
    mesh->presence->members_txn = NULL;
    for (uint32_t i = 0; i < effects->transitions_count; i++) {
        member_on_transition(mesh, &effects->transitions[i]);
    }
    for (uint32_t i = 0; i < effects->sends_count; i++) {
        member_send(mesh, &effects->sends[i]);
    }
    return status;
}

/* Registers the peer with SWIM if a space is open in the session. Returns true if the peer is
 * registered. */
static bool member_register(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_swim_event event = {.type = MSY_SWIM_MET,
                                   .device = link->device,
                                   .legacy = (link->features & MSY_FEATURE_MEMBERS) == 0};
    if (link->presence == NULL) {
        return false;
    }
    if (!link->presence->met && link->state == MSY_LINK_LIVE && member_has_open(link)) {
        link->presence->met = member_step(mesh, &event) == MESHSYNC_OK;
    }
    return link->presence->met;
}

void msy_presence_began(struct msy_mesh *mesh, uint64_t unix_ms)
{
    mesh->presence->swim.self->reported_unix_ms = unix_ms;
    mesh->presence->loss_ms = mesh->presence->swim.self->born_ms;
}

void msy_presence_recheck(struct msy_mesh *mesh)
{
    mesh->presence->members_at_ms = mesh->now_ms;
}

static void member_compare_soon(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    link->presence->tally_due = true;
    if (mesh->presence->members_tally_ms == MSY_NEVER) {
        mesh->presence->members_tally_ms = mesh->now_ms + MSY_SWIM_TALLY_MS;
    }
}

void msy_presence_space_changed(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    for (uint32_t i = 0; i < space->links_count; i++) {
        member_compare_soon(mesh, space->links[i]);
    }
    msy_presence_recheck(mesh);
}

void msy_presence_opened(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    if (link->presence->met) {
        member_compare_soon(mesh, link);
    }
    msy_presence_recheck(mesh);
}

void msy_presence_members(struct msy_mesh *mesh)
{
    mesh->presence->members_epoch += 1;
}

static void member_due(struct msy_mesh *mesh)
{
    struct msy_swim_event tick = {.type = MSY_SWIM_TICK};
    bool unmet = false;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        struct msy_swim_event heard = {.type = MSY_SWIM_HEARD,
                                       .device = link->device,
                                       .more = true,
                                       .heard_ms = link->heard_ms,
                                       .beat_ms = msy_link_heartbeat_ms(mesh, link)};
        if (member_register(mesh, link)) {
            (void)member_step(mesh, &heard);
        } else {
            unmet = unmet || (link->state == MSY_LINK_LIVE && member_has_open(link));
        }
    }
    if (mesh->presence->members_tally_ms <= mesh->now_ms) {
        mesh->presence->members_tally_ms = MSY_NEVER;
        for (uint32_t i = 0; i < mesh->links_count; i++) {
            struct msy_mesh_link *link = mesh->links[i];
            if (link->presence != NULL && link->presence->tally_due) {
                link->presence->tally_due = false;
                msy_mesh_address_retry(mesh, link);
                msy_swim_compare(&mesh->presence->swim, link->device);
            }
        }
    }
    (void)member_step(mesh, &tick);
    if (unmet && mesh->presence->members_tally_ms == MSY_NEVER) { /* If registering a peer ran out
                                                                     of memory, retry later. */
        mesh->presence->members_tally_ms = mesh->now_ms + MSY_SWIM_TALLY_MS;
        mesh->presence->members_at_ms =
            msy_min_u64(mesh->presence->members_at_ms, mesh->presence->members_tally_ms);
    }
}

/* True if either side removed the other's address. Unlike an unneeded session, this may have been
 * the peer's last one, so somebody must find out whether the peer is still reachable. */
static bool presence_undialled(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               meshsync_status status)
{
    const struct msy_swim_member *member = msy_swim_get(&mesh->presence->swim, link->device);
    return status == MESHSYNC_E_CANCELLED && !mesh->stopping &&
           (link->features & MSY_FEATURE_MEMBERS) != 0 && member != NULL &&
           member->update.state != MSY_SWIM_LEFT;
}

void msy_presence_gone(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       meshsync_status status)
{
    mesh->presence->neighbours.check_at_ms = mesh->now_ms;
    if (link->presence != NULL && link->presence->met &&
        msy_session_with(mesh, link->device, link) == NULL) {
        msy_swim_gone(&mesh->presence->swim, link->device,
                      (!link->bye && (link->lost || status == MESHSYNC_E_UNREACHABLE)) ||
                          presence_undialled(mesh, link, status));
        mesh->presence->members_at_ms = mesh->now_ms;
    }
}

void msy_presence_leave(struct msy_mesh *mesh)
{
    struct msy_swim_event event = {.type = MSY_SWIM_LEAVE};
    do { /* Each step notifies only some peers, so repeat until all have been notified. */
        (void)member_step(mesh, &event);
        event.type = MSY_SWIM_TICK;
    } while (mesh->presence->members->sends_count > 0);
}

static meshsync_status member_heard(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    struct msy_swim_event *event, bool good)
{
    if (!good || (link->features & MSY_FEATURE_MEMBERS) == 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    event->device = link->device;
    event->more = mesh->links_count > MEMBER_CROWD_LINKS;
    if (member_register(mesh, link)) {
        (void)member_step(mesh, event);
    }
    return MESHSYNC_OK; /* Messages from a peer that shares no space are ignored. */
}

static meshsync_status member_on_updates(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                         meshsync_bytes content)
{
    struct msy_swim_updates updates;
    struct msy_swim_event event = {.type = MSY_SWIM_UPDATES, .updates = &updates};
    return member_heard(mesh, link, &event, msy_message_get_members(content, &updates));
}

static meshsync_status member_on_sight(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content)
{
    struct msy_sight sight;
    struct msy_swim_event event = {.type = MSY_SWIM_SIGHT, .sight = &sight};
    return member_heard(mesh, link, &event, msy_message_get_sight(content, &sight));
}

static meshsync_status member_on_tally(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content)
{
    struct msy_tally tally;
    struct msy_swim_event event = {.type = MSY_SWIM_TALLY, .tally = &tally};
    return member_heard(mesh, link, &event, msy_message_get_tally(content, &tally));
}

/* --- Setup and teardown --- */

static meshsync_status presence_open(struct msy_mesh *mesh, const struct msy_mesh_options *options)
{
    struct msy_presence *presence = msy_new(mesh->alloc, sizeof *presence);
    if (presence == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    mesh->presence = presence;
    presence->peer_time.ahead_ms_max = options->clock_ahead_ms_max;
    presence->heal_at_ms = MSY_NEVER;
    presence->members_at_ms = MSY_NEVER;
    presence->members_tally_ms = MSY_NEVER;
    presence->addresses_at_ms = MSY_NEVER;
    presence->beacon_at_ms = MSY_NEVER;
    msy_neighbour_init(mesh);
    const struct msy_swim_options swim = {
        .alloc = mesh->alloc,
        .self = mesh->device,
        .seed = msy_prng_next(&mesh->prng),
        .beat_ms = mesh->keepalive_ms,
        .ports = {.may = member_may_share, .scope = member_scope, .user = mesh}};
    presence->members = msy_new(mesh->alloc, sizeof *presence->members);
    return presence->members == NULL ? MESHSYNC_E_NO_MEMORY
                                     : msy_swim_init(&presence->swim, &swim, mesh->now_ms, 0);
}

static void presence_end(struct msy_mesh *mesh)
{
    struct msy_presence *presence = mesh->presence;
    if (presence == NULL) {
        return;
    }
    msy_mesh_address_free(mesh);
    if (presence->members != NULL) {
        msy_swim_fini(&presence->swim);
    }
    msy_free(mesh->alloc, presence->members, sizeof *presence->members);
    msy_free(mesh->alloc, presence, sizeof *presence);
    mesh->presence = NULL;
}

meshsync_status msy_presence_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->presence = msy_new(mesh->alloc, sizeof *link->presence);
    if (link->presence == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_init(&link->presence->early, mesh->alloc, MSY_ADDRESS_EARLY_BYTES_MAX);
    return MESHSYNC_OK;
}

void msy_presence_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->presence != NULL) {
        msy_buf_fini(&link->presence->early);
    }
    msy_free(mesh->alloc, link->presence, sizeof *link->presence);
    link->presence = NULL;
}

/* --- Timers --- */

static void presence_due(struct msy_mesh *mesh)
{
    struct msy_presence *presence = mesh->presence;
    if (presence->members_at_ms <= mesh->now_ms) {
        member_due(mesh);
    }
    if (presence->neighbours.views_at_ms <= mesh->now_ms ||
        presence->neighbours.check_at_ms <= mesh->now_ms) {
        msy_neighbour_due(mesh);
    }
    if (msy_timer_expired(mesh, &presence->neighbours.need_at_ms)) {
        msy_unneeded_sessions_due(mesh);
    }
    if (presence->addresses_at_ms <= mesh->now_ms) {
        msy_mesh_address_due(mesh);
        msy_mesh_address_drop_departed(mesh);
    }
    if (msy_timer_expired(mesh, &presence->beacon_at_ms)) {
        msy_beacon_due(mesh);
    }
}

static uint64_t presence_next_ms(const struct msy_mesh *mesh)
{
    const struct msy_presence *presence = mesh->presence;
    uint64_t next_ms = msy_min_u64(presence->members_at_ms, presence->addresses_at_ms);
    next_ms = msy_min_u64(next_ms, presence->beacon_at_ms);
    next_ms = msy_min_u64(next_ms, presence->neighbours.views_at_ms);
    next_ms = msy_min_u64(next_ms, presence->neighbours.check_at_ms);
    return msy_min_u64(next_ms, presence->neighbours.need_at_ms);
}

/* --- Subsystem table --- */

const struct msy_subsystem msy_presence_subsystem = {
    .open = presence_open,
    .end = presence_end,
    .event =
        {
            [MSY_MESH_PEER_ADD] = msy_mesh_address_seed,
            [MSY_MESH_PEER_REMOVE] = msy_mesh_address_seed,
            [MSY_MESH_LISTENING] = msy_mesh_address_listening,
            [MSY_MESH_KNOWN] = msy_mesh_address_restore,
            [MSY_MESH_FOUND] = msy_mesh_address_discovered,
            [MSY_MESH_OUTSIDE] = msy_mesh_address_external,
            [MSY_MESH_LAN] = msy_beacon_start,
            [MSY_MESH_BEACON_FROM] = msy_beacon_make,
            [MSY_MESH_BEACON_IN] = msy_beacon_on,
        },
    .message =
        {
            [MSY_MESSAGE_ADDRESSES] = msy_mesh_address_on_message,
            [MSY_MESSAGE_MEMBERS] = member_on_updates,
            [MSY_MESSAGE_SIGHT] = member_on_sight,
            [MSY_MESSAGE_TALLY] = member_on_tally,
            [MSY_MESSAGE_NEAR] = msy_neighbour_on,
            [MSY_MESSAGE_LEAN] = msy_unneeded_sessions_on_lean,
        },
    .due = presence_due,
    .next_ms = presence_next_ms,
};
