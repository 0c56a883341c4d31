/* SPDX-License-Identifier: Apache-2.0 */
/* Collects records into messages, grants credit, and measures rates. */
#include "transfer/machine.h"

enum {
    /* The mesh's queue ignores priorities, so it holds only what the link sends in 20 ms. */
    OUTPUT_QUEUE_PER_S = 50,
    OUTPUT_QUEUE_BYTES = 256 << 10, /* Up to this size it holds 250 ms, to outlast a busy disk. */
    OUTPUT_QUEUE_BYTES_MIN = 16 << 10,
    OUTPUT_QUEUE_BYTES_MAX = MSY_CONTENT_QUEUE_BYTES_MAX / 4,
    OUTPUT_SHORT_PER_S = 2000,        /* Between small writes, a piece takes half a millisecond. */
    OUTPUT_LONG_PER_S = 500,          /* Otherwise, pieces share a message of up to 2 ms. */
    OUTPUT_MESSAGE_BYTES = 192 << 10, /* Any message is sent once it has this size. */
    OUTPUT_SHARE_BYTES_MIN = 16 << 10 /* Keeps every peer sending, however many there are. */
};

uint64_t msy_xfer_queue_bytes(const struct xfer_peer *peer)
{
    uint64_t rate = peer->send_rate.bytes_per_s;
    uint64_t bytes =
        xfer_max(rate / OUTPUT_QUEUE_PER_S,
                 rate > 0 ? xfer_min(rate / 4, OUTPUT_QUEUE_BYTES) : OUTPUT_QUEUE_BYTES / 2);
    return xfer_max(xfer_min(bytes, xfer_room(peer->space->transfer, OUTPUT_QUEUE_BYTES_MAX)),
                    OUTPUT_QUEUE_BYTES_MIN);
}

/* Short pieces let changes and urgent requests pass, but compress less well. */
uint64_t msy_xfer_piece_bytes(const struct xfer_peer *peer)
{
    uint64_t bytes = peer->has_writes ? peer->send_rate.bytes_per_s / OUTPUT_SHORT_PER_S
                                      : msy_xfer_queue_bytes(peer) / 2;
    const uint64_t unit = OUTPUT_QUEUE_BYTES_MIN / 2;
    return xfer_min(xfer_max(bytes - bytes % unit, unit), MSY_CODEC_PLAIN_BYTES_MAX);
}

bool msy_xfer_is_due(struct msy_transfer *transfer, uint64_t when_us)
{
    if (when_us > transfer->now_us) {
        transfer->due_us = xfer_min(transfer->due_us, when_us);
    }
    return when_us <= transfer->now_us;
}

bool msy_xfer_rate_add(struct xfer_rate *rate, uint64_t bytes, uint64_t now_us, uint64_t sample_us)
{
    rate->bytes = xfer_min(rate->bytes + bytes, UINT64_C(1) << 40); /* Holes could overflow. */
    rate->busy_us += now_us - rate->since_us;
    rate->since_us = now_us;
    if (rate->busy_us < sample_us) {
        return false;
    }
    uint64_t sample = rate->bytes * XFER_SECOND_US / rate->busy_us;
    rate->bytes_per_s = rate->bytes_per_s == 0 ? sample : (rate->bytes_per_s + sample) / 2;
    rate->bytes = rate->busy_us = 0;
    return true;
}

static void output_pass(struct xfer_peer *peer, struct msy_content_link link)
{
    const struct msy_transfer_port *port = &peer->space->transfer->port;
    link.link = peer->link;
    link.space = peer->space->number;
    if (!peer->has_failed && port->send(port->user, &link) != MESHSYNC_OK) {
        peer->has_failed = true;
    }
}

void msy_xfer_spare_keep(struct msy_transfer *transfer, const struct msy_content_link *sent)
{
    if (transfer->spares_count < XFER_SPARES &&
        msy_content_take(sent->buffer, sent->bytes.len,
                         &transfer->spares[transfer->spares_count])) {
        transfer->spares_count++;
    }
}

void msy_xfer_spares_free(struct msy_transfer *transfer)
{
    while (transfer->spares_count > 0) {
        msy_buf_fini(&transfer->spares[--transfer->spares_count]);
    }
}

static void output_send(struct xfer_peer *peer, struct xfer_output *output)
{
    struct msy_transfer *transfer = peer->space->transfer;
    meshsync_bytes body = msy_buf_bytes(&output->body);
    peer->has_failed |= output->body.failed != MESHSYNC_OK;
    if (body.len == 0) {
        return;
    }
    if (output == &peer->paced) {
        if (peer->queued_bytes == 0) {
            peer->send_rate.since_us = transfer->now_us;
        }
        peer->queued_bytes += body.len;
    }
    peer->info.sent_bytes += body.len;
    peer->space->sent_bytes += body.len;
    const size_t cap = output->body.cap;
    output_pass(peer, (struct msy_content_link){.type = MSY_CONTENT_SEND,
                                                .message = output->message,
                                                .bytes = body,
                                                .buffer = &output->body});
    if (output->body.cap == 0 && transfer->spares_count > 0) { /* The buffer was taken. */
        output->body = transfer->spares[--transfer->spares_count];
    } else if (output->body.cap == 0) { /* Growing another one would copy the next message. */
        peer->has_failed |= msy_buf_reserve(&output->body, cap) != MESHSYNC_OK;
    }
    msy_buf_reset(&output->body);
}

