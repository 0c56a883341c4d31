/* SPDX-License-Identifier: Apache-2.0 */
/* Takes in changes that peers push or stream (docs/internals/protocol.md, section 6), learns from
 * them what the peer has, and hands them to the replica. If the changes of a device come from
 * elsewhere first, we ask the peer not to push more of them. */
#include "sync/fetch_intake.h"

#include <string.h>

#include "base/array.h"
#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/compare_early.h"
#include "sync/compare_holds.h"
#include "sync/fetch.h"
#include "sync/fetch_live_set.h"
#include "sync/fetch_parts.h"
#include "sync/fetch_prune.h"
#include "sync/fetch_submit.h"
#include "sync/fetch_want.h"
#include "sync/serve_introduction.h"
#include "wire/message_stubs.h"

/* What we know of a received list. */
struct intake_list {
    struct msy_submit submit;
    bool durable; /* The sender holds the changes durably. */
    bool news;    /* Some change is not here. */
    bool trimmed; /* Changes may be. */
    bool partial; /* Ops of one are gone. */
};

/* Looks at one received change: who has it, is it news, and until when must it be here? */
static meshsync_status intake_look(struct msy_mesh *mesh, struct msy_store_txn *txn,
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
    if (form != MSY_FORM_FULL && !list->trimmed) {
        return MESHSYNC_E_PROTOCOL;
    }
    list->partial = list->partial || form == MSY_FORM_PARTIAL;
    tip.actor = header->actor;
    tip.seq = header->seq;
    msy_change_hash(&msy_hasher_default, header_bytes, signature, tip.hash);
    list->submit.one_actor =
        list->submit.count == 0 ||
        (list->submit.one_actor && msy_actor_equal(&list->submit.actor, &tip.actor));
    list->submit.actor = tip.actor;
    list->submit.count += 1;
    meshsync_status status = msy_history_expect(txn, space->number, header, &tip);
    if (status == MESHSYNC_OK) {
        status = msy_holds_is_news(txn, space, &tip, &list->news);
    }
    const struct msy_tip *told = msy_vector_get(&channel->durable, &tip.actor);
    if (list->submit.stream && (told == NULL || told->seq >= tip.seq)) {
        /* The peer told us of these changes before we asked, except for those committed since. */
        return status;
    }
    if (!list->durable) {
        msy_early_add(channel, &tip); /* A note will say when we can ask the peer for it. */
        return status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_holds_raise(txn, space->number, &channel->durable, &tip);
    }
    if (status == MESHSYNC_OK) {
        status = msy_want_add(mesh, txn, space, &tip, mesh->now_ms + MSY_PUSH_LANDS_MS, false);
    }
    return status;
}

static meshsync_status intake_look_all(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       struct msy_channel *channel, struct msy_mesh_space *space,
                                       meshsync_bytes bytes, struct intake_list *list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_status status = msy_space_vector(mesh, txn, space);
    msy_cursor_init(&cursor, bytes);
    if (space->fetch->flying_count == 0) {
        msy_vector_reset(&space->fetch->flying);
    }
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        status = intake_look(mesh, txn, channel, space, change, list);
        if (status == MESHSYNC_OK) {
            struct msy_tip flying = {.actor = mesh->header.actor, .seq = mesh->header.seq};
            status = msy_vector_raise(&space->fetch->flying, &flying);
        }
    }
    return status;
}

