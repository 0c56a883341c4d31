/* SPDX-License-Identifier: Apache-2.0 */
/* Collects fragments in memory, and passes the whole message to its ordinary handler, which
 * verifies it. Only a slow or interrupted message is hashed and stored meanwhile. */
#include "sync/fetch_fragments.h"

#include <string.h>

#include "sync/fetch.h"
#include "sync/fetch_flow_control.h"
#include "sync/resume_mark.h"

/* Arriving fragments are stored at this interval, which is what a crash loses. */
#define MSY_PARTIAL_SAVE_MS 1000u
/* A stopped message stays in memory this long, because the store lags behind it. */
#define MSY_PARTIAL_LINGER_MS 10000u
/* A prefix that has not grown for 90 days is deleted. Its change has come by another route. */
#define MSY_PARTIAL_AGE_MS_MAX (90ull * 86400000u)

struct msy_incoming {
    struct msy_channel *channel;
    struct msy_partial_event event;
    struct msy_resume_chain chain;
    struct msy_buf content; /* The head of the message, and then its payload so far. */
    size_t head_len, payload_len;
    size_t at, saved; /* Bytes of the payload that have arrived, and that went to the replica. */
    uint64_t saved_ms;
    uint8_t type;
    bool listed;  /* True if the store had a prefix at the start. */
    bool missed;  /* True if the skipped bytes are gone, so that the rest is useless. */
    bool stopped; /* True if the sender has interrupted the message. */
};

static meshsync_bytes incoming_payload(const struct msy_incoming *in)
{
    return msy_bytes(in->content.data + in->head_len, in->content.len - in->head_len);
}

static void incoming_free(struct msy_mesh *mesh, struct msy_incoming **in)
{
    if (*in != NULL) {
        msy_buf_fini(&(*in)->content);
        msy_free(mesh->alloc, *in, sizeof **in);
        *in = NULL;
    }
}

/* --- stored prefixes -------------------------------------------------------------------------- */

static void incoming_emit(struct msy_mesh *mesh, const struct msy_channel *channel,
                          const struct msy_partial_event *event, meshsync_bytes tail)
{
    uint8_t *bytes = msy_effect_alloc(mesh, sizeof *event + tail.len);
    struct msy_mesh_effect *effect = bytes != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space != NULL) {
        space->fetch->saving = event->entry.mark;
        space->fetch->saving_until_ms = tail.len > 0 ? mesh->now_ms + MSY_PARTIAL_SAVE_MS : 0;
    }
    if (effect != NULL) {
        memcpy(bytes, event, sizeof *event);
        memcpy(bytes + sizeof *event, tail.data, tail.len);
        effect->load = MSY_MESH_LOAD_PARTIAL;
        effect->space = channel->space;
        effect->bytes = msy_bytes(bytes, sizeof *event + tail.len);
    }
}

static void incoming_delete(struct msy_mesh *mesh, const struct msy_channel *channel,
                            const struct msy_resume_mark *mark)
{
    struct msy_partial_event event;
    memset(&event, 0, sizeof event);
    event.copy = channel->space;
    memcpy(event.entry.mark.id, mark->id, sizeof mark->id);
    incoming_emit(mesh, channel, &event, msy_bytes("", 0));
}

static void incoming_save(struct msy_mesh *mesh, struct msy_incoming *in)
{
    if (in->missed || in->saved == in->at || mesh->now_ms < mesh->fetch->full_until_ms) {
        return;
    }
    const meshsync_bytes payload = incoming_payload(in);
    msy_resume_mark_set(&in->event.entry.mark, &in->chain, payload);
    msy_put_be64(in->event.entry.saved_ms, mesh->unix_ms);
    incoming_emit(mesh, in->channel, &in->event,
                  msy_bytes(payload.data + in->saved, in->at - in->saved));
    in->saved = in->at;
    in->saved_ms = mesh->now_ms;
}

/* Offers the prefixes that came from this peer, and then the newest others. `missed` is a mark that
 * the peer used and we could not follow, or NULL. */
