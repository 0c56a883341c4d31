/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the spaces that two peers share, and grants or refuses access to them
 * (docs/internals/protocol.md, section 5). Messages identify a space by a blinded id, which is a
 * hash keyed with the space's discovery secret. The id differs for each session and direction, so
 * it reveals nothing and cannot be replayed.
 */
#include "mesh/space_negotiation.h"

#include <stdlib.h>
#include <string.h>

#include "base/dynamic_array.h"
#include "mesh/refuse_peer.h"
#include "mesh/teardown.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "secure/join_proof.h"
#include "sync/sync.h"

enum {
    /* The list of spaces is resent at limited intervals: we wait 1 ms for every SPACES_PER_MS
     * spaces. Without the wait, an application that creates many spaces would send the whole list
     * after each one. */
    SPACES_PER_MS = 16
};

static const char spaces_blind_label[] = "meshsync blind 1";
static const char spaces_pad_label[] = "meshsync pad 1";

/* --- list of spaces --------------------------------------------------------------------------- */

static void space_free(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    msy_sync_close_space(mesh, space);
    msy_vector_fini(&space->vector);
    msy_buf_fini(&space->held);
    msy_free(mesh->alloc, space->links, space->links_cap * sizeof *space->links);
    msy_wipe(space->invite_seed, sizeof space->invite_seed);
    msy_wipe(space->discovery, sizeof space->discovery);
    msy_free(mesh->alloc, space, sizeof *space);
}

void msy_spaces_free(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        space_free(mesh, mesh->spaces[i]);
    }
    msy_free(mesh->alloc, mesh->spaces, mesh->spaces_cap * sizeof *mesh->spaces);
    msy_free(mesh->alloc, mesh->spaces_due_ms, mesh->spaces_due_cap * sizeof(uint64_t));
    mesh->spaces = NULL;
    mesh->spaces_count = 0;
}

static struct msy_mesh_space *space_open(struct msy_mesh *mesh, uint32_t number)
{
    struct msy_mesh_space *space = msy_space_new(mesh, number);
    if (space == NULL || msy_sync_open_space(mesh, space) == MESHSYNC_OK) {
        return space;
    }
    msy_space_detach(mesh, space);
    space_free(mesh, space);
    return NULL;
}

static void spaces_shut(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel)
{
    if (channel->has_ours) {
        const uint64_t number = channel->ours;
        msy_session_numbers(mesh, link, MSY_MESSAGE_SHUT, &number, 1);
    }
    msy_channel_remove(mesh, link, channel);
}

/* Closes all channels of a space that this node no longer has. */
static void space_leave(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        struct msy_channel *channel = msy_channel_find(link, space->number);
        if (link->state == MSY_LINK_LIVE && channel != NULL) {
            spaces_shut(mesh, link, channel);
        }
    }
}

static void spaces_sweep(struct msy_mesh *mesh, bool *changed)
{
    for (uint32_t i = 0; i < mesh->spaces_count;) {
        struct msy_mesh_space *space = mesh->spaces[i];
        if (space->seen) {
            i += 1;
            continue;
        }
        *changed = true;
        space_leave(mesh, space);
        msy_space_detach(mesh, space);
        space_free(mesh, space);
    }
}

/* Gets the entry for the copy with this number. Adds it for a new space, or moves the entry of a
 * copy that has been replaced. */
