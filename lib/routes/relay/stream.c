/* SPDX-License-Identifier: Apache-2.0 */
/* Frames and encrypts the messages of a mailbox session, in the records of any other session. */
#include "relay/stream.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/close_on_fork.h"
#include "wire/message.h"

enum { STREAM_SMALL_BYTES = 8 << 10, STREAM_READ_BYTES = 128 << 10, STREAM_LENGTH_BYTES = 2 };

static void stream_release(struct msy_buf *buf)
{
    struct msy_buf old = *buf;
    msy_buf_init(buf, old.alloc, old.max);
    msy_buf_fini(&old);
}

void msy_relay_buf_trim(struct msy_buf *buf)
{
    msy_buf_reset(buf);
    if (buf->cap > STREAM_SMALL_BYTES) {
        stream_release(buf);
    }
}

/* Moves the rest to the front, once that costs less than what was consumed. */
static struct msy_buf *stream_compact(struct msy_relay_queue *queue)
{
    if (queue->at > 0 && queue->at >= msy_relay_queued(queue)) {
        msy_buf_consume(&queue->buf, queue->at);
        queue->at = 0;
    }
    return &queue->buf;
}

void msy_relay_stream_init(struct msy_relay_stream *stream, struct msy_alloc *alloc)
{
    *stream = (struct msy_relay_stream){.fd = -1};
    msy_buf_init(&stream->raw.buf, alloc, (size_t)4 * MSY_MAILBOX_PIECE_BYTES_MAX);
    msy_buf_init(&stream->plain.buf, alloc, (size_t)4 * MSY_MAILBOX_PIECE_BYTES_MAX);
    msy_buf_init(&stream->out.buf, alloc, (size_t)4 * MSY_MAILBOX_WINDOW_BYTES_MAX);
}

void msy_relay_stream_close(struct msy_relay_stream *stream)
{
    msy_inherit_close(stream->fd);
    stream->fd = -1;
    msy_noise_cipher_wipe(&stream->sending);
    msy_noise_cipher_wipe(&stream->receiving);
    stream_release(&stream->raw.buf);
    stream_release(&stream->plain.buf);
    stream_release(&stream->out.buf);
    stream->raw.at = stream->plain.at = stream->out.at = 0;
}

void msy_relay_stream_trim(struct msy_relay_stream *stream)
{
    struct msy_relay_queue *const queues[] = {&stream->raw, &stream->plain, &stream->out};
    for (size_t i = 0; i < 3; i++) {
        if (msy_relay_queued(queues[i]) == 0) {
            msy_relay_buf_trim(stream_compact(queues[i]));
        }
    }
}

meshsync_status msy_relay_stream_fill(struct msy_relay_stream *stream)
{
    struct msy_buf *raw = stream_compact(&stream->raw);
    const size_t len = raw->len > 0 ? STREAM_READ_BYTES : STREAM_SMALL_BYTES;
    const meshsync_status status = msy_buf_reserve(raw, len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const ssize_t got = recv(stream->fd, raw->data + raw->len, len, MSG_DONTWAIT);
    if (got <= 0) {
        return got < 0 && (errno == EAGAIN || errno == EINTR) ? MESHSYNC_E_BUSY
                                                              : MESHSYNC_E_UNREACHABLE;
    }
    raw->len += (size_t)got;
    stream->bytes_in += (size_t)got;
    return MESHSYNC_OK;
}

meshsync_status msy_relay_stream_record(struct msy_relay_stream *stream, meshsync_bytes *record)
{
    const size_t queued = msy_relay_queued(&stream->raw);
    if (queued < STREAM_LENGTH_BYTES) {
        return MESHSYNC_E_BUSY;
    }
    const uint8_t *head = stream->raw.buf.data + stream->raw.at;
    *record = msy_bytes(head + STREAM_LENGTH_BYTES, msy_get_be16(head));
    if (record->len <= MSY_NOISE_TAG_BYTES) {
        return MESHSYNC_E_PROTOCOL; /* Empty records could keep a reader busy forever. */
    }
    if (queued - STREAM_LENGTH_BYTES < record->len) {
        return MESHSYNC_E_BUSY;
    }
    stream->raw.at += STREAM_LENGTH_BYTES + record->len;
    return MESHSYNC_OK;
}

meshsync_status msy_relay_stream_peek(struct msy_relay_stream *stream, size_t bytes_max,
                                      meshsync_bytes *message)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        const size_t queued = msy_relay_queued(&stream->plain);
        if (queued >= MSY_MESSAGE_HEAD_BYTES) {
            const uint8_t *head = stream->plain.buf.data + stream->plain.at;
            *message = msy_bytes(head, (size_t)MSY_MESSAGE_HEAD_BYTES + msy_get_be32(head + 1));
            if (message->len > bytes_max) {
                return MESHSYNC_E_PROTOCOL;
            }
            if (message->len <= queued) {
                return MESHSYNC_OK;
            }
        }
        meshsync_bytes record;
        status = msy_relay_stream_record(stream, &record);
        if (status == MESHSYNC_OK) {
            status = msy_noise_open(&stream->receiving, record, stream_compact(&stream->plain));
        }
    }
    return status == MESHSYNC_E_AUTH ? MESHSYNC_E_UNREACHABLE : status; /* Altered in transit. */
}

meshsync_status msy_relay_stream_send(struct msy_relay_stream *stream, meshsync_bytes messages)
{
    struct msy_buf *out = stream_compact(&stream->out);
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; at < messages.len && status == MESHSYNC_OK;) {
        const size_t left = messages.len - at;
        const size_t len = left < MSY_NOISE_PAYLOAD_BYTES_MAX ? left : MSY_NOISE_PAYLOAD_BYTES_MAX;
        status = msy_buf_append_be16(out, (uint16_t)(len + MSY_NOISE_TAG_BYTES));
        if (status == MESHSYNC_OK) {
            status = msy_noise_seal(&stream->sending, msy_bytes(messages.data + at, len), out);
        }
        at += len;
    }
    if (status != MESHSYNC_OK || msy_relay_queued(&stream->out) == 0) {
        return status;
    }
    const ssize_t sent = send(stream->fd, out->data + stream->out.at,
                              msy_relay_queued(&stream->out), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent < 0) {
        return errno == EAGAIN || errno == EINTR ? MESHSYNC_OK : MESHSYNC_E_UNREACHABLE;
    }
    stream->out.at += (size_t)sent;
    stream->bytes_out += (size_t)sent;
    return MESHSYNC_OK;
}

bool msy_relay_stream_packets(const struct msy_relay_stream *stream,
                              struct msy_relay_packets *packets)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    const bool is_tcp = getsockopt(stream->fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0;
    *packets = (struct msy_relay_packets){info.tcpi_last_ack_recv, info.tcpi_last_data_sent,
                                          info.tcpi_rtt / 1000};
    return is_tcp && info.tcpi_rtt > 0; /* Some sandboxes fill in nothing. */
}
