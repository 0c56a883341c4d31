/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points of the transfer state machine: spaces, peers, events and steps. */
#include "transfer/transfer.h"

#include "transfer/patches.h"

enum {
    TRANSFER_SCRATCH_BYTES_MAX = 2 * MSY_TENSOR_HEADER_BYTES_MAX,
    /* Bytes that a step copies, and that it serves, for one space. This takes a few ms. */
    TRANSFER_WORK_BYTES = 4 << 20,
    TRANSFER_ROOM_STEP = 1024,    /* Fetches that each priority has over the next lower one. */
    TRANSFER_SUMMARY_US = 500000, /* The least time between summaries. */
    TRANSFER_RTT_US_MAX = 10000000
};

const char *msy_transfer_reason_text(enum msy_transfer_reason reason)
{
    static const char *const texts[] = {
        [MSY_TRANSFER_PROCEEDING] = "",
        [MSY_TRANSFER_NO_PEER] = "no peer that supports files is connected",
        [MSY_TRANSFER_NO_SOURCE] = "no connected peer has this file",
        [MSY_TRANSFER_PEER_PAUSED] = "a peer that may have this file is not sending now",
        [MSY_TRANSFER_METERED] = "this node is metered and has no budget left for files",
        [MSY_TRANSFER_DAMAGED] = "the connected peers have only damaged copies of this file",
    };
    return (size_t)reason < sizeof texts / sizeof *texts ? texts[reason] : "";
}

static struct xfer_space *transfer_space(const struct msy_transfer *transfer, uint32_t number)
{
    XFER_EACH (xfer_space, space, &transfer->spaces, in_transfer) {
        if (space->number == number) {
            return space;
        }
    }
    return NULL;
}

/* Peers. */

static void transfer_close(const struct xfer_space *space, uint32_t link)
{
    const struct msy_transfer_port *port = &space->transfer->port;
    struct msy_content_link event = {
        .type = MSY_CONTENT_CLOSE, .link = link, .space = space->number};
    (void)port->send(port->user, &event); /* The peer is ignored from now on in any case. */
}

static void transfer_peer_up(struct xfer_space *space, const struct msy_content_link *event)
{
    struct xfer_peer *peer = msy_new(space->alloc, sizeof *peer);
    if (peer == NULL) {
        transfer_close(space, event->link);
        return;
    }
    peer->space = space;
    peer->link = event->link;
    peer->read_key = event->read_key;
    peer->has_links = event->has_links;
    XFER_EACH (xfer_peer, other, &space->peers, in_space) {
        other->has_forwarded = false; /* The new peer may be a shorter route. */
    }
    peer->serial = ++space->transfer->serial;
    peer->rtt_us = xfer_min(event->rtt_us, TRANSFER_RTT_US_MAX);
    peer->needs_summary = true;
    memcpy(peer->info.device, event->device, sizeof peer->info.device);
    msy_buf_init(&peer->control.body, space->alloc, MSY_CONTENT_MESSAGE_BYTES_MAX);
    msy_buf_init(&peer->paced.body, space->alloc, MSY_CONTENT_MESSAGE_BYTES_MAX);
    msy_xfer_append(&space->peers, &peer->in_space, peer);
    msy_xfer_fetches_wake(space);
    msy_xfer_announce(space, MSY_CONTENT_HOPS_MAX - 1, peer);
}

static void transfer_peer_free(struct xfer_peer *peer)
{
    struct msy_alloc *alloc = peer->space->alloc;
    peer->has_failed = true;
    for (uint32_t i = 0; i < peer->requests.end; i++) {
        if (peer->requests.items[i] != NULL) {
            msy_xfer_request_free(peer->requests.items[i]);
        }
    }
    for (uint32_t i = 0; i < peer->jobs.end; i++) {
        if (peer->jobs.items[i] != NULL) {
            msy_xfer_job_free(peer->jobs.items[i]);
        }
    }
    XFER_EACH (xfer_source, source, &peer->sources, in_peer) {
        msy_xfer_source_free(source);
    }
    msy_xfer_unlink(&peer->in_space);
    msy_buf_fini(&peer->control.body);
    msy_buf_fini(&peer->paced.body);
    msy_xfer_spares_free(peer->space->transfer);
    msy_free(alloc, peer->requests.items, peer->requests.cap * sizeof(void *));
    msy_free(alloc, peer->jobs.items, peer->jobs.cap * sizeof(void *));
    msy_free(alloc, peer, sizeof *peer);
}