static meshsync_status spaces_enter(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    uint32_t number, struct msy_mesh_space **space, bool *changed)
{
    struct msy_space_origin origin;
    *space = msy_space_find(mesh, number);
    if (*space != NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_space_origin(txn, number, &origin);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space =
        origin.first != number ? msy_space_find(mesh, msy_space_current(mesh, origin.first)) : NULL;
    if (*space != NULL) {
        (*space)->swap_lsn = origin.swap_lsn;
        msy_sync_swapped(mesh, txn, *space, number);
        return MESHSYNC_OK;
    }
    *space = space_open(mesh, number);
    if (*space == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *changed = true;
    (*space)->first = origin.first;
    (*space)->swap_lsn = origin.swap_lsn;
    msy_sync_load_space(mesh, txn, *space);
    return MESHSYNC_OK;
}

meshsync_status msy_spaces_load(struct msy_mesh *mesh, uint32_t only, bool *changed)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    *changed = false;
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        mesh->spaces[i]->seen = only != 0 && mesh->spaces[i]->first != only;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK && only != 0) {
        status = msy_space_copy(txn, only, &only);
    }
    uint32_t number = only == 0 ? 0 : only - 1;
    while (status == MESHSYNC_OK) {
        struct msy_mesh_space *space = NULL;
        status = only != 0 && number >= only ? MESHSYNC_E_END
                                             : msy_history_next_space(txn, &number, &row);
        if (status != MESHSYNC_OK || row.left || row.detached || (only != 0 && number != only)) {
            continue;
        }
        status = spaces_enter(mesh, txn, number, &space, changed);
        if (status != MESHSYNC_OK) {
            continue;
        }
        const bool ticket =
            space->joining != row.joining ||
            memcmp(space->invite_seed, row.invite_seed, sizeof row.invite_seed) != 0;
        const bool rules = space->version != row.version || space->labelled != (row.label[0] != 0);
        space->ticket += ticket ? 1 : 0;
        if (ticket || (space->version != 0 && rules)) {
            msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms);
        }
        space->seen = true;
        space->joining = row.joining;
        space->labelled = row.label[0] != 0;
        space->newcomer = space->newcomer || row.joining;
        space->version = row.version;
        memcpy(space->id, row.id, sizeof space->id);
        if (space->serial == 0 ||
            memcmp(space->discovery, row.discovery, sizeof row.discovery) != 0) {
            space->serial = ++mesh->spaces_serial;
        }
        memcpy(space->discovery, row.discovery, sizeof space->discovery);
        memcpy(space->invite_seed, row.invite_seed, sizeof space->invite_seed);
        status = msy_catch_up_load(mesh, txn, space);
    }
    msy_wipe(&row, sizeof row);
    msy_store_abort(txn);
    if (status != MESHSYNC_E_END) {
        return status; /* The list is incomplete, so do not remove any space. */
    }
    spaces_sweep(mesh, changed);
    return MESHSYNC_OK;
}

/* --- blinded ids ----------------------------------------------------------------------------- */

static void spaces_blind(const struct msy_mesh_link *link, const struct msy_mesh_space *space,
                         bool by_initiator, uint8_t id[MSY_BLIND_BYTES])
{
    const uint8_t role = by_initiator ? 0 : 1;
    const meshsync_bytes parts[3] = {
        {(const uint8_t *)spaces_blind_label, sizeof spaces_blind_label - 1},
        {&role, 1},
        {link->hash, sizeof link->hash},
    };
    msy_hash_keyed(id, MSY_BLIND_BYTES, (meshsync_bytes){space->discovery, sizeof space->discovery},
                   parts, 3);
}

static int spaces_compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, MSY_BLIND_BYTES); /* struct msy_expected also starts with the id. */
}

/* A peer that does not support a space's version gets none of its data. We still accept its own. */
static bool spaces_supported(const struct msy_mesh_link *link, const struct msy_mesh_space *space)
{
    return space->version < 4 || (link->features & MSY_FEATURE_CELLS) != 0;
}

