/* SPDX-License-Identifier: Apache-2.0 */
/* Receives the changes that peers push or stream, and submits them to the replica
 * (docs/internals/protocol.md, section 6). Received changes also update the sender's version
 * vector. If a peer pushes duplicates, we ask it to stop pushing that device's changes. */
#include "sync/fetch_receive.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "clock/hlc.h"
#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/compare_acks.h"
#include "sync/compare_forwarded_tips.h"
#include "sync/fetch.h"
#include "sync/fetch_flow_control.h"
#include "sync/fetch_gaps.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_parallel.h"
#include "sync/fetch_prune.h"
#include "sync/fetch_site.h"
#include "sync/fetch_submit.h"
#include "sync/serve_membership_notices.h"

/* Maximum number of pushed bytes per session that can be queued for the replica. Further pushes are
 * dropped and fetched later. */
#define MSY_SUBMIT_PUSH_BYTES_MAX (8u << 20)
/* Age at which a change would have arrived by any working route. */
#define MSY_OVERDUE_MS 10000u

/* Properties of a received batch of changes. */
struct intake_list {
    struct msy_submit submit;
    bool durable; /* True if the sender stores the changes durably. */
    bool is_new;  /* True if we lack at least one of the changes. */
    bool trimmed; /* True if the batch may contain redacted changes. */
    bool overdue; /* True if the first change that we lack is overdue. */
};

/* True if the change in mesh->header is not recent, and only this channel's peer offers it. */
static bool intake_is_overdue(struct msy_mesh *mesh, const struct msy_channel *channel,
                              const struct msy_tip *tip)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *other = NULL;
    if (msy_hlc_ms(mesh->header.hlc) + MSY_OVERDUE_MS > mesh->unix_ms) {
        return false;
    }
    while ((other = msy_channel_next(mesh, channel->space, MSY_DIR_IN, &at, &link)) != NULL) {
        if (other != channel && msy_channel_advertises(other, tip)) {
            return false;
        }
    }
    return true;
}

bool msy_fetch_take_overdue(struct msy_mesh_link *link)
{
    const bool overdue = link->fetch->overdue;
    link->fetch->overdue = false;
    return overdue;
}

/* Inspects one received change. Checks whether it is new, and records that the sender has it. Also
 * schedules a request for the change, in case it does not become durable here in time. */
static meshsync_status intake_inspect(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space,
                                      meshsync_bytes change, struct intake_list *list)
{
    struct msy_change_header *header = &mesh->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    struct msy_tip tip;
    if (msy_change_parse_header(change, header, &header_bytes, &signature, &body) != MESHSYNC_OK ||
        memcmp(header->space, space->id, sizeof space->id) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    const enum msy_change_form form = msy_change_form_of(body);
    if (form == MSY_FORM_PARTIAL || (form == MSY_FORM_REDACTED && !list->trimmed)) {
        return MESHSYNC_E_PROTOCOL;
    }
    tip.actor = header->actor;
    tip.seq = header->seq;
    msy_change_hash(&msy_hasher_default, header_bytes, signature, tip.hash);
    list->submit.one_actor =
        list->submit.count == 0 ||
        (list->submit.one_actor && msy_actor_equal(&list->submit.actor, &tip.actor));
    list->submit.actor = tip.actor;
    list->submit.count += 1;
    meshsync_status status = msy_history_expect(txn, space->number, header, &tip);
    if (status == MESHSYNC_OK && !list->is_new) {
        status = msy_acks_is_new(txn, space, &tip, &list->is_new);
        list->overdue =
            list->is_new && list->submit.stream && intake_is_overdue(mesh, channel, &tip);
    }
    if (status == MESHSYNC_OK && list->submit.stream && !list->is_new &&
        channel->fetch->fruitless > 0 && (msy_store_has_compacted(txn) || msy_store_forked(txn))) {
        msy_want_duplicate(mesh, space, channel, &tip);
    }
    const struct msy_tip *theirs = msy_vector_get(&channel->durable, &tip.actor);
    if (list->submit.stream && (theirs == NULL || theirs->seq >= tip.seq)) {
        /* The peer's vector already covers this streamed change. The vector needs updating only for
         * changes that the peer committed after our request. */
        return status;
    }
    if (!list->durable) {
        msy_early_add(channel, &tip); /* Not yet durable at the peer, so we cannot fetch it until
                                         the peer announces it. */
        return status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_acks_raise(txn, space->number, &channel->durable, &tip);
    }
    if (status == MESHSYNC_OK) {
        status = msy_want_add(mesh, txn, space, &tip, mesh->now_ms + MSY_PUSH_DURABLE_MS, false);
    }
    return status;
}

static meshsync_status intake_inspect_all(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                          struct msy_channel *channel, struct msy_mesh_space *space,
                                          meshsync_bytes bytes, struct intake_list *list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_status status = msy_space_vector(mesh, txn, space);
    msy_cursor_init(&cursor, bytes);
    if (space->fetch->in_flight_count == 0) {
        msy_vector_reset(&space->fetch->in_flight);
    }
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        status = intake_inspect(mesh, txn, channel, space, change, list);
        if (status == MESHSYNC_OK) {
            struct msy_tip flying = {.actor = mesh->header.actor, .seq = mesh->header.seq};
            status = msy_vector_raise(&space->fetch->in_flight, &flying);
        }
    }
    return status;
}