static void transfer_peer_down(struct xfer_peer *peer)
{
    struct xfer_space *space = peer->space;
    for (uint32_t i = 0; i < peer->requests.end; i++) {
        struct xfer_request *request = peer->requests.items[i];
        if (request != NULL && request->data != NULL) {
            msy_xfer_part_salvage(request);
        }
    }
    transfer_peer_free(peer);
    XFER_EACH (xfer_fetch, fetch, &space->stalled, in_state) {
        if (space->peers.count == 0 && fetch->reason != MSY_TRANSFER_METERED) {
            fetch->reason = MSY_TRANSFER_NO_PEER;
        }
    }
}

/* Spaces. */

meshsync_status msy_transfer_new(struct msy_alloc *alloc, const struct msy_transfer_port *port,
                                 uint64_t seed, struct msy_transfer **transfer)
{
    struct msy_transfer *made = msy_new(alloc, sizeof *made);
    *transfer = NULL;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_codec_new(alloc, &made->codec);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, made, sizeof *made);
        return status;
    }
    made->alloc = alloc;
    made->port = *port;
    made->budget_bytes = made->round_bytes = made->serve_bytes = UINT64_MAX;
    msy_prng_init(&made->prng, seed);
    made->salt = msy_prng_next(&made->prng) | 1;
    msy_buf_init(&made->bytes, alloc, TRANSFER_SCRATCH_BYTES_MAX);
    msy_buf_init(&made->list, alloc, TRANSFER_SCRATCH_BYTES_MAX);
    msy_buf_init(&made->matches, alloc, TRANSFER_SCRATCH_BYTES_MAX);
    msy_buf_init(&made->spans, alloc, TRANSFER_SCRATCH_BYTES_MAX);
    *transfer = made;
    return MESHSYNC_OK;
}

void msy_transfer_free(struct msy_transfer *transfer)
{
    if (transfer == NULL) {
        return;
    }
    XFER_EACH (xfer_space, space, &transfer->spaces, in_transfer) {
        msy_transfer_space_remove(transfer, space->number);
    }
    msy_codec_free(transfer->codec);
    msy_buf_fini(&transfer->bytes);
    msy_buf_fini(&transfer->list);
    msy_buf_fini(&transfer->matches);
    msy_buf_fini(&transfer->spans);
    msy_free(transfer->alloc, transfer, sizeof *transfer);
}

meshsync_status msy_transfer_space_add(struct msy_transfer *transfer, uint32_t space,
                                       struct msy_cstore *store)
{
    if (transfer_space(transfer, space) != NULL) {
        return MESHSYNC_E_INVALID;
    }
    struct xfer_space *made = msy_new(transfer->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->transfer = transfer;
    made->alloc = transfer->alloc;
    made->store = store;
    made->number = space;
    made->epoch = ++transfer->serial;
    made->sync_us = made->retry_us = made->tick_us = UINT64_MAX;
    msy_xfer_append(&transfer->spaces, &made->in_transfer, made);
    return MESHSYNC_OK;
}

void msy_transfer_space_remove(struct msy_transfer *transfer, uint32_t space)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found == NULL) {
        return;
    }
    XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
        peer->has_failed = true; /* Nothing more is sent. */
    }
    XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
        transfer_peer_free(peer);
    }
    XFER_EACH (xfer_query, query, &found->queries, in_space) {
        msy_xfer_query_free(found, query);
    }
    XFER_EACH (xfer_fetch, fetch, &found->fetches, in_space) {
        msy_xfer_fetch_free(fetch);
    }
    msy_xfer_serve_links_stop(found);
    msy_xfer_encodings_drop(found);
    msy_xfer_unlink(&found->in_transfer);
    msy_free(transfer->alloc, found, sizeof *found);
}

