/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypted messages on a socket, for both ends of a mailbox session. No function blocks. They
 * return E_BUSY if more input is needed, and E_UNREACHABLE if the connection is lost. */
#ifndef MSY_RELAY_STREAM_H
#define MSY_RELAY_STREAM_H

#include "relay/protocol.h"
#include "relay/window.h"
#include "secure/noise.h"

/* Bytes that are consumed from the front. */
struct msy_relay_queue {
    struct msy_buf buf;
    size_t at;
};
struct msy_relay_stream {
    int fd; /* -1 if closed. */
    struct msy_noise_cipher sending, receiving;
    struct msy_relay_queue raw, plain, out;
    uint64_t bytes_in, bytes_out;
};

static inline size_t msy_relay_queued(const struct msy_relay_queue *queue)
{
    return queue->buf.len - queue->at;
}
/* Empties a buffer, and frees its memory unless it is small. */
void msy_relay_buf_trim(struct msy_buf *buf);

void msy_relay_stream_init(struct msy_relay_stream *stream, struct msy_alloc *alloc);
/* The stream can be used again with another socket. */
void msy_relay_stream_close(struct msy_relay_stream *stream);
void msy_relay_stream_trim(struct msy_relay_stream *stream);
/* Reads from the socket once. */
meshsync_status msy_relay_stream_fill(struct msy_relay_stream *stream);
/* Takes the next record without decrypting it. */
meshsync_status msy_relay_stream_record(struct msy_relay_stream *stream, meshsync_bytes *record);
/* Gets the next message, which is valid until the next call. To consume it, advance plain.at. */
meshsync_status msy_relay_stream_peek(struct msy_relay_stream *stream, size_t bytes_max,
                                      meshsync_bytes *message);
/* Queues messages, and sends as much of the queue as the socket takes. */
meshsync_status msy_relay_stream_send(struct msy_relay_stream *stream, meshsync_bytes messages);

/* What TCP knows: how long ago a packet arrived and data left, and the current round trip. Packets
 * can move for minutes while the socket becomes neither readable nor writable. */
struct msy_relay_packets {
    uint64_t received_ago_ms, sent_ago_ms, rtt_ms;
};
bool msy_relay_stream_packets(const struct msy_relay_stream *stream,
                              struct msy_relay_packets *packets);

#endif