/* The size at which a paced message is sent. On a fast link, fewer messages save processor time. */
static uint64_t output_paced_bytes(const struct xfer_peer *peer)
{
    uint64_t piece = msy_xfer_piece_bytes(peer);
    uint64_t bytes =
        peer->send_rate.bytes_per_s / (peer->has_writes ? OUTPUT_SHORT_PER_S : OUTPUT_LONG_PER_S);
    return xfer_min(xfer_max(bytes, piece), OUTPUT_MESSAGE_BYTES) - piece / 2;
}

struct msy_buf *msy_xfer_record(struct xfer_peer *peer, enum msy_content_message message)
{
    bool is_paced = message == MSY_CONTENT_PIECE || message == MSY_CONTENT_HAVE;
    struct xfer_output *output = is_paced ? &peer->paced : &peer->control;
    if (output->message != message ||
        output->body.len >= (is_paced ? output_paced_bytes(peer) : OUTPUT_MESSAGE_BYTES)) {
        output_send(peer, output);
    }
    output->message = (uint8_t)message;
    return &output->body;
}

void msy_xfer_have(struct xfer_peer *peer, uint32_t number, enum msy_have_state state,
                   uint8_t value)
{
    struct msy_have_record have = {.number = number, .state = state, .value = value};
    msy_have_record_encode(&have, msy_xfer_record(peer, MSY_CONTENT_HAVE));
}

meshsync_bytes msy_xfer_spans(struct xfer_peer *peer, const struct msy_byte_span *spans,
                              uint32_t count)
{
    struct msy_buf *out = &peer->space->transfer->spans;
    msy_buf_reset(out);
    size_t start = msy_buf_begin(out);
    for (uint32_t i = 0; i < count; i++) {
        msy_span_encode(spans[i], i == 0 ? 0 : spans[i - 1].end, out);
    }
    peer->has_failed |= msy_buf_end(out, start) != MESHSYNC_OK;
    return msy_buf_bytes(out);
}

uint64_t msy_xfer_share(const struct msy_transfer *transfer)
{
    uint64_t total = xfer_room(transfer, MSY_TRANSFER_CREDIT_BYTES_MAX);
    /* One share stays free, because a reduction takes a round trip to have an effect. */
    return xfer_max(total / (xfer_max(transfer->sending_peers, 1) + 1), OUTPUT_SHARE_BYTES_MIN);
}

static void output_grant(struct xfer_peer *peer)
{
    uint64_t share = msy_xfer_share(peer->space->transfer);
    uint64_t limit = peer->piece_bytes_in + share;
    if (peer->requested_total > 0 &&
        (peer->granted > limit + share / 4 || peer->granted < limit - share / 4)) {
        peer->granted = limit;
        peer->granted_max = xfer_max(peer->granted_max, limit);
        (void)msy_buf_append_varint(msy_xfer_record(peer, MSY_CONTENT_CREDIT), limit);
    }
}

void msy_xfer_flush(struct xfer_peer *peer)
{
    output_grant(peer);
    output_send(peer, &peer->control);
    output_send(peer, &peer->paced);
    bool is_busy = peer->requests.count > 0 || peer->jobs.count > 0 || peer->queued_bytes > 0;
    if (is_busy == peer->is_busy) {
        return;
    }
    peer->is_busy = is_busy;
    output_pass(peer, (struct msy_content_link){.type = MSY_CONTENT_BUSY, .count = is_busy});
    if (!is_busy) {
        /* A hub has many idle peers, which should hold no buffers. */
        msy_xfer_spares_free(peer->space->transfer);
        msy_buf_fini(&peer->control.body);
        msy_buf_fini(&peer->paced.body);
        msy_buf_init(&peer->control.body, peer->space->alloc, MSY_CONTENT_MESSAGE_BYTES_MAX);
        msy_buf_init(&peer->paced.body, peer->space->alloc, MSY_CONTENT_MESSAGE_BYTES_MAX);
    }
}

void msy_xfer_announce(struct xfer_space *space, uint8_t hops, const struct xfer_peer *origin)
{
    space->epoch = space->news_epochs[hops] = ++space->transfer->serial;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        bool is_interested =
            hops == MSY_CONTENT_HOPS_MAX ? peer->was_refused : peer->was_refused_forward;
        if (is_interested && peer != origin && peer->retry_level <= hops &&
            space->transfer->serve_bytes > 0) {
            msy_xfer_have(peer, 0, MSY_HAVE_RETRY, hops);
            peer->retry_level = hops + 1;
        }
    }
}