/* Events. */

static bool transfer_on_summary(struct xfer_peer *peer, struct msy_cursor *in)
{
    struct msy_transfer_summary summary = {0};
    uint64_t flags = 0;
    if (!msy_cursor_varint(in, &summary.missing_contents) ||
        !msy_cursor_varint(in, &summary.missing_bytes) || !msy_cursor_varint(in, &flags)) {
        return false;
    }
    in->at = in->end; /* Later releases may append fields. */
    summary.wants_all = (flags & 1) != 0;
    summary.lacks_room = (flags & 8) != 0;
    summary.is_blocked = (flags & 16) != 0;
    peer->info.summary = summary;
    peer->info.has_summary = true;
    msy_xfer_on_news(peer, (uint8_t)(flags >> 1 & 3));
    if (peer->record < 0 && summary.missing_contents == 0) {
        peer->record = 0;
    }
    return true;
}

static bool transfer_on_record(struct xfer_peer *peer, uint8_t message, struct msy_cursor *in)
{
    switch (message) {
    case MSY_CONTENT_GET: return msy_xfer_on_get(peer, in);
    case MSY_CONTENT_PIECE: return msy_xfer_on_piece(peer, in);
    case MSY_CONTENT_HAVE: return msy_xfer_on_have(peer, in);
    case MSY_CONTENT_CREDIT: return msy_cursor_varint(in, &peer->credit);
    case MSY_CONTENT_CANCEL: return msy_xfer_on_cancel(peer, in);
    case MSY_CONTENT_CORRUPT: return msy_xfer_on_corrupt(peer, in);
    case MSY_CONTENT_SUMMARY: return transfer_on_summary(peer, in);
    default: return false;
    }
}

static void transfer_hear(struct xfer_peer *peer, bool has_moved)
{
    peer->heard_us = peer->space->transfer->now_us;
    peer->moved_us = has_moved ? peer->heard_us : peer->moved_us;
    if (peer->is_silent) {
        peer->is_silent = false;
        msy_xfer_fetches_wake(peer->space);
        msy_xfer_announce(peer->space, MSY_CONTENT_HOPS_MAX - 1, peer);
    }
}

static void transfer_on_message(struct xfer_peer *peer, const struct msy_content_link *event)
{
    struct msy_cursor in;
    peer->info.received_bytes += event->bytes.len;
    peer->space->received_bytes += event->bytes.len;
    if (event->message == MSY_CONTENT_PIECE || event->message == MSY_CONTENT_HAVE) {
        transfer_hear(peer, event->message == MSY_CONTENT_PIECE);
    }
    for (msy_cursor_init(&in, event->bytes); !peer->has_failed && msy_cursor_left(&in) > 0;) {
        if (!transfer_on_record(peer, event->message, &in)) {
            peer->has_failed = true;
        }
    }
}

static void transfer_apply_budget(struct xfer_peer *peer)
{
    struct msy_transfer *transfer = peer->space->transfer;
    for (uint32_t i = 0; i < peer->requests.end; i++) {
        struct xfer_request *request = peer->requests.items[i];
        if (request == NULL) {
            continue;
        }
        /* The reported budget counts only the bytes that have arrived. */
        request->charged_bytes = transfer->round_bytes != UINT64_MAX
                                     ? xfer_min(request->charged_bytes, transfer->budget_bytes)
                                     : 0;
        transfer->budget_bytes -= request->charged_bytes;
        if (transfer->round_bytes == 0 && request->source != NULL &&
            request->kind <= MSY_GET_FINE && request->lane / 2 != MSY_TRANSFER_WAITED) {
            msy_xfer_part_salvage(request);
            msy_xfer_remnant_save(request->source->fetch);
            msy_xfer_request_cancel(request);
        }
    }
}

