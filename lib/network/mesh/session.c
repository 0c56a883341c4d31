/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions, which are links after the handshake (docs/internals/protocol.md, section 4). This file
 * starts and ends sessions, dispatches their messages and resolves duplicate sessions. */
#include "mesh/session.h"

#include <string.h>

#include "mesh/heartbeat.h"
#include "mesh/progress.h"
#include "mesh/rotated_keys.h"
#include "mesh/space_negotiation.h"
#include "mesh/subsystems.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"

/* Delay before a duplicate session is resolved. It gives the peer time to answer a PING on the
 * older session. */
#define MSY_DUPLICATE_SESSION_MS 500u
/* When two known peers reconnect, messages that only a long-lived session needs are delayed by this
 * time. */
#define MSY_DEFERRED_MS 250u
/* Minimum interval between warnings that the node turns peers away, in ms. */
#define MSY_FULL_WARNING_MS 600000u

/* The text of a BYE with E_LIMIT from a full node. */
static const char session_full[] = "too many sessions";

/* Imitates a future release for tests: sends unknown optional message types and extra elements. */
static void session_unknown(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    const uint64_t numbers[6] = {mesh->unix_ms, mesh->unix_ms, 0, 1, 2, 3};
    /* The first optional types are assigned. */
    for (uint32_t type = MSY_MESSAGE_TYPE_OPTIONAL + 42; type <= UINT8_MAX; type += 42) {
        msy_session_numbers(mesh, link, (enum msy_message_type)type, numbers, 6);
    }
    msy_session_numbers(mesh, link, MSY_MESSAGE_PONG, numbers, 6);
}

/* --- start and end ---------------------------------------------------------------------------- */

static void session_notice(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                           meshsync_status status)
{
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_PEER);
    if (effect != NULL) {
        effect->link = link->number;
        effect->status = status;
        memcpy(effect->device, link->device, sizeof effect->device);
    }
}

/* Returns the oldest other session with the same running node (same device key and instance id), or
 * NULL. */
static struct msy_mesh_link *session_duplicate(struct msy_mesh *mesh,
                                               const struct msy_mesh_link *link)
{
    struct msy_mesh_link *oldest = NULL;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *other = mesh->links[i];
        if (other != link && other->state == MSY_LINK_LIVE &&
            memcmp(other->device, link->device, sizeof link->device) == 0 &&
            memcmp(other->instance, link->instance, sizeof link->instance) == 0 &&
            (oldest == NULL || other->live_ms < oldest->live_ms)) {
            oldest = other;
        }
    }
    return oldest;
}

/* Returns true if this side chooses which duplicate session to close. If both sides chose, they
 * might close different sessions. The side with the smaller device key chooses. If the keys are
 * equal, the side with the smaller instance id chooses. */
static bool session_decides(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    int order = memcmp(mesh->device, link->device, sizeof link->device);
    if (order == 0) {
        order = memcmp(mesh->instance, link->instance, sizeof link->instance);
    }
    return order < 0;
}

/* Sends the messages that only a long-lived session needs, unless they were already sent. */
static void session_send_deferred(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->deferred_at_ms == MSY_NEVER || link->state != MSY_LINK_LIVE) {
        return;
    }
    link->deferred_at_ms = MSY_NEVER;
    msy_session_ping(mesh, link);
    msy_spaces_offer(mesh, link);
    if (msy_channels_open(link)) {
        msy_presence_recheck(mesh);
        msy_mesh_link_wake(mesh, link, &link->addresses_at_ms, mesh->now_ms);
    }
}

/* Closes the link, and returns true, if the peer lacks a required feature. No space is mentioned to
 * the peer, so it cannot mistake this for a decision about its access. */
static bool session_refuse_outdated(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (!link->outdated) {
        msy_outdated_remove(mesh, link->device);
        return false;
    }
    msy_outdated_add(mesh, link);
    msy_mesh_address_connected(mesh, link);
    link->end_code = MESHSYNC_REASON_PEER_TOO_OLD;
    msy_mesh_link_close(mesh, link, MESHSYNC_E_UNSUPPORTED, MSY_OUTDATED_MESSAGE);
    link->was_live = false; /* No subsystem has seen the session. */
    return true;
}

/* Closes an incoming link, and returns true, if the node is full. One further link may come from a
 * connected device, whose older session may be dead. */
