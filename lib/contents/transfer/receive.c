/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the answers to this node's requests: PIECE and HAVE records. */
#include "transfer/patches.h"

enum {
    RECEIVE_SAMPLE_US = 10000, /* With one round trip, the least time over which a rate is taken. */
    RECEIVE_STORE_US = 100000, /* A part that takes longer is stored, and passed on, in steps. */
    RECEIVE_BATCH_CHUNKS = 32, /* Of whole contents that are hashed together. */
    RECEIVE_SPANS_MAX = 2 * MSY_CONTENT_SPANS_MAX /* Spans that are remembered for one source. */
};

/* Ends a request whose answer failed verification. A disk can damage a content, but a peer that
 * fails three is closed. */
static void receive_blame(struct xfer_request *request)
{
    struct xfer_source *source = request->source;
    struct xfer_peer *peer = request->peer;
    uint64_t id = msy_get_be64(source->fetch->root.id);
    uint64_t first = request->claim.first;
    struct msy_buf *out = msy_xfer_record(peer, MSY_CONTENT_CORRUPT);
    msy_root_encode(&source->fetch->root, out);
    msy_span_encode(request->kind == MSY_GET_LIST ? xfer_span(first, first + 1) : request->range, 0,
                    out);
    msy_xfer_request_free(request);
    source->fetch->has_met_damage = true;
    msy_xfer_source_reject(source, XFER_DAMAGED);
    source->asked_us = peer->space->transfer->now_us;
    peer->record = -1;
    for (uint32_t i = 0; i < peer->damaged_count; i++) {
        if (peer->damaged_ids[i] == id) {
            return;
        }
    }
    if (peer->damaged_count == sizeof peer->damaged_ids / sizeof id) {
        msy_xfer_flush(peer); /* An honest peer can then repair this content too. */
        peer->has_failed = true;
    } else {
        peer->damaged_ids[peer->damaged_count++] = id;
    }
}

static void receive_finish_part(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct xfer_peer *peer = request->peer;
    (void)msy_xfer_rate_add(&peer->fetch_rate, request->window_bytes, peer->space->transfer->now_us,
                            RECEIVE_SAMPLE_US + peer->rtt_us / 2);
    if (request->awaited.count > 0) {
        msy_xfer_part_salvage(request); /* The budget did not cover the rest. */
        msy_xfer_remnant_save(fetch);
    } else if (msy_xfer_part_store(request)) {
        peer->record = 1;
        peer->delegate_pause_us = 0;
        request->source->has_lost = false;
        if (request->used_base) {
            msy_xfer_base_has_helped(fetch);
        }
    } else if (request->used_remnant) {
        msy_xfer_remnant_delete(fetch); /* Another peer may have sent it. */
    } else if (request->used_base) {
        msy_xfer_base_drop(fetch); /* Either side's base may be at fault. */
    } else if (request->is_whole && fetch->root.levels > 0) {
        fetch->is_chunked = true; /* Its writer may have cut it differently. The list decides. */
    } else {
        receive_blame(request);
        return;
    }
    msy_xfer_request_free(request);
}