static void transfer_on_budget(struct msy_transfer *transfer, const struct msy_content_link *event)
{
    bool has_grown = event->count > transfer->budget_bytes;
    bool has_resumed = transfer->serve_bytes == 0 && !event->paused;
    transfer->budget_bytes = transfer->round_bytes = event->count;
    transfer->serve_bytes = event->paused ? 0 : event->serve_bytes;
    XFER_EACH (xfer_space, space, &transfer->spaces, in_transfer) {
        XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
            transfer_apply_budget(peer);
        }
        space->has_gained |= has_resumed || has_grown;
        if (has_grown) {
            msy_xfer_fetches_wake(space);
        }
    }
}

static void transfer_on_peer_event(struct xfer_space *space, const struct msy_content_link *event)
{
    struct xfer_peer *peer = msy_xfer_first(&space->peers);
    while (peer != NULL && peer->link != event->link) {
        peer = msy_xfer_next(&peer->in_space);
    }
    if (peer == NULL) {
        if (event->type == MSY_CONTENT_PEER_UP) {
            transfer_peer_up(space, event);
        }
        return;
    }
    peer->rtt_us = event->rtt_us > 0 ? xfer_min(event->rtt_us, TRANSFER_RTT_US_MAX) : peer->rtt_us;
    if (event->type == MSY_CONTENT_PEER_DOWN) {
        transfer_peer_down(peer);
    } else if (event->type == MSY_CONTENT_RECEIVED) {
        transfer_on_message(peer, event);
    } else if (event->type == MSY_CONTENT_SENT) {
        peer->has_writes = event->has_writes;
        msy_xfer_on_sent(peer, event);
    }
}

void msy_transfer_handle(struct msy_transfer *transfer, const struct msy_content_link *event,
                         uint64_t now_us)
{
    transfer->now_us = xfer_max(transfer->now_us, now_us);
    if (event->type != MSY_CONTENT_SENT &&
        (event->type != MSY_CONTENT_RECEIVED || event->message != MSY_CONTENT_PIECE)) {
        msy_xfer_arrived_finish(transfer); /* Other events may depend on the earlier pieces. */
    }
    if (event->type == MSY_CONTENT_BUDGET) {
        transfer_on_budget(transfer, event);
        return;
    }
    XFER_EACH (xfer_space, space, &transfer->spaces, in_transfer) {
        if (event->type == MSY_CONTENT_RESET) {
            XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
                peer->has_failed = true; /* Its link number may already be in use again. */
            }
            XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
                transfer_peer_down(peer);
            }
        } else if (space->number == event->space) {
            transfer_on_peer_event(space, event);
        }
    }
}

/* Steps. */

static void transfer_send_summary(struct xfer_peer *peer)
{
    const struct msy_transfer_summary *summary = &peer->space->summary;
    struct msy_transfer *transfer = peer->space->transfer;
    if (!peer->needs_summary || !peer->space->has_summary ||
        !msy_xfer_is_due(transfer, peer->summary_us)) {
        return;
    }
    struct msy_buf *out = msy_xfer_record(peer, MSY_CONTENT_SUMMARY);
    (void)msy_buf_append_varint(out, summary->missing_contents);
    (void)msy_buf_append_varint(out, summary->missing_bytes);
    (void)msy_buf_append_varint(out, (uint64_t)summary->is_blocked << 4 |
                                         (uint64_t)summary->lacks_room << 3 |
                                         (uint64_t)peer->news_distance << 1 | summary->wants_all);
    peer->news_distance = 0;
    peer->needs_summary = false;
    peer->summary_us = transfer->now_us + TRANSFER_SUMMARY_US;
}

/* Gives each peer an equal part of a step's work, and what the peers before it left over. */
static void transfer_share_work(struct xfer_space *space, void (*work)(struct xfer_peer *))
{
    struct msy_transfer *transfer = space->transfer;
    transfer->work_bytes = 0;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        transfer->work_bytes = (transfer->work_bytes > 0 ? transfer->work_bytes : 0) +
                               TRANSFER_WORK_BYTES / space->peers.count;
        work(peer);
        msy_xfer_flush(peer);
    }
}