static void incoming_offer(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel, const struct msy_resume_mark *missed)
{
    struct msy_resume_mark marks[MSY_RESUME_MARKS_MAX];
    struct msy_store_txn *txn = NULL;
    const struct msy_partial *list = NULL;
    uint32_t count = 0;
    size_t chosen = 0;
    uint64_t sum = 0;
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    const bool saving = space != NULL && mesh->now_ms < space->fetch->saving_until_ms;
    if (saving && missed == NULL) { /* It is usually stored before the reply arrives. */
        marks[chosen++] = space->fetch->saving;
        sum = msy_get_be64(marks[0].digest);
    } else if (saving) {
        space->fetch->saving_until_ms = 0;
    }
    if (msy_store_begin(mesh->store, MSY_TXN_READ, &txn) == MESHSYNC_OK) {
        (void)msy_partial_list(txn, channel->space, &list, &count); /* Or nothing is offered. */
    }
    for (uint32_t i = 0; i < 2 * count; i++) {
        const struct msy_partial *entry = &list[i % count];
        if ((memcmp(entry->sender, link->device, sizeof entry->sender) == 0) != (i < count)) {
            continue;
        }
        if (msy_get_be64(entry->saved_ms) + MSY_PARTIAL_AGE_MS_MAX < mesh->unix_ms ||
            (missed != NULL && !saving && memcmp(missed, &entry->mark, sizeof *missed) == 0)) {
            incoming_delete(mesh, channel, &entry->mark);
        } else if (chosen < MSY_RESUME_MARKS_MAX) {
            marks[chosen++] = entry->mark;
            sum += msy_get_be64(entry->mark.digest);
        }
    }
    msy_store_abort(txn);
    if (missed != NULL || sum != channel->fetch->offered_sum) {
        const struct msy_resume resume = {channel->ours, missed != NULL,
                                          msy_bytes(marks, chosen * sizeof *marks)};
        channel->fetch->offered_sum = sum;
        msy_session_wrote(mesh, link, msy_message_put_resume(&link->plain, &resume));
    }
}

void msy_fetch_offer_resume(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel)
{
    incoming_offer(mesh, link, channel, NULL);
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Restores the skipped bytes from `last`, the previous message if any, or else from the store. */
static meshsync_status incoming_restore(struct msy_store_txn *txn, struct msy_incoming *in,
                                        const struct msy_incoming *last)
{
    const struct msy_resume_mark *mark = &in->event.entry.mark;
    const struct msy_partial *list = NULL;
    uint32_t count = 0;
    meshsync_status status = msy_partial_list(txn, in->event.copy, &list, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (memcmp(list[i].mark.id, mark->id, sizeof mark->id) == 0) {
            in->listed = true;
            in->saved = (size_t)msy_min_u64(in->at, msy_get_be32(list[i].mark.len));
        }
    }
    status = status == MESHSYNC_OK ? msy_history_last_lsn(txn, &in->event.lsn) : status;
    if (status != MESHSYNC_OK || in->at == 0) {
        return status;
    }
    if (last != NULL && last->channel == in->channel &&
        msy_resume_mark_matches(mark, &in->chain, incoming_payload(last))) {
        in->listed = true; /* Or it is about to be. */
        return msy_buf_append(&in->content, incoming_payload(last).data, in->at);
    }
    status = msy_partial_read(txn, in->event.copy, mark, &in->content);
    in->missed = !msy_resume_mark_matches(mark, &in->chain, incoming_payload(in));
    return status;
}

static meshsync_status incoming_begin(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      struct msy_channel *channel, const struct msy_fragment *first)
{
    struct msy_incoming **slot = &link->fetch->incoming[first->paced];
    struct msy_store_txn *txn = NULL;
    struct msy_incoming *in = msy_new(mesh->alloc, sizeof *in);
    if (in == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    in->channel = channel;
    in->type = first->type;
    in->head_len = first->head.len;
    in->payload_len = first->payload_len;
    in->at = msy_get_be32(first->skipped.len);
    in->saved_ms = mesh->now_ms;
    in->event.copy = channel->space;
    in->event.entry.mark = first->skipped;
    memcpy(in->event.entry.sender, link->device, sizeof in->event.entry.sender);
    msy_buf_init(&in->content, mesh->alloc, in->head_len + in->payload_len);
    meshsync_status status = msy_buf_append(&in->content, first->head.data, first->head.len);
    status = status == MESHSYNC_OK ? msy_store_begin(mesh->store, MSY_TXN_READ, &txn) : status;
    status = status == MESHSYNC_OK ? incoming_restore(txn, in, *slot) : status;
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        incoming_free(mesh, &in);
        return status;
    }
    incoming_free(mesh, slot);
    *slot = in;
    if (in->missed) {
        incoming_offer(mesh, link, channel, &first->skipped);
    } else if (in->at > 0) {
        msy_mesh_log(mesh, MSY_LOG_DEBUG, link, channel->space,
                     "link %u: resuming a message at byte %zu of %zu", link->number, in->at,
                     in->payload_len);
    }
    if (first->paced) {
        msy_want_widen_window(mesh, link, channel, in->payload_len);
    }
    return MESHSYNC_OK;
}

/* Handles a message that ended before its sender learned that we lack the skipped bytes. A streamed
 * change has usually come from another peer meanwhile, and is otherwise requested again. */
static void incoming_discard(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             const struct msy_incoming *in)
{
    struct msy_fetch_channel *fetch = in->channel->fetch;
    if (in->type != MSY_MESSAGE_CHANGES || !in->channel->fetching) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_NOT_FOUND,
                            "cannot resume a transfer: the next session repeats it");
        return;
    }
    fetch->fetch_credit -= (int64_t)in->payload_len + 4;
    fetch->discarded = true;
    fetch->in_flight += 1;
    msy_want_batch_done(mesh, link, in->channel, in->payload_len + 4);
}