/* Restores the common prefix that the sender omitted from each pushed change. */
static meshsync_status intake_complete(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                       uint32_t flags, meshsync_bytes *list)
{
    struct msy_buf *whole = &mesh->fetch->whole;
    struct msy_cursor cursor;
    meshsync_bytes change;
    uint8_t start[MSY_CHANGE_PREFIX_BYTES];
    if ((flags & MSY_CHANGES_SHORT) == 0) {
        return MESHSYNC_OK;
    }
    if ((flags & (MSY_CHANGES_STREAM | MSY_CHANGES_INTRODUCTION)) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = MESHSYNC_OK;
    msy_change_prefix(space->id, start);
    msy_buf_reset(whole);
    msy_cursor_init(&cursor, *list);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        status = change.len > MSY_CHANGE_BYTES_MAX - sizeof start
                     ? MESHSYNC_E_PROTOCOL
                     : msy_buf_append_be32(whole, (uint32_t)(sizeof start + change.len));
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(whole, start, sizeof start);
        }
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(whole, change.data, change.len);
        }
    }
    *list = msy_buf_bytes(whole);
    return status;
}

/* True if the space has an open gap, or the change in mesh->header is about to reopen it. */
static bool intake_is_behind(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    struct msy_history_gap gap;
    const bool is_behind =
        msy_store_begin(mesh->store, MSY_TXN_READ, &txn) == MESHSYNC_OK &&
        msy_gap_read(txn, space->id, &gap) == MESHSYNC_OK &&
        (msy_gap_is_open(&gap) || (gap.route == MESHSYNC_ROUTE_ALONE &&
                                   msy_hlc_ms(mesh->header.hlc) < msy_get_be64(gap.since_ms)));
    msy_store_abort(txn);
    return is_behind;
}

/* Returns true if we accept redacted changes from the peer. It must have the delete permission,
 * unless this node is catching up: the peer's rights may then depend on these very changes, and the
 * replica demands a proof instead. A refusal is no protocol violation, because either side may have
 * outdated permissions, and a snapshot can bring us the same changes. */
static bool intake_trusts(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_channel *channel, const struct msy_mesh_space *space)
{
    const struct msy_fetch_channel *fetch = channel->fetch;
    return space->newcomer || msy_space_trusts(mesh, NULL, space, link->device) ||
           (channel->refuses != MESHSYNC_REFUSAL_REMOVED && intake_is_behind(mesh, space)) ||
           (!fetch->dropped && fetch->evidence.len > 0 &&
            msy_gap_has_evidence(mesh, link, channel));
}