/* Computes the blinded id that the peer must present for each of our spaces. */
static meshsync_status spaces_expect(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t count)
{
    if (count > link->expected_cap) {
        struct msy_expected *grown = msy_resize(
            mesh->alloc, link->expected, link->expected_cap * sizeof *grown, count * sizeof *grown);
        if (grown == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        link->expected = grown;
        link->expected_cap = count;
    }
    link->expected_count = count;
    link->matched_serial = 0;
    for (uint32_t i = 0; i < count; i++) {
        spaces_blind(link, mesh->spaces[i], link->accepted, link->expected[i].id);
        link->expected[i].space = mesh->spaces[i]->number;
    }
    if (link->expected_count > 0) {
        qsort(link->expected, link->expected_count, sizeof *link->expected, spaces_compare_ids);
    }
    return MESHSYNC_OK;
}

static uint32_t spaces_offered(const struct msy_mesh *mesh)
{
    return mesh->spaces_count < MSY_SESSION_SPACES_MAX ? mesh->spaces_count
                                                       : MSY_SESSION_SPACES_MAX;
}

/* True if we list only the spaces that the peer has listed. A hub then neither sends nor keeps
 * anything for a device about the spaces of other devices. */
static bool spaces_answers(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return link->may_answer && mesh->spaces_count > MSY_SPACES_LIST_MIN;
}

/* Makes link->expected hold the spaces in the peer's list. Hashes only those that are new since
 * the last call, and sets *found if the peer has any of them. */
static meshsync_status spaces_match(struct msy_mesh *mesh, struct msy_mesh_link *link, bool *found)
{
    const size_t listed = link->peer_ids.len / MSY_BLIND_BYTES;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < link->expected_count; i++) {
        const struct msy_mesh_space *space = msy_space_find(mesh, link->expected[i].space);
        if (space != NULL && space->serial <= link->matched_serial) {
            link->expected[kept++] = link->expected[i];
        }
    }
    link->expected_count = kept;
    if (kept == 0) {
        msy_free(mesh->alloc, link->expected, link->expected_cap * sizeof *link->expected);
        link->expected = NULL;
        link->expected_cap = 0;
    }
    for (uint32_t i = 0; i < spaces_offered(mesh) && listed > 0; i++) {
        if (mesh->spaces[i]->serial <= link->matched_serial) {
            continue;
        }
        struct msy_expected one = {.space = mesh->spaces[i]->number};
        spaces_blind(link, mesh->spaces[i], link->accepted, one.id);
        if (bsearch(one.id, link->peer_ids.data, listed, MSY_BLIND_BYTES, spaces_compare_ids) ==
            NULL) {
            continue;
        }
        if (!msy_array_grow(mesh->alloc, &link->expected, &link->expected_cap,
                            link->expected_count + 1, sizeof one)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        link->expected[link->expected_count++] = one;
        *found = true;
    }
    /* A space beyond the limit gets its turn when an earlier one goes. */
    link->matched_serial = mesh->spaces_count <= MSY_SESSION_SPACES_MAX ? mesh->spaces_serial : 0;
    if (link->expected_count > kept) {
        qsort(link->expected, link->expected_count, sizeof *link->expected, spaces_compare_ids);
    }
    return MESHSYNC_OK;
}

/* Sends our list of spaces. Unless `due` is set, omits an answer that has nothing new. */
static void spaces_list(struct msy_mesh *mesh, struct msy_mesh_link *link, bool due)
{
    const bool answers = spaces_answers(mesh, link);
    meshsync_status status = answers && link->listed
                                 ? spaces_match(mesh, link, &due)
                                 : spaces_expect(mesh, link, spaces_offered(mesh));
    if (status == MESHSYNC_OK && answers && !(link->listed && due)) {
        return;
    }
    const uint32_t count = link->expected_count;
    uint32_t padded = MSY_SPACES_LIST_MIN;
    while (padded < count) {
        padded *= 2;
    }
    msy_buf_reset(&mesh->scratch);
    if (status == MESHSYNC_OK) {
        status = msy_buf_reserve(&mesh->scratch, (size_t)padded * MSY_BLIND_BYTES);
    }
    if (status != MESHSYNC_OK) {
        msy_session_wrote(mesh, link, status);
        return;
    }
    uint8_t *ids = mesh->scratch.data;
    for (uint32_t i = 0; i < padded; i++) {
        uint8_t *id = ids + (size_t)i * MSY_BLIND_BYTES;
        uint8_t index[4];
        msy_put_be32(index, i);
        if (i < count) {
            spaces_blind(link, msy_space_find(mesh, link->expected[i].space), !link->accepted, id);
            continue;
        }
        /* Keep the padding ids constant within a session. Otherwise a peer could tell them from
         * real space ids by comparing two lists. */
        const meshsync_bytes parts[2] = {
            {(const uint8_t *)spaces_pad_label, sizeof spaces_pad_label - 1}, {index, 4}};
        msy_hash_keyed(id, MSY_BLIND_BYTES, (meshsync_bytes){link->pad_key, sizeof link->pad_key},
                       parts, 2);
    }
    qsort(ids, padded, MSY_BLIND_BYTES, spaces_compare_ids);
    msy_session_wrote(mesh, link, msy_message_put_spaces(&link->plain, ids, padded));
}

void msy_spaces_offer(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    spaces_list(mesh, link, true);
}

/* --- granting access -------------------------------------------------------------------------- */

static meshsync_status spaces_put_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       struct msy_channel *channel,
                                       const struct msy_mesh_space *space, struct msy_open open)
{
    uint8_t id[MSY_BLIND_BYTES];
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    uint8_t proof[MSY_SIGN_BYTES];
    open.channel = channel->ours;
    open.id = id;
    open.reason = channel->refuses;
    channel->ticket = space->ticket;
    spaces_blind(link, space, !link->accepted, id);
    if (space->joining) {
        msy_join_proof_make(space->id, space->invite_seed, mesh->device, invite, proof);
        open.invite = invite;
        open.proof = proof;
    }
    return msy_message_put_open(&link->plain, &open);
}