static meshsync_status incoming_deliver(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        const struct msy_incoming *in, msy_on_message handle)
{
    const meshsync_bytes content = msy_buf_bytes(&in->content);
    if (in->missed) {
        incoming_discard(mesh, link, in);
        return MESHSYNC_OK;
    }
    if (in->listed || in->saved > 0) {
        incoming_delete(mesh, in->channel, &in->event.entry.mark);
    }
    return handle(mesh, link, content);
}

meshsync_status msy_fetch_on_fragment(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      meshsync_bytes content, const msy_on_message *handlers)
{
    struct msy_fragment fragment;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_fragment(content, &fragment)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, fragment.channel, MSY_DIR_IN, &channel);
    if (channel != NULL && fragment.first) {
        status = incoming_begin(mesh, link, channel, &fragment);
    } else if (fragment.type == MSY_MESSAGE_MENDED) {
        link->fetch->repairing = false;
    }
    struct msy_incoming *in = link->fetch->incoming[fragment.paced];
    if (status != MESHSYNC_OK || in == NULL || in->channel != channel || in->stopped) {
        return status; /* The channel has closed since the first fragment. */
    }
    if (fragment.bytes.len > in->payload_len - in->at) {
        return MESHSYNC_E_PROTOCOL;
    }
    status = msy_buf_append(&in->content, fragment.bytes.data, in->missed ? 0 : fragment.bytes.len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    in->at += fragment.bytes.len;
    in->stopped = fragment.bytes.len == 0;
    if (fragment.paced || in->type != MSY_MESSAGE_CHANGES) { /* A push answers no request. */
        link->fetch->fragment_ms = mesh->now_ms;
        msy_channels_moved(mesh, link);
        in->channel->fetch->progress_ms = mesh->now_ms;
    }
    if (in->at == in->payload_len) {
        link->fetch->incoming[fragment.paced] = NULL;
        status = incoming_deliver(mesh, link, in, handlers[in->type]);
        incoming_free(mesh, &in);
    } else if (in->stopped || mesh->now_ms - in->saved_ms >= MSY_PARTIAL_SAVE_MS) {
        incoming_save(mesh, in);
    }
    return status;
}

uint64_t msy_fetch_arrived_ms(const struct msy_mesh_link *link)
{
    return link->fetch->fragment_ms > link->moved_ms ? link->fetch->fragment_ms : link->moved_ms;
}

void msy_fetch_fragments_save(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < 2 && link->fetch != NULL; i++) {
        struct msy_incoming *in = link->fetch->incoming[i];
        if (in == NULL) {
            continue;
        }
        const uint64_t idle_ms = mesh->now_ms - in->saved_ms;
        if (in->stopped && idle_ms >= MSY_PARTIAL_LINGER_MS) {
            incoming_free(mesh, &link->fetch->incoming[i]);
        } else if (link->state != MSY_LINK_LIVE || idle_ms >= MSY_PARTIAL_SAVE_MS) {
            incoming_save(mesh, in);
        }
    }
}

void msy_fetch_fragments_free(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    for (uint32_t i = 0; i < 2; i++) {
        const struct msy_incoming *in = link->fetch->incoming[i];
        if (in != NULL && in->channel == channel) {
            link->fetch->repairing = link->fetch->repairing && in->type != MSY_MESSAGE_MENDED;
            incoming_free(mesh, &link->fetch->incoming[i]);
        }
    }
}