static meshsync_status intake_stream(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     struct msy_channel *channel, struct msy_mesh_space *space,
                                     const struct intake_list *list, meshsync_bytes bytes)
{
    channel->fetch->fetch_credit -= (int64_t)bytes.len;
    channel->fetch->progress_ms = mesh->now_ms;
    const bool drops = list->is_new && list->trimmed && !intake_trusts(mesh, link, channel, space);
    channel->fetch->dropped = channel->fetch->dropped || drops;
    /* A member record has no dependencies, so it can precede the first redacted change. */
    const bool doubts = channel->fetch->gap.count > 0 || !msy_channel_is(channel, MSY_DIR_OUT);
    if (channel->fetch->dropped || (doubts && !space->newcomer && mesh->ports.may_delete != NULL)) {
        const meshsync_status status =
            mesh->ports.preview_collect(&channel->fetch->evidence, bytes);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (list->is_new && !drops) {
        return msy_submit_is_full(mesh)
                   ? MESHSYNC_E_LIMIT
                   : msy_submit_put(mesh, link, channel, space, &list->submit, bytes);
    }
    channel->fetch->in_flight += 1;
    msy_want_batch_done(mesh, link, channel, bytes.len);
    return MESHSYNC_OK;
}

meshsync_status msy_fetch_on_changes(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     meshsync_bytes content)
{
    uint32_t number = 0;
    uint32_t flags = 0;
    meshsync_bytes bytes;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    struct intake_list list = {0};
    if (!msy_message_get_changes(content, &number, &flags, &bytes)) {
        return MESHSYNC_E_PROTOCOL;
    }
    bool introduces = (flags & MSY_CHANGES_INTRODUCTION) != 0;
    meshsync_status status =
        msy_channel_slot(link, number, introduces ? MSY_DIR_ANY : MSY_DIR_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (status == MESHSYNC_OK && space != NULL) {
        status = intake_complete(mesh, space, flags, &bytes);
    }
    if (status != MESHSYNC_OK || space == NULL) {
        return status;
    }
    if (introduces) {
        status = msy_introduce_on(mesh, link, channel, space, bytes, &list.is_new);
        return status == MESHSYNC_OK && list.is_new && !msy_submit_is_full(mesh)
                   ? msy_submit_put(mesh, link, channel, space, &list.submit, bytes)
                   : status;
    }
    link->fetch->changes_ms = mesh->now_ms;
    msy_site_heard(mesh, space, link, channel);
    list.submit.stream = (flags & MSY_CHANGES_STREAM) != 0;
    if (!list.submit.stream && link->partial_ms != 0 && link->moved_ms > link->partial_ms) {
        link->fetch->next_push_ms = link->moved_ms + MSY_WANT_PROGRESS_MS;
    }
    list.durable = (flags & MSY_CHANGES_DURABLE) != 0;
    list.trimmed = list.submit.stream && (flags & MSY_CHANGES_TRIMMED) != 0;
    if (list.submit.stream && (!channel->fetching || channel->fetch->fetch_credit <= 0)) {
        return MESHSYNC_E_PROTOCOL; /* The stream is unrequested or exceeds its credit. */
    }
    if (list.submit.stream && !list.trimmed && !channel->fetch->dropped &&
        msy_fetch_parallel_take(mesh, link, channel, space, bytes)) {
        return MESHSYNC_OK;
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = intake_inspect_all(mesh, txn, channel, space, bytes, &list);
    }
    if (status == MESHSYNC_OK && !list.submit.stream && !list.is_new && list.submit.one_actor) {
        msy_prune_ask(mesh, txn, link, channel, &list.submit.actor);
    }
    msy_store_abort(txn);
    mesh->acked = true;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (list.submit.stream) {
        link->fetch->overdue = link->fetch->overdue || list.overdue;
        mesh->stats.changes_again += list.is_new ? 0 : list.submit.count;
        return intake_stream(mesh, link, channel, space, &list, bytes);
    }
    if (!list.is_new || msy_submit_is_full(mesh) ||
        link->fetch->push_in_flight_bytes + bytes.len > MSY_SUBMIT_PUSH_BYTES_MAX) {
        return MESHSYNC_OK; /* Drop the push. A change that we lack is fetched later. */
    }
    list.submit.early = msy_early_wanted(mesh, link, space->number);
    return msy_submit_put(mesh, link, channel, space, &list.submit, bytes);
}

static void intake_push_done(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, const struct msy_submit *submit,
                             const struct msy_mesh_event *event)
{
    struct msy_store_txn *txn = NULL;
    link->fetch->push_in_flight_bytes -=
        msy_min_u64(submit->bytes, link->fetch->push_in_flight_bytes);
    if (channel == NULL || !msy_channel_is(channel, MSY_DIR_IN) || !submit->one_actor ||
        event->duplicate_count == 0 || event->accepted_count != 0) {
        return;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        msy_prune_ask(mesh, txn, link, channel, &submit->actor);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

void msy_fetch_received(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_submit submit;
    if (!msy_submit_take(mesh, event->id, &submit)) {
        return;
    }
    struct msy_mesh_space *space = msy_space_find(mesh, submit.space);
    mesh->stats.changes_in += event->accepted_count;
    mesh->stats.changes_again += submit.stream || submit.bytes == 0 ? event->duplicate_count : 0;
    if (space != NULL && !submit.stream && submit.one_actor && event->accepted_count > 0) {
        msy_want_accepted(mesh, space, &submit.actor);
    }
    if (space != NULL && space->fetch->in_flight_count > 0) {
        space->fetch->in_flight_count -= 1;
        if (space->fetch->in_flight_count == 0) {
            msy_vector_reset(&space->fetch->in_flight);
        }
    }
    if (space != NULL && submit.load == MSY_MESH_LOAD_OFFER) {
        msy_offers_answered(mesh, space, &submit, event->answer);
    } else if (space != NULL && submit.load == MSY_MESH_LOAD_IMAGE) {
        msy_fetch_image_answered(mesh, space, &submit, event);
    } else if (space != NULL && submit.repairs) {
        msy_offers_repaired(mesh, space);
    }
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, submit.link);
    if (link == NULL || link->state != MSY_LINK_LIVE) {
        return;
    }
    if (submit.load == MSY_MESH_LOAD_CHANGES &&
        (event->rejected_count > 0 || event->status == MESHSYNC_E_PROTOCOL)) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "peer sent invalid changes");
        return;
    }
    struct msy_channel *channel = msy_channel_find(link, submit.space);
    if (submit.stream && channel != NULL) {
        channel->fetch->fruitless = event->accepted_count > 0 ? 0 : channel->fetch->fruitless;
        msy_want_batch_done(mesh, link, channel, submit.bytes);
    } else if (!submit.stream) {
        intake_push_done(mesh, link, channel, &submit, event);
    }
}