/* Returns the LSN of the change that revoked the peer, or 0 if it is not revoked. */
static uint64_t spaces_revocation(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  const struct msy_mesh_link *link,
                                  const struct msy_mesh_space *space)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    uint64_t lsn = 0;
    if (space->version < 2 || ports->revocation == NULL ||
        ports->revocation(ports->user, txn, space->number, link->device, &lsn) != MESHSYNC_OK) {
        return 0;
    }
    return lsn;
}

/*
 * Opens or closes the channel's inbound direction. We normally accept data from a peer that grants
 * us access. We do not if the peer is revoked, or is joining with a ticket that may be invalid. The
 * timestamp of the peer's member record is not considered. As exceptions, we still accept the
 * peer's data in three cases:
 * - The peer disputes our claim that it is revoked or that its ticket is unknown. The peer then has
 *   records that we lack.
 * - We do not know the peer's ticket, but we are still joining and know few tickets.
 * - The peer's admission is pending. Its member record must reach a member that can admit the peer.
 */
static void spaces_update_inbound(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, const struct msy_mesh_space *space,
                                  int32_t reason)
{
    const bool may = reason == MESHSYNC_REFUSAL_NONE;
    const bool revoked = reason == MESHSYNC_REFUSAL_REMOVED;
    const bool unknown = reason == MESHSYNC_REFUSAL_TICKET_UNKNOWN;
    channel->disputes = channel->disputes && !may;
    bool unheard = channel->has_invite ? !may && reason != MESHSYNC_REFUSAL_PENDING &&
                                             !(unknown && (channel->disputes || space->joining))
                                       : revoked && !channel->disputes;
    bool accepts = channel->grants && !unheard;
    if (channel->ignored && accepts) {
        /* We ignored the peer's version vector earlier. Reconnect, because the peer resends its
         * vector only in a new session. */
        msy_mesh_link_close(mesh, link, MESHSYNC_OK, "reconnecting after admission");
        return;
    }
    if (unheard && !channel->ignored && !revoked && reason != MESHSYNC_REFUSAL_STILL_JOINING) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, channel->space,
                     "link %u: a newcomer is not let into space %u: its ticket was refused, and "
                     "the list of peers says why",
                     link->number, channel->space);
    }
    channel->ignored = unheard;
    if (accepts && !msy_channel_is(channel, MSY_DIR_IN)) {
        msy_channel_open_dir(channel, MSY_DIR_IN);
        msy_presence_opened(mesh, link);
        msy_mesh_link_wake(mesh, link, &link->addresses_at_ms, mesh->now_ms);
    } else if (!accepts && msy_channel_is(channel, MSY_DIR_IN)) {
        msy_channel_close_in(mesh, link, channel);
    }
}