static bool session_turn_away(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    const uint64_t spare = msy_session_with(mesh, link->device, link) != NULL ? 1 : 0;
    if (!link->accepted || msy_session_count(mesh) <= mesh->sessions_max + spare) {
        return false;
    }
    if (mesh->now_ms >= mesh->full_warning_ms) {
        mesh->full_warning_ms = mesh->now_ms + MSY_FULL_WARNING_MS;
        msy_mesh_log(mesh, MSY_LOG_WARN, link, 0,
                     "this node is at its session limit of %u, and turns peers away: add another "
                     "hub, or use a relay",
                     (unsigned)mesh->sessions_max);
    }
    msy_mesh_link_close(mesh, link, MESHSYNC_E_LIMIT, session_full);
    link->was_live = false; /* No subsystem has seen the session. */
    return true;
}

void msy_session_start(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->live_ms = mesh->now_ms;
    if (msy_presence_open_link(mesh, link) != MESHSYNC_OK ||
        msy_sync_open_link(mesh, link) != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_NO_MEMORY, "out of memory");
        return;
    }
    if (session_refuse_outdated(mesh, link) || session_turn_away(mesh, link)) {
        return;
    }
    msy_peer_time_start(mesh, link);
    mesh->entropy.fill(mesh->entropy.user, link->pad_key, sizeof link->pad_key);
    msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, mesh->now_ms + mesh->keepalive_ms);
    msy_mesh_log(mesh, MSY_LOG_INFO, link, 0, "session on link %u with %02x%02x%02x%02x, %s",
                 link->number, link->device[0], link->device[1], link->device[2], link->device[3],
                 link->remote);
    if (memcmp(link->device, mesh->device, sizeof mesh->device) == 0) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, 0,
                     "another node has this node's identity: run only one copy of a node's folder");
    }
    msy_mesh_address_connected(mesh, link);
    if (msy_session_with(mesh, link->device, link) == NULL) {
        session_notice(mesh, link, MESHSYNC_OK);
    }
    struct msy_mesh_link *duplicate = session_duplicate(mesh, link);
    if (duplicate != NULL) {
        msy_session_ping(mesh, duplicate);
        if (session_decides(mesh, link)) {
            msy_mesh_link_wake(mesh, link, &link->duplicate_at_ms,
                               mesh->now_ms + MSY_DUPLICATE_SESSION_MS);
        }
    }
    if (link->state == MSY_LINK_LIVE) {
        msy_rotated_send(mesh, link);
    }
    if (mesh->offer.unknown && link->state == MSY_LINK_LIVE) {
        session_unknown(mesh, link);
    }
    if (link->state == MSY_LINK_LIVE) {
        msy_pace_metered_start(mesh, link);
        uint64_t wait_ms = msy_spaces_reopen(mesh, link) ? MSY_DEFERRED_MS : 0;
        msy_mesh_link_wake(mesh, link, &link->deferred_at_ms, mesh->now_ms + wait_ms);
        if (wait_ms == 0) {
            session_send_deferred(mesh, link);
        }
    }
}

/* Returns true if the device has another session. A closed session counts until its end has been
 * reported. */
static bool session_has_other(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        const struct msy_mesh_link *other = mesh->links[i];
        if (other != link && memcmp(other->device, link->device, sizeof link->device) == 0 &&
            (other->state == MSY_LINK_LIVE || (other->was_live && !other->close_notified))) {
            return true;
        }
    }
    return false;
}

void msy_session_end(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    meshsync_status status = link->end_status;
    msy_fetch_fragments_save(mesh, link);
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_channel *channel = link->channels[i];
        if (msy_channel_is(channel, MSY_DIR_IN)) {
            msy_acks_cache(mesh, link, channel);
            msy_since_note_contact(mesh, link, channel->space);
            msy_want_release(mesh, link, channel, mesh->now_ms);
        }
    }
    msy_pace_round_on_lost(mesh, link);
    msy_presence_gone(mesh, link, status);
    if (!session_has_other(mesh, link)) {
        session_notice(mesh, link, status != MESHSYNC_OK ? status : MESHSYNC_E_CANCELLED);
    }
}

/* --- timers ----------------------------------------------------------------------------------- */

/* Closes the newer of two duplicate sessions, unless the older one has been silent since the newer
 * one started. */
static void session_resolve_duplicate(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_mesh_link *duplicate = session_duplicate(mesh, link);
    if (duplicate == NULL) {
        return;
    }
    if (duplicate->heard_ms >= link->live_ms) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_EXISTS, "duplicate session");
    } else {
        msy_mesh_link_close(mesh, duplicate, MESHSYNC_E_UNREACHABLE, "replaced by a newer session");
    }
}

/* If the timer of an open link has expired, clears it and returns true. */
static bool session_timer_expired(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                  uint64_t *timer_ms)
{
    if (link->state == MSY_LINK_GONE || *timer_ms > mesh->now_ms) {
        return false;
    }
    *timer_ms = MSY_NEVER;
    return true;
}