static void transfer_step_space(struct xfer_space *space)
{
    struct msy_transfer *transfer = space->transfer;
    msy_xfer_patchings_step(space);
    msy_xfer_fetches_step(space);
    msy_xfer_queries_step(space);
    msy_xfer_serve_links(space);
    transfer_share_work(space, msy_xfer_plan);
    if (space->has_gained) {
        space->has_gained = false;
        msy_xfer_announce(space, MSY_CONTENT_HOPS_MAX, NULL);
    }
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        transfer_send_summary(peer);
    }
    transfer_share_work(space, msy_xfer_serve);
    /* Peers work on the new requests while this node waits for its disk. */
    msy_xfer_fetches_sync(space);
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        if (peer->has_failed) {
            transfer_close(space, peer->link);
            transfer_peer_down(peer);
            transfer->due_us = transfer->now_us;
        }
    }
    if (space->changed.count > 0 || space->has_gained) {
        transfer->due_us = transfer->now_us;
    }
}

/* Lets fetches use the part of the budget that compression and bases have saved. */
static void transfer_spend_refund(struct xfer_space *space)
{
    XFER_EACH (xfer_fetch, fetch, &space->stalled, in_state) {
        const struct xfer_want *want = msy_xfer_first(&fetch->wants);
        if (fetch->reason == MSY_TRANSFER_METERED && want != NULL &&
            msy_xfer_want_is_allowed(fetch, want)) {
            msy_xfer_fetch_enter(fetch, XFER_QUEUED);
            space->evicted_have_news |= space->evicted > 0;
        }
    }
    space->tick_us = space->tick_us == UINT64_MAX ? UINT64_MAX : 0;
}

uint64_t msy_transfer_step(struct msy_transfer *transfer, uint64_t now_us)
{
    transfer->now_us = xfer_max(transfer->now_us, now_us);
    msy_xfer_arrived_finish(transfer);
    bool has_refund = transfer->has_refund && transfer->sending_peers == 0;
    transfer->has_refund &= !has_refund;
    transfer->due_us = UINT64_MAX;
    XFER_EACH (xfer_space, space, &transfer->spaces, in_transfer) {
        if (has_refund) {
            transfer_spend_refund(space);
        }
        transfer_step_space(space);
    }
    return transfer->due_us <= transfer->now_us ? now_us : transfer->due_us;
}

/* Requests of the owner. */

uint32_t msy_transfer_room(const struct msy_transfer *transfer, enum msy_transfer_priority priority)
{
    uint32_t limit =
        MSY_TRANSFER_FETCHES_MAX + TRANSFER_ROOM_STEP - (uint32_t)priority * TRANSFER_ROOM_STEP;
    limit = xfer_room(transfer, limit);
    return limit - (uint32_t)xfer_min(limit, transfer->own_fetches);
}