/* Sends OPEN to grant or refuse access, and opens or closes the outbound direction accordingly. */
static meshsync_status spaces_announce(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       struct msy_mesh_link *link, struct msy_channel *channel,
                                       struct msy_mesh_space *space, bool objects)
{
    const bool may = channel->refuses == MESHSYNC_REFUSAL_NONE;
    const bool was = msy_channel_is(channel, MSY_DIR_OUT);
    const uint64_t removal = may ? 0 : spaces_revocation(mesh, txn, link, space);
    if (!channel->has_ours) {
        channel->has_ours = true;
        channel->ours = link->ours_next;
        link->ours_next += 1;
    }
    msy_mesh_log(mesh, MSY_LOG_DEBUG, link, space->number, "link %u: %s in space %u", link->number,
                 may ? "admitted" : "refused", space->number);
    if (may && !was && channel->was_granted) {
        /* We are granting access again after withdrawing it. Ignore any requests still in flight
         * from before the withdrawal, because the peer no longer expects replies. */
        channel->fence = msy_session_fence(mesh, link);
    }
    meshsync_status status = spaces_put_open(mesh, link, channel, space,
                                             (struct msy_open){.grant = may, .disputes = objects});
    if (status == MESHSYNC_OK && removal != 0 && spaces_supported(link, space)) {
        status = msy_introduce_revocation(mesh, txn, link, channel, removal);
    }
    if (status != MESHSYNC_OK || may == was) {
        return status;
    }
    if (!may) {
        msy_channel_close_out(mesh, channel);
        return MESHSYNC_OK;
    }
    msy_channel_open_dir(channel, MSY_DIR_OUT);
    msy_presence_opened(mesh, link);
    msy_catch_up_advertise(mesh, link, channel);
    msy_serve_snapshots_open(mesh, link, channel);
    msy_clock_advertise(mesh, link, channel);
    msy_mesh_link_wake(mesh, link, &link->addresses_at_ms, mesh->now_ms);
    return MESHSYNC_OK;
}

/* Decides whether to serve the peer and whether to accept its data. Sends an OPEN message if it
 * would differ from our last one, or if `again` is true. */
static meshsync_status spaces_evaluate(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       struct msy_mesh_link *link, struct msy_channel *channel,
                                       struct msy_mesh_space *space, bool again)
{
    int32_t reason = MESHSYNC_REFUSAL_NONE;
    msy_mesh_link_touch(mesh, link);
    meshsync_status status = msy_refusals_evaluate(mesh, txn, link, channel, space, &reason);
    if (status == MESHSYNC_OK && mesh->ports.is_read_key != NULL) {
        status = mesh->ports.is_read_key(mesh->ports.user, txn, space->number, link->device,
                                         &channel->read_key);
    }
    if (status == MESHSYNC_OK) {
        spaces_update_inbound(mesh, link, channel, space, reason);
    }
    if (status != MESHSYNC_OK || link->state != MSY_LINK_LIVE) {
        return status;
    }
    if (reason == MESHSYNC_REFUSAL_NONE && !spaces_supported(link, space)) {
        reason = MESHSYNC_REFUSAL_OUTDATED;
        if (channel->refuses != reason) {
            msy_mesh_log(
                mesh, MSY_LOG_WARN, link, space->number,
                "link %u: the peer gets no data of space %u (version %u): update meshsync there",
                link->number, space->first, space->version);
        }
    }
    const bool may = reason == MESHSYNC_REFUSAL_NONE;
    msy_introduce_granted(channel, may, channel->grants);
    const bool objects = may && msy_introduce_disputes(mesh, txn, channel, space);
    if (objects && msy_channel_is(channel, MSY_DIR_OUT)) {
        msy_channel_close_out(mesh, channel); /* The peer ignored our data: start over. */
    }
    again = again || objects || !channel->has_ours || channel->refuses != reason ||
            channel->ticket != space->ticket;
    channel->refuses = (uint8_t)reason;
    return again ? spaces_announce(mesh, txn, link, channel, space, objects) : MESHSYNC_OK;
}

bool msy_spaces_reopen(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    bool joins = false;
    bool opened = false;
    uint32_t count = spaces_offered(mesh);
    meshsync_status status = spaces_expect(mesh, link, count);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && link->state == MSY_LINK_LIVE; i++) {
        struct msy_mesh_space *space = mesh->spaces[i];
        joins = joins || space->joining;
        if (space->joining || !msy_since_met(mesh, txn, link, space->number)) {
            continue;
        }
        struct msy_channel *channel = msy_channel_open(mesh, link, space->number);
        status = channel == NULL ? MESHSYNC_E_NO_MEMORY
                                 : spaces_evaluate(mesh, txn, link, channel, space, false);
        opened = opened || (channel != NULL && msy_channel_is(channel, MSY_DIR_OUT));
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        msy_session_wrote(mesh, link, status);
    }
    return opened && !joins;
}