void msy_session_due(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (session_timer_expired(mesh, link, &link->heartbeat_at_ms)) {
        msy_heartbeat_due(mesh, link);
    }
    if (session_timer_expired(mesh, link, &link->duplicate_at_ms)) {
        session_resolve_duplicate(mesh, link);
    }
    if (link->deferred_at_ms <= mesh->now_ms) {
        session_send_deferred(mesh, link);
    }
    if (session_timer_expired(mesh, link, &link->addresses_at_ms) &&
        link->deferred_at_ms == MSY_NEVER) {
        msy_mesh_address_advertise(
            mesh, link); /* If addresses are deferred, session_send_deferred() restarts the
                            timer. */
    }
    if (session_timer_expired(mesh, link, &link->serve_at_ms)) {
        msy_serve_turn(mesh, link);
    }
}

/* --- messages -------------------------------------------------------------------------------- */

meshsync_status msy_session_on_bye(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    meshsync_status reason = MESHSYNC_OK;
    meshsync_bytes text;
    if (!msy_message_get_bye(content, &reason, &text)) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->bye = true;
    const bool full = reason == MESHSYNC_E_LIMIT && text.len == sizeof session_full - 1 &&
                      memcmp(text.data, session_full, text.len) == 0;
    msy_mesh_link_close(mesh, link, reason,
                        full ? "the peer is full: it has reached its session limit; connect to "
                               "another member, or use a relay"
                             : "closed by peer");
    return MESHSYNC_OK;
}

static meshsync_status session_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       uint8_t type, meshsync_bytes content)
{
    if (type == MSY_MESSAGE_CHANGES || type == MSY_MESSAGE_PACKED || type == MSY_MESSAGE_IMAGE ||
        type == MSY_MESSAGE_FRAGMENT) {
        msy_pace_metered_got(link, content.len);
    }
    if (type == MSY_MESSAGE_MEMBERS || type == MSY_MESSAGE_SIGHT || type == MSY_MESSAGE_TALLY) {
        session_send_deferred(mesh, link); /* The peer is gossiping about members, so the session is
                                              long-lived. */
    }
    if (type >= MSY_CONTENT_GET && type <= MSY_CONTENT_READY) {
        return msy_content_on_message(mesh, link, type, content);
    }
    if (type == MSY_MESSAGE_SUCCESSION) {
        return msy_rotated_on_message(link, content);
    }
    msy_on_message on = msy_subsystems_message(type);
    if (on == NULL) {
        return type >= MSY_MESSAGE_TYPE_OPTIONAL ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    }
    const meshsync_status status = on(mesh, link, content);
    if (link->state == MSY_LINK_LIVE && msy_fetch_take_overdue(link)) {
        msy_unneeded_sessions_on_overdue(mesh, link);
    }
    return status;
}

/* Returns the largest message that the peer may send now. The limit is low until the peer has
 * opened a space, so that an unknown peer cannot use much memory. */
static uint32_t session_message_max(const struct msy_mesh_link *link)
{
    return link->opened ? MSY_MESSAGE_BYTES_MAX : MSY_CLOSED_MESSAGE_BYTES_MAX;
}

void msy_session_record(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes record)
{
    size_t at = 0;
    meshsync_status status = msy_noise_open(&link->receiving, record, &link->message);
    while (status == MESHSYNC_OK && link->state == MSY_LINK_LIVE &&
           link->message.len - at >= MSY_MESSAGE_HEAD_BYTES) {
        uint8_t type = 0;
        uint32_t len = 0;
        msy_message_head(link->message.data + at, &type, &len);
        if (len > session_message_max(link)) {
            status = MESHSYNC_E_LIMIT;
            break;
        }
        if (link->message.len - at - MSY_MESSAGE_HEAD_BYTES < len) {
            break;
        }
        meshsync_bytes content = {link->message.data + at + MSY_MESSAGE_HEAD_BYTES, len};
        const size_t cap = link->message.cap;
        status = session_message(mesh, link, type, content);
        msy_moving_on_message(mesh, link, type, content);
        at += MSY_MESSAGE_HEAD_BYTES + len;
        if (link->message.cap == 0) { /* An effect has taken the buffer with its last message. */
            at = 0;
            (void)msy_buf_reserve(&link->message, cap); /* Growing it would copy the next one. */
        }
    }
    if (status != MESHSYNC_OK) {
        const char *text = status == MESHSYNC_E_AUTH       ? "record is forged or damaged"
                           : status == MESHSYNC_E_PROTOCOL ? "protocol violation"
                                                           : "cannot process message";
        msy_mesh_link_close(mesh, link, status, text);
    }
    msy_buf_consume(&link->message, at);
}