/* Puts back the start that was left out of each pushed change. */
static meshsync_status intake_complete(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                       const struct msy_mesh_space *space, uint32_t flags,
                                       meshsync_bytes *list)
{
    struct msy_buf *whole = &mesh->fetch->whole;
    struct msy_cursor cursor;
    meshsync_bytes change;
    uint8_t start[MSY_CHANGE_START_BYTES];
    if ((flags & MSY_CHANGES_SHORT) == 0) {
        return MESHSYNC_OK;
    }
    if ((link->features & MSY_FEATURE_SHORT) == 0 ||
        (flags & (MSY_CHANGES_STREAM | MSY_CHANGES_INTRODUCTION)) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = MESHSYNC_OK;
    msy_change_start(space->id, start);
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

/* The peer need not know its rights yet, or we do not. So this is no breach. */
static void intake_refuse(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          const struct msy_mesh_space *space)
{
    msy_log_write(
        mesh->log, MSY_LOG_WARN, "mesh",
        "link %u: the peer has compacted or erased what is missing in space %u, and is not known "
        "here as a device that may delete: sync with one that is, or erase the space "
        "here and join again",
        link->number, space->number);
    msy_mesh_link_close(mesh, link, MESHSYNC_E_REFUSED,
                        "it left something out, and may not delete");
}

/* Hands over what a stream brought. Where ops are missing in it, what the sender said of its last
 * changes goes first: it may have come with names that were no news. A node that takes no names
 * owes nothing for these changes. */
static meshsync_status intake_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, struct msy_mesh_space *space,
                                  const struct intake_list *list, meshsync_bytes bytes)
{
    struct msy_buf *tips = &channel->fetch->tips;
    const struct msy_submit before = {.load = MSY_MESH_LOAD_NAMES}; /* Its credit is given back. */
    uint64_t id = 0;
    /* An old ticket lets a newcomer in long before it has read who may delete today. */
    if (list->trimmed && !space->newcomer && !msy_space_believes(mesh, NULL, space, link->device)) {
        intake_refuse(mesh, link, space);
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_submit_is_full(mesh) ? MESHSYNC_E_LIMIT : MESHSYNC_OK;
    if (status == MESHSYNC_OK && list->partial && tips->len > 0) {
        status = msy_submit_load(mesh, link->number, space, &before, msy_buf_bytes(tips), &id);
        msy_buf_reset(tips);
    }
    if (status == MESHSYNC_OK && msy_submit_is_full(mesh)) {
        status = MESHSYNC_E_LIMIT;
    }
    return status == MESHSYNC_OK ? msy_submit_put(mesh, link, channel, space, &list->submit, bytes)
                                 : status;
}

static meshsync_status intake_stream(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     struct msy_channel *channel, struct msy_mesh_space *space,
                                     const struct intake_list *list, meshsync_bytes bytes)
{
    channel->fetch->fetch_credit -= (int64_t)bytes.len;
    channel->fetch->progress_ms = mesh->now_ms;
    if (list->news) {
        return intake_put(mesh, link, channel, space, list, bytes);
    }
    channel->fetch->flying += 1;
    msy_want_dealt(mesh, link, channel, bytes.len);
    return MESHSYNC_OK;
}

meshsync_status msy_intake_on_changes(struct msy_mesh *mesh, struct msy_mesh_link *link,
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
        msy_channel_slot(link, number, introduces ? MSY_WAY_ANY : MSY_WAY_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (status == MESHSYNC_OK && space != NULL) {
        status = intake_complete(mesh, link, space, flags, &bytes);
    }
    if (status != MESHSYNC_OK || space == NULL) {
        return status;
    }
    if (introduces) {
        status = msy_introduce_on(mesh, link, channel, space, bytes, &list.news);
        return status == MESHSYNC_OK && list.news && !msy_submit_is_full(mesh)
                   ? msy_submit_put(mesh, link, channel, space, &list.submit, bytes)
                   : status;
    }
    list.submit.stream = (flags & MSY_CHANGES_STREAM) != 0;
    list.durable = (flags & MSY_CHANGES_DURABLE) != 0;
    list.trimmed = list.submit.stream && (flags & MSY_CHANGES_TRIMMED) != 0 &&
                   (link->features & MSY_FEATURE_TRIMMED) != 0;
    if (list.submit.stream && (!channel->fetching || channel->fetch->fetch_credit <= 0)) {
        return MESHSYNC_E_PROTOCOL; /* We did not ask, or asked for less. */
    }
    if (list.submit.stream && !list.trimmed &&
        msy_fetch_parts_take(mesh, link, channel, space, bytes)) {
        return MESHSYNC_OK;
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = intake_look_all(mesh, txn, channel, space, bytes, &list);
    }
    if (status == MESHSYNC_OK && !list.submit.stream && !list.news && list.submit.one_actor) {
        msy_prune_ask(mesh, txn, link, channel, &list.submit.actor);
    }
    msy_store_abort(txn);
    mesh->held = true;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (list.submit.stream) {
        mesh->stats.changes_again += list.news ? 0 : list.submit.count;
        return intake_stream(mesh, link, channel, space, &list, bytes);
    }
    if (!list.news || msy_submit_is_full(mesh) ||
        link->fetch->push_flying_bytes + bytes.len > MSY_SUBMIT_PUSH_BYTES_MAX) {
        return MESHSYNC_OK; /* The change is wanted: we ask for it if nobody else brings it. */
    }
    list.submit.early = msy_early_wanted(mesh, link, space->number);
    return msy_submit_put(mesh, link, channel, space, &list.submit, bytes);
}

/* Looks at a run of names: is the last one news? It has all before it with it. */
static meshsync_status intake_look_run(struct msy_store_txn *txn, struct msy_mesh_space *space,
                                       const struct msy_names_run *run, bool *news)
{
    if (run->count == 0) {
        return MESHSYNC_OK;
    }
    struct msy_tip last = {.actor = run->actor, .seq = run->first + run->count - 1};
    memcpy(last.hash, run->hashes + (size_t)(run->count - 1) * MSY_NAMES_HASH_BYTES,
           sizeof last.hash);
    bool is_news = false;
    meshsync_status status = msy_holds_is_news(txn, space, &last, &is_news);
    *news = *news || is_news;
    return status == MESHSYNC_OK ? msy_vector_raise(&space->fetch->flying, &last) : status;
}

meshsync_status msy_intake_on_names(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    uint32_t number = 0;
    meshsync_bytes list;
    struct msy_cursor cursor;
    struct msy_names_run run;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    struct intake_list names = {
        .submit = {.stream = true, .load = MSY_MESH_LOAD_NAMES}, .trimmed = true, .partial = true};
    size_t tips_len = 0;
    if ((link->features & MSY_FEATURE_NAMES) == 0 ||
        !msy_message_get_names(content, &number, &list)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, number, MSY_WAY_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (status != MESHSYNC_OK || space == NULL) {
        return status;
    }
    if (!channel->fetching || channel->fetch->fetch_credit <= 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (space->fetch->flying_count == 0) {
        msy_vector_reset(&space->fetch->flying);
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    msy_cursor_init(&cursor, list);
    while (status == MESHSYNC_OK && msy_names_next(&cursor, &run)) {
        names.submit.count += run.count;
        status = intake_look_run(txn, space, &run, &names.news);
        tips_len = names.submit.count == 0 ? list.len - msy_cursor_left(&cursor) : tips_len;
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (tips_len > 0) {
        msy_buf_reset(&channel->fetch->tips); /* It says it anew. */
    }
    status = names.news ? MESHSYNC_OK : msy_buf_append(&channel->fetch->tips, list.data, tips_len);
    return status == MESHSYNC_OK ? intake_stream(mesh, link, channel, space, &names, list) : status;
}

static void intake_landed(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel, const struct msy_submit *submit,
                          const struct msy_mesh_event *event)
{
    struct msy_store_txn *txn = NULL;
    link->fetch->push_flying_bytes -= msy_min_u64(submit->bytes, link->fetch->push_flying_bytes);
    if (channel == NULL || !msy_channel_is(channel, MSY_WAY_IN) || !submit->one_actor ||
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

void msy_intake_received(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_submit submit;
    if (!msy_submit_take(mesh, event->id, &submit)) {
        return;
    }
    struct msy_mesh_space *space = msy_space_find(mesh, submit.space);
    mesh->stats.changes_in += event->accepted_count;
    mesh->stats.changes_again += submit.stream || submit.bytes == 0 ? event->duplicate_count : 0;
    if (space != NULL && space->fetch->flying_count > 0) {
        space->fetch->flying_count -= 1;
        if (space->fetch->flying_count == 0) {
            msy_vector_reset(&space->fetch->flying);
        }
    }
    if (submit.load == MSY_MESH_LOAD_DEAD || submit.load == MSY_MESH_LOAD_SETTLED) {
        if (space != NULL) {
            msy_roll_received(mesh, space, &submit, event);
        }
        return;
    }
    if (submit.may_owe && space != NULL) {
        msy_roll_look_again(mesh, space);
    }
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, submit.link);
    if (link == NULL || link->state != MSY_LINK_LIVE) {
        return;
    }
    if (event->rejected_count > 0 || event->status == MESHSYNC_E_PROTOCOL) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "it sent changes that cannot be");
        return;
    }
    struct msy_channel *channel = msy_channel_find(link, submit.space);
    if (submit.stream && channel != NULL) {
        msy_want_dealt(mesh, link, channel, submit.bytes);
    } else if (!submit.stream) {
        intake_landed(mesh, link, channel, &submit, event);
    }
}