void msy_xfer_arrived_finish(struct msy_transfer *transfer)
{
    meshsync_bytes chunks[RECEIVE_BATCH_CHUNKS + XFER_PART_CHUNKS_MAX];
    uint8_t hashes[RECEIVE_BATCH_CHUNKS + XFER_PART_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    size_t count = 0;
    XFER_EACH (xfer_request, request, &transfer->arrived, in_arrived) {
        request->cut = (struct xfer_cut){.chunks = chunks + count, .hashes = hashes + count};
        msy_xfer_whole_cut(request, &request->cut);
        count += request->cut.count;
    }
    if (count > 0) {
        msy_chunks_hash(chunks, count, hashes);
    }
    while (transfer->arrived.count > 0) { /* Ending one request may cancel another. */
        receive_finish_part(msy_xfer_first(&transfer->arrived));
    }
    transfer->arrived_chunks = 0;
}

/* A small content has too few chunks to fill the lanes of the hash, so it waits for others. */
static void receive_whole(struct xfer_request *request)
{
    struct msy_transfer *transfer = request->peer->space->transfer;
    msy_xfer_append(&transfer->arrived, &request->in_arrived, request);
    transfer->arrived_chunks += (xfer_length(request->range) - 1) / MSY_CHUNK_BYTES_MIN + 1;
    if (transfer->arrived_chunks >= RECEIVE_BATCH_CHUNKS) {
        msy_xfer_arrived_finish(transfer);
    }
}

/* Narrows a descent to the next list node, or after the last one to its chunks. */
static void receive_descend(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct msy_tree_cursor *cursor = &fetch->trees->tree.cursor;
    const uint8_t level = request->node.levels - 1;
    struct msy_tree_item item = {.offset = 0};
    if (!msy_xfer_check(fetch, level > 0 ? msy_tree_find(cursor, request->range.first, level, &item)
                                         : msy_xfer_descent_chunks(cursor, &request->range))) {
        msy_xfer_request_cancel(request);
        return;
    }
    const struct msy_byte_span claim =
        level > 0 ? xfer_span(item.offset, item.offset + item.root.size) : request->range;
    if (!request->is_overtaken) {
        msy_xfer_exclude(fetch, &fetch->claimed, request->claim);
        msy_xfer_include(fetch, &fetch->claimed, claim);
    }
    request->claim = claim;
    request->node = item.root;
    if (level == 0) {
        fetch->lists_open--;
        request->kind = MSY_GET_BYTES;
        request->left_bytes = xfer_length(claim);
        msy_xfer_exclude(fetch, &fetch->rare, claim);
        msy_xfer_include(fetch, &request->awaited, claim);
    }
    msy_xfer_fetch_changed(fetch);
    if (fetch->error != MESHSYNC_OK) {
        msy_xfer_request_cancel(request);
    }
}

static void receive_list(struct xfer_request *request, meshsync_bytes node)
{
    struct xfer_fetch *fetch = request->source->fetch;
    if (!msy_list_verify(&request->node, node)) {
        receive_blame(request);
        return;
    }
    (void)msy_xfer_check(
        fetch, msy_cstore_list_put(fetch->space->store, &fetch->root, request->node.id, node));
    XFER_EACH (xfer_request, other, &fetch->parts, in_owner) {
        if (other != request && other->kind == MSY_GET_LIST &&
            msy_root_same(&other->node, &request->node)) {
            msy_xfer_request_cancel(other);
        }
    }
    msy_xfer_jobs_release(fetch, request->claim);
    if (request->is_descent) {
        receive_descend(request);
    } else {
        msy_xfer_request_free(request);
    }
}

static bool receive_fine_list(struct xfer_request *request, meshsync_bytes list)
{
    if (!(request->is_edges ? msy_xfer_base_trim(request, list)
                            : msy_xfer_base_refine(request, list))) {
        return false;
    }
    if (request->awaited.count == 0) {
        receive_finish_part(request);
    } else {
        request->is_edges = !request->is_edges && request->runs.len > 0;
        request->kind = request->is_edges ? MSY_GET_FINE : MSY_GET_BYTES;
        msy_xfer_request_send(request, 0);
    }
    return true;
}

/* Gives up a part because of a local failure. */
static void receive_abandon(struct xfer_request *request)
{
    if (request->left_bytes == 0) {
        msy_xfer_request_free(request);
    } else {
        msy_xfer_request_cancel(request);
    }
}

static bool receive_bytes(struct xfer_request *request, const struct msy_piece_record *piece)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct msy_transfer *transfer = fetch->space->transfer;
    struct msy_byte_span span = request->awaited.items[0];
    bool is_delta = piece->coding.kind == MSY_CODEC_DELTA;
    if (piece->length > xfer_length(span) || (is_delta && !request->names_base)) {
        return false;
    }
    if (is_delta && msy_xfer_read(fetch->space, &fetch->base,
                                  xfer_span(piece->base_offset,
                                            piece->base_offset + piece->length)) != MESHSYNC_OK) {
        msy_xfer_base_drop(fetch);
        receive_abandon(request);
        return true;
    }
    if (!msy_xfer_part_allocate(request)) {
        receive_abandon(request);
        return true;
    }
    if (!msy_codec_decode(transfer->codec, piece->coding, piece->encoded,
                          is_delta ? transfer->bytes.data : NULL,
                          request->data + (span.first - request->range.first), piece->length)) {
        return false;
    }
    request->used_base |= is_delta;
    msy_xfer_exclude(fetch, &request->awaited, xfer_span(span.first, span.first + piece->length));
    request->stored_us = request->stored_us > 0 ? request->stored_us : transfer->now_us;
    if (request->is_whole && request->awaited.count == 0) {
        receive_whole(request);
    } else if (request->left_bytes == 0) {
        receive_finish_part(request);
    } else if (!request->is_whole && transfer->now_us >= request->stored_us + RECEIVE_STORE_US) {
        /* A damaged chunk is reported at the end of the part. */
        request->stored_us = msy_xfer_part_store(request) ? transfer->now_us : UINT64_MAX / 2;
    }
    return true;
}