void msy_spaces_recheck(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    for (uint32_t i = 0; i < mesh->links_count && status == MESHSYNC_OK; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        struct msy_channel *channel = msy_channel_find(link, space->number);
        if (link->state != MSY_LINK_LIVE || channel == NULL) {
            continue;
        }
        status = spaces_evaluate(mesh, txn, link, channel, space, false);
        if (status == MESHSYNC_OK && link->state == MSY_LINK_LIVE && space->joining &&
            channel->refused == MESHSYNC_REFUSAL_PENDING && channel->state == MSY_CHANNEL_REFUSED &&
            mesh->now_ms - channel->opened_ms >= MSY_RECONSIDER_MS) {
            /* Resend the change by which we joined. A busy peer may have dropped that change, and
             * has no other way to get our member record. */
            channel->opened_ms = mesh->now_ms;
            status = msy_introduce_pending(mesh, txn, channel, space);
            if (status == MESHSYNC_OK) {
                msy_session_wrote(mesh, link, msy_introduce_send(mesh, txn, link, channel, space));
            }
        }
    }
    if (status == MESHSYNC_OK) {
        msy_refusals_report(mesh, txn, space);
    }
    msy_store_abort(txn);
    mesh->acked = true; /* This device may now be admitted, so wake waiting callers. */
    msy_mesh_fail(mesh, status);
    if (status != MESHSYNC_OK) {
        msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms + mesh->keepalive_ms);
    }
}

void msy_spaces_offer_due(struct msy_mesh *mesh)
{
    if (!msy_timer_expired(mesh, &mesh->offer_at_ms)) {
        return;
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->state == MSY_LINK_LIVE) {
            spaces_list(mesh, mesh->links[i], false);
        }
    }
    mesh->offered_ms = mesh->now_ms;
    mesh->offer_due = false;
}

void msy_spaces_event(struct msy_mesh *mesh, uint32_t number, uint32_t only)
{
    bool changed = false;
    struct msy_mesh_space *space = number == 0 ? NULL : msy_space_find(mesh, number);
    msy_presence_members(mesh);
    msy_content_membership_changed(mesh);
    if (number != 0) {
        if (space != NULL) {
            msy_presence_space_changed(mesh, space);
            msy_offers_repeat(mesh, space, MSY_ANSWER_BIT(SKIPPED));
            msy_spaces_recheck(mesh, space);
        }
        return;
    }
    meshsync_status status = msy_spaces_load(mesh, only, &changed);
    mesh->offer_due = mesh->offer_due || changed;
    if (status != MESHSYNC_OK) {
        msy_mesh_fail(mesh, status);
        mesh->reload_at_ms = mesh->now_ms + mesh->keepalive_ms;
        return;
    }
    if (mesh->offer_due) {
        mesh->offer_at_ms = mesh->offered_ms + mesh->spaces_count / SPACES_PER_MS;
        msy_spaces_offer_due(mesh);
    }
}

/* --- messages -------------------------------------------------------------------------------- */