static meshsync_status transfer_add_want(struct xfer_fetch *fetch, struct msy_byte_span range,
                                         uint8_t priority)
{
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        /* A range within a whole content is a want of its own, because it is needed first. */
        bool is_alike = (xfer_length(want->range) == fetch->root.size) ==
                        (xfer_length(range) == fetch->root.size);
        if (want->job == NULL && want->priority == priority && is_alike &&
            want->range.first <= range.first && range.end <= want->range.end) {
            want->is_loaded = false;
            msy_xfer_fetch_changed(fetch);
            return MESHSYNC_OK;
        }
    }
    if (fetch->wants.count >= 2 * XFER_WANTS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    return msy_xfer_want_new(fetch, range, priority, NULL) != NULL ? MESHSYNC_OK
                                                                   : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_transfer_fetch(struct msy_transfer *transfer, uint32_t space,
                                   const struct msy_transfer_fetch *fetch)
{
    struct xfer_space *found = transfer_space(transfer, space);
    uint64_t size = fetch->root.size;
    if (found == NULL || size <= MSY_CONTENT_INLINE_BYTES_MAX || size > MSY_CONTENT_BYTES_MAX ||
        fetch->root.levels > MSY_CONTENT_LEVELS_MAX || fetch->first >= size ||
        fetch->priority > MSY_TRANSFER_BULK) {
        return MESHSYNC_E_INVALID;
    }
    struct xfer_fetch *entry = msy_xfer_fetch_find(found, &fetch->root);
    if ((entry == NULL || entry->state == XFER_IDLE) &&
        msy_transfer_room(transfer, fetch->priority) == 0) {
        return MESHSYNC_E_LIMIT;
    }
    entry = msy_xfer_fetch_get(found, &fetch->root);
    if (entry == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    entry->is_patch = false;
    if (fetch->has_base && entry->base.size == 0 && entry->trees == NULL) {
        entry->has_base = true;
        entry->is_base_borrowed = fetch->is_base_borrowed;
        memcpy(entry->base.id, fetch->base, sizeof entry->base.id);
        if (entry->state == XFER_ACTIVE) {
            msy_xfer_base_open(entry);
        }
    }
    if (fetch->has_sender) {
        entry->has_sender = true;
        memcpy(entry->sender, fetch->sender, sizeof entry->sender);
    }
    struct msy_byte_span range = xfer_span(0, size);
    if (fetch->count > 0 && size > MSY_CONTENT_PART_BYTES_MAX) {
        range = xfer_span(fetch->first, fetch->first + xfer_min(fetch->count, size - fetch->first));
    }
    return transfer_add_want(entry, range, (uint8_t)fetch->priority);
}

void msy_transfer_cancel_waited(struct msy_transfer *transfer, uint32_t space,
                                const uint8_t id[MSY_CONTENT_ID_BYTES])
{
    const struct xfer_space *found = transfer_space(transfer, space);
    struct xfer_fetch *fetch = found != NULL ? msy_xfer_fetch_next(found, id, NULL) : NULL;
    for (; fetch != NULL; fetch = msy_xfer_fetch_next(found, id, fetch)) {
        XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
            if (xfer_is_waited(want) && !fetch->is_complete) {
                msy_xfer_want_end(fetch, want, MSY_HAVE_NOTHING);
            }
        }
        if (fetch->wants.count == 0 && !fetch->is_complete) {
            msy_xfer_fetch_enter(fetch, XFER_IDLE);
        }
    }
}

void msy_transfer_cancel(struct msy_transfer *transfer, uint32_t space,
                         const uint8_t id[MSY_CONTENT_ID_BYTES])
{
    const struct xfer_space *found = transfer_space(transfer, space);
    if (found == NULL) {
        return;
    }
    for (struct xfer_fetch *fetch = msy_xfer_fetch_next(found, id, NULL); fetch != NULL;
         fetch = msy_xfer_fetch_next(found, id, fetch)) {
        msy_xfer_fetch_enter(fetch, XFER_IDLE);
        XFER_EACH (xfer_job, watcher, &fetch->watchers, in_fetch) {
            msy_xfer_job_end(watcher, MSY_HAVE_NOTHING);
        }
    }
    /* Only the first job of a lane has passed the check of the content's use. */
    XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
        for (unsigned lane = 0; lane < XFER_LANES; lane++) {
            struct xfer_job *job = msy_xfer_first(&peer->serving[lane]);
            if (job != NULL) {
                job->is_checked = false;
            }
        }
    }
}

static void transfer_describe_space(const struct xfer_space *space,
                                    struct msy_transfer_progress *progress)
{
    const struct xfer_fetch *stalled = msy_xfer_first(&space->stalled);
    bool is_proceeding = space->syncing.count > 0;
    progress->reason = stalled != NULL ? stalled->reason : MSY_TRANSFER_PROCEEDING;
    progress->fetches = space->stalled.count + space->syncing.count;
    for (unsigned lane = 0; lane < XFER_LANES; lane++) {
        const struct xfer_fetch *fetch = msy_xfer_first(&space->active[lane]);
        for (; fetch != NULL && !is_proceeding; fetch = msy_xfer_next(&fetch->in_state)) {
            progress->reason = fetch->reason;
            is_proceeding = fetch->reason == MSY_TRANSFER_PROCEEDING;
        }
        progress->fetches +=
            space->queued[lane].count + space->deferred[lane].count + space->active[lane].count;
    }
    progress->reason = is_proceeding ? MSY_TRANSFER_PROCEEDING : progress->reason;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        progress->sources += peer->requested_total > 0;
    }
    progress->stored_bytes = space->stored_bytes;
    progress->received_bytes = space->received_bytes;
    progress->sent_bytes = space->sent_bytes;
    progress->moved_us = space->moved_us;
}