bool msy_xfer_on_piece(struct xfer_peer *peer, struct msy_cursor *in)
{
    struct msy_piece_record piece;
    size_t left = msy_cursor_left(in);
    if (peer->piece_bytes_in >= peer->granted_max || !msy_piece_record_decode(in, &piece)) {
        return false;
    }
    peer->piece_bytes_in += left - msy_cursor_left(in);
    struct xfer_request *request = msy_xfer_slot(&peer->requests, piece.number);
    if (request != NULL && request->is_descent && request->source == NULL) {
        return true;
    }
    if (request == NULL || request->in_arrived.queue != NULL || request->kind > MSY_GET_FINE ||
        (request->kind == MSY_GET_BYTES ? piece.length > request->left_bytes
                                        : piece.coding.kind != MSY_CODEC_RAW)) {
        return false;
    }
    request->left_bytes -= xfer_min(request->left_bytes, piece.length);
    request->charged_bytes -= xfer_min(request->charged_bytes, piece.encoded.len);
    if (request->source == NULL) {
        if (request->left_bytes == 0) {
            msy_xfer_request_free(request);
        }
        return true;
    }
    request->source->fetch->received_bytes += piece.encoded.len;
    if (request->kind == MSY_GET_LIST) {
        receive_list(request, piece.encoded);
        return piece.length <= MSY_LIST_NODE_BYTES_MAX;
    }
    return request->kind == MSY_GET_FINE ? receive_fine_list(request, piece.encoded)
                                         : receive_bytes(request, &piece);
}

static void receive_span(struct xfer_source *source, struct msy_byte_span span)
{
    struct xfer_fetch *fetch = source->fetch;
    if (source->has.count >= RECEIVE_SPANS_MAX) {
        source->has.count--;
    }
    msy_xfer_include(fetch, &source->has, span);
    if (fetch->rare.count < RECEIVE_SPANS_MAX) {
        msy_xfer_exclude(fetch, &fetch->rare, span);
    }
    fetch->is_shared = true;
}

static bool receive_spans(struct xfer_source *source, meshsync_bytes spans)
{
    struct msy_cursor in;
    struct msy_byte_span span = {0, 0};
    source->offer = source->offer == XFER_UNKNOWN ? XFER_PARTIAL : source->offer;
    source->fetch->has_rivals |=
        source->fetch->is_chunked && source->peer->info.summary.missing_contents > 0;
    for (msy_cursor_init(&in, spans); msy_span_decode(&in, &span);) {
        if (span.end > source->fetch->root.size) {
            return false;
        }
        receive_span(source, span);
    }
    return true;
}

/* A hub has stored a window, or all of the span if `bits` is 0. It is asked again for whatever is
 * still missing once the window has been fetched. */
static void receive_forwarded(const struct xfer_request *request, uint8_t bits)
{
    struct xfer_source *source = request->source;
    struct msy_byte_span span = request->range;
    if (bits >= XFER_WINDOW_BITS_MIN && bits < 64) {
        span.end = xfer_min(span.end, span.first + (UINT64_C(1) << bits));
        XFER_EACH (xfer_want, want, &source->fetch->wants, in_fetch) {
            want->stage =
                request->in_owner.queue == &want->forwards ? XFER_ASKED_NONE : want->stage;
        }
    }
    source->offer = XFER_PARTIAL;
    receive_span(source, span);
}