meshsync_status msy_spaces_on_list(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    const uint8_t *ids = NULL;
    uint32_t count = 0;
    struct msy_store_txn *txn = NULL;
    if (!msy_message_get_spaces(content, &ids, &count)) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->listed = true;
    link->matched_serial = 0;
    msy_buf_reset(&link->peer_ids);
    meshsync_status status =
        link->may_answer ? msy_buf_append(&link->peer_ids, ids, (size_t)count * MSY_BLIND_BYTES)
                         : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (spaces_answers(mesh, link)) {
        msy_spaces_offer(mesh, link);
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    for (uint32_t i = 0; i < link->expected_count && status == MESHSYNC_OK && count > 0 &&
                         link->state == MSY_LINK_LIVE;
         i++) {
        const struct msy_expected *expected = &link->expected[i];
        struct msy_mesh_space *space = msy_space_find(mesh, expected->space);
        if (space == NULL ||
            bsearch(expected->id, ids, count, MSY_BLIND_BYTES, spaces_compare_ids) == NULL) {
            continue;
        }
        struct msy_channel *channel = msy_channel_open(mesh, link, space->number);
        if (channel != NULL && channel->has_ours && channel->has_theirs) {
            continue; /* Both sides have already sent OPEN. */
        }
        status = channel == NULL ? MESHSYNC_E_NO_MEMORY
                                 : spaces_evaluate(mesh, txn, link, channel, space, true);
    }
    msy_store_abort(txn);
    return status;
}

/* Returns the space for a blinded id from the peer, or NULL. */
static struct msy_mesh_space *spaces_unblind(struct msy_mesh *mesh,
                                             const struct msy_mesh_link *link, const uint8_t *id)
{
    const struct msy_expected *found = NULL;
    if (link->expected_count > 0) {
        found = bsearch(id, link->expected, link->expected_count, sizeof *link->expected,
                        spaces_compare_ids);
    }
    return found == NULL ? NULL : msy_space_find(mesh, found->space);
}

meshsync_status msy_spaces_on_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    struct msy_open open;
    struct msy_store_txn *txn = NULL;
    if (!msy_message_get_open(content, &open)) {
        return MESHSYNC_E_PROTOCOL;
    }
    struct msy_mesh_space *space = spaces_unblind(mesh, link, open.id);
    if (space == NULL) { /* We have left the space. Still mark the channel number as used. */
        link->missed_open = link->missed_open || open.grant;
        return msy_channel_set_slot(mesh, link, NULL, open.channel);
    }
    struct msy_channel *channel = msy_channel_open(mesh, link, space->number);
    if (channel == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (link->missed_open && !channel->has_theirs && open.channel < link->slots_count) {
        channel->ignored = true; /* The peer's vector came before we joined again. */
    }
    meshsync_status status = msy_channel_set_slot(mesh, link, channel, open.channel);
    if (status != MESHSYNC_OK) {
        return status;
    }
    channel->has_invite = open.invite != NULL;
    if (open.invite != NULL) {
        memcpy(channel->invite, open.invite, sizeof channel->invite);
        memcpy(channel->proof, open.proof, sizeof channel->proof);
    }
    link->opened = true;
    channel->grants = open.grant;
    channel->opened_ms = mesh->now_ms;
    const bool pending = open.reason == MESHSYNC_REFUSAL_PENDING && channel->refused != open.reason;
    channel->refused = open.grant ? MESHSYNC_REFUSAL_NONE : MESHSYNC_REFUSAL_UNSPECIFIED;
    if (open.reason > MESHSYNC_REFUSAL_UNSPECIFIED && open.reason <= MESHSYNC_REFUSAL_REMOVED) {
        channel->refused = open.reason;
    }
    if (open.disputes) { /* The peer will advertise everything again. */
        channel->disputes = true;
        channel->ignored = false;
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK && pending && space->joining) {
        status = msy_introduce_pending(mesh, txn, channel, space);
    }
    if (status == MESHSYNC_OK && link->state == MSY_LINK_LIVE) {
        status = spaces_evaluate(mesh, txn, link, channel, space, false);
    }
    /* Send the change by which we joined now. While this node is still joining, it may be unable to
     * serve that change on request. The ticket could expire before this node has caught up. */
    if (status == MESHSYNC_OK && link->state == MSY_LINK_LIVE && (!open.grant || space->joining)) {
        status = msy_introduce_send(mesh, txn, link, channel, space);
    }
    if (status == MESHSYNC_OK && (!open.grant || msy_refusals_noted(txn, space))) {
        msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms + MSY_RECHECK_MS);
    }
    msy_store_abort(txn);
    return status;
}

meshsync_status msy_spaces_on_shut(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    uint64_t number = 0;
    if (!msy_message_get_numbers(content, &number, 1) || number >= link->slots_count) {
        return MESHSYNC_E_PROTOCOL;
    }
    struct msy_channel *channel = link->slots[number];
    if (channel == NULL) {
        return MESHSYNC_OK;
    }
    if (msy_channel_is(channel, MSY_DIR_IN)) {
        msy_channel_close_in(mesh, link, channel);
    }
    msy_channel_remove(mesh, link, channel); /* The peer may open a new channel later. */
    return MESHSYNC_OK;
}