bool msy_transfer_progress(const struct msy_transfer *transfer, uint32_t space, const uint8_t *id,
                           struct msy_transfer_progress *progress)
{
    const struct xfer_space *found = transfer_space(transfer, space);
    const struct xfer_fetch *fetch = NULL;
    *progress = (struct msy_transfer_progress){0};
    if (found == NULL) {
        return false;
    }
    progress->bytes_per_s = found->tick_us != UINT64_MAX ? found->store_rate.bytes_per_s : 0;
    if (id == NULL) {
        transfer_describe_space(found, progress);
        return true;
    }
    do {
        fetch = msy_xfer_fetch_next(found, id, fetch);
    } while (fetch != NULL && fetch->state == XFER_IDLE);
    if (fetch == NULL) {
        return false;
    }
    progress->reason = fetch->reason;
    progress->fetches = 1;
    progress->moved_us = fetch->state == XFER_QUEUED ? found->moved_us : fetch->moved_us;
    progress->stored_bytes = fetch->stored_bytes;
    progress->received_bytes = fetch->received_bytes;
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        const struct xfer_request *part = msy_xfer_first(&fetch->parts);
        while (part != NULL && part->source != source) {
            part = msy_xfer_next(&part->in_owner);
        }
        progress->sources += part != NULL;
    }
    return true;
}

void msy_transfer_gained(struct msy_transfer *transfer, uint32_t space)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found != NULL) {
        found->has_gained = found->needs_recheck = true;
    }
}

void msy_transfer_resume(struct msy_transfer *transfer, uint32_t space)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found != NULL) {
        XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
            msy_xfer_unpark(peer);
        }
    }
}

void msy_transfer_remind(struct msy_transfer *transfer, uint32_t space)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found != NULL) {
        XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
            peer->needs_summary = true;
        }
    }
}

void msy_transfer_summarize(struct msy_transfer *transfer, uint32_t space,
                            const struct msy_transfer_summary *summary)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found == NULL || (found->has_summary && found->summary.wants_all == summary->wants_all &&
                          found->summary.lacks_room == summary->lacks_room &&
                          found->summary.is_blocked == summary->is_blocked &&
                          found->summary.missing_contents == summary->missing_contents &&
                          found->summary.missing_bytes == summary->missing_bytes)) {
        return;
    }
    msy_transfer_remind(transfer, space);
    /* Waits count a node that selects its files for as long as it says that it lacks none. */
    if (!summary->wants_all && summary->missing_contents > 0 &&
        found->summary.missing_contents == 0) {
        XFER_EACH (xfer_peer, peer, &found->peers, in_space) {
            peer->summary_us = 0;
        }
    }
    found->summary = *summary;
    found->has_summary = true;
}

bool msy_transfer_peer(const struct msy_transfer *transfer, uint32_t space, uint32_t index,
                       struct msy_transfer_peer *peer)
{
    const struct xfer_space *found = transfer_space(transfer, space);
    const struct xfer_peer *entry = found != NULL ? msy_xfer_first(&found->peers) : NULL;
    for (uint32_t i = 0; entry != NULL && (entry->read_key || i < index);) {
        i += entry->read_key ? 0 : 1;
        entry = msy_xfer_next(&entry->in_space);
    }
    if (entry != NULL) {
        *peer = entry->info;
        peer->served_bytes = entry->piece_bytes_out;
    }
    return entry != NULL;
}

meshsync_status msy_transfer_query(struct msy_transfer *transfer, uint32_t space,
                                   const struct msy_transfer_query *query)
{
    struct xfer_space *found = transfer_space(transfer, space);
    if (found == NULL || transfer->queries >= MSY_TRANSFER_QUERIES_MAX) {
        return found == NULL ? MESHSYNC_E_INVALID : MESHSYNC_E_LIMIT;
    }
    if (msy_xfer_query_new(found, query) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    transfer->queries++;
    return MESHSYNC_OK;
}