/* Handles the last answer to a request that has a source. */
static void receive_end(struct xfer_request *request, const struct msy_have_record *have)
{
    struct xfer_source *source = request->source;
    struct xfer_fetch *fetch = source->fetch;
    bool is_refusal = have->state <= MSY_HAVE_PAUSED;
    bool rejects = is_refusal && request->kind != MSY_GET_FORWARD && !request->is_guess;
    if (request->kind == MSY_GET_FORWARD) {
        source->peer->has_forwarded = !is_refusal;
    } else if (is_refusal) {
        msy_xfer_part_salvage(request);
        source->is_presumed = false;
        source->peer->record = -1;
    }
    if (have->state == MSY_HAVE_ALL && source->offer != XFER_DAMAGED) {
        source->offer = XFER_COMPLETE;
        source->position =
            msy_xfer_base_is_promising(fetch) ? 0 : fetch->root.size / 256 * have->value;
    } else if (have->state == MSY_HAVE_FORWARDED && source->offer != XFER_DAMAGED &&
               source->offer != XFER_COMPLETE) {
        receive_forwarded(request, have->value);
    }
    /* A source that has lost some chunks may still have the others, so it is asked once more. */
    bool asks_again = rejects && have->state == MSY_HAVE_NOTHING && fetch->is_chunked &&
                      request->kind != MSY_GET_WATCH && !source->has_lost;
    msy_xfer_request_free(request);
    if (rejects) {
        msy_xfer_source_reject(source, have->state == MSY_HAVE_PAUSED ? XFER_PAUSED : XFER_REFUSED);
    }
    if (asks_again) {
        source->offer = XFER_UNKNOWN;
        source->has_lost = true;
    }
}

static bool receive_is_answer(enum msy_get_kind kind, enum msy_have_state state)
{
    if (kind == MSY_GET_LINKS || state == MSY_HAVE_PATH) {
        return kind == MSY_GET_LINKS && (state <= MSY_HAVE_ALL || state == MSY_HAVE_PATH);
    }
    return state <= MSY_HAVE_PAUSED || (state == MSY_HAVE_ALL && kind >= MSY_GET_WATCH) ||
           (kind == MSY_GET_WATCH && state == MSY_HAVE_SPANS) ||
           (kind >= MSY_GET_HOLDS && (state == MSY_HAVE_RETAINED || state >= MSY_HAVE_HOLDER)) ||
           (kind == MSY_GET_FORWARD && (state == MSY_HAVE_FETCHING || state == MSY_HAVE_FORWARDED));
}

static bool receive_retry(struct xfer_peer *peer, uint8_t hops)
{
    struct xfer_space *space = peer->space;
    if (hops > MSY_CONTENT_HOPS_MAX) {
        return false;
    }
    peer->retry_us = space->transfer->now_us;
    space->has_news = true;
    if (hops > 0) {
        msy_xfer_announce(space, hops - 1, peer);
    }
    return true;
}

bool msy_xfer_on_have(struct xfer_peer *peer, struct msy_cursor *in)
{
    struct msy_have_record have;
    if (!msy_have_record_decode(in, &have)) {
        return false;
    }
    if (have.state == MSY_HAVE_MOVING) {
        peer->moved_us = peer->space->transfer->now_us;
        return true;
    }
    if (have.state == MSY_HAVE_RETRY) {
        return receive_retry(peer, have.value);
    }
    struct xfer_request *request = msy_xfer_slot(&peer->requests, have.number);
    if (request == NULL || !receive_is_answer(request->kind, have.state)) {
        return false;
    }
    peer->unanswered -= !request->is_answered;
    request->is_answered = true;
    request->is_descent = false;
    if (request->kind == MSY_GET_LINKS) {
        return msy_xfer_on_path(request, &have);
    }
    if (request->kind >= MSY_GET_HOLDS) {
        msy_xfer_on_holder(request, &have);
    }
    if (request->source == NULL) {
        if (have.state < MSY_HAVE_SPANS) {
            msy_xfer_request_free(request);
        }
        return true;
    }
    msy_xfer_fetch_changed(request->source->fetch);
    if (have.state == MSY_HAVE_SPANS) {
        return receive_spans(request->source, have.spans);
    }
    if (have.state == MSY_HAVE_FETCHING) {
        request->distance = have.value;
        return have.value > 0;
    }
    receive_end(request, &have);
    return true;
}
