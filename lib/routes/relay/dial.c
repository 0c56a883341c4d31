/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to a relay, and performs the initiator's side of the handshake. The device names its
 * mailbox only after the relay has proved the pinned key. */
#include "relay/dial.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>

#include "base/close_on_fork.h"
#include "base/interrupt.h"
#include "net/dns.h"
#include "net/link_socket.h"
#include "secure/succession.h"
#include "system/clock.h"
#include "wire/link_preamble.h"
#include "wire/message.h"

/* A device gives up a connection to a relay after two missed heartbeats, or this silence. */
#define MSY_MAILBOX_SILENT_MS_MAX 60000u

enum { DIAL_LOOK_MS = 250 }; /* No event tells that the kernel has delivered part of an upload. */

enum { DIAL_CHECK_MS = 1000 }; /* After this silence, the local address may have changed. */

static struct msy_relay_dial *dial_owner(struct msy_relay_dial *dial)
{
    return dial->owner != NULL ? dial->owner : dial;
}

void msy_relay_dial_signal(void *dial)
{
    (void)eventfd_write(dial_owner(dial)->event_fd, 1); /* Cannot overflow. */
}

meshsync_status msy_relay_dial_poll(struct msy_relay_dial *dial, short events, uint64_t until_ms)
{
    struct pollfd fds[2] = {{dial_owner(dial)->event_fd, POLLIN, 0}, {dial->stream.fd, events, 0}};
    const uint64_t now_ms = msy_clock_mono_ms();
    const uint64_t cancel_ms =
        dial_owner(dial)->cancel_ms != 0 ? dial_owner(dial)->cancel_ms : UINT64_MAX;
    const uint64_t end_ms = until_ms < cancel_ms ? until_ms : cancel_ms;
    const uint64_t wait_ms = end_ms > now_ms ? end_ms - now_ms : 0;
    if (atomic_load(&dial_owner(dial)->cancelled) || now_ms >= cancel_ms) {
        return MESHSYNC_E_CANCELLED;
    }
    const int ready = poll(fds, events != 0 ? 2 : 1, wait_ms < INT32_MAX ? (int)wait_ms : -1);
    if (ready < 0 && errno != EINTR) {
        return MESHSYNC_E_RESOURCE;
    }
    if ((ready == 0 && end_ms < until_ms) ||
        (ready < 0 && msy_interrupt_poll(NULL) != MESHSYNC_OK)) {
        return MESHSYNC_E_CANCELLED;
    }
    if (fds[0].revents != 0) {
        eventfd_t count;
        (void)eventfd_read(dial_owner(dial)->event_fd, &count);
    }
    return fds[1].revents != 0 ? MESHSYNC_OK : ready == 0 ? MESHSYNC_E_TIMEOUT : MESHSYNC_E_BUSY;
}

void msy_relay_dial_moved(const struct msy_relay_dial *dial)
{
    if (dial->moved_ms != NULL) {
        atomic_store(dial->moved_ms, msy_clock_mono_ms());
    }
}

/* Reports the progress of an upload, or of a reply that is too long to arrive at once. */
static void dial_count(struct msy_relay_dial *dial)
{
    const struct msy_relay_stream *stream = &dial->stream;
    int unconfirmed = 0;
    uint64_t bytes = stream->bytes_in;
    if (dial->is_uploading && ioctl(stream->fd, TIOCOUTQ, &unconfirmed) == 0) {
        bytes += stream->bytes_out - (uint64_t)unconfirmed;
    }
    if (bytes != dial->counted && stream->receiving.has_key &&
        (dial->is_uploading ||
         msy_relay_queued(&stream->raw) + msy_relay_queued(&stream->plain) > 0)) {
        msy_relay_dial_moved(dial);
    }
    dial->counted = bytes;
}

static uint64_t dial_silence_ms(const struct msy_relay_dial *dial)
{
    return dial->beat_ms == 0 ? MSY_MAILBOX_SILENT_MS_MAX
                              : msy_min_u64(2 * dial->beat_ms << msy_min_u64(dial->failures, 3),
                                            MSY_MAILBOX_SILENT_MS_MAX);
}

/* Gives up a socket without events, unless packets still arrive. */
static meshsync_status dial_check_silence(struct msy_relay_dial *dial)
{
    struct msy_relay_packets packets;
    if (msy_relay_stream_packets(&dial->stream, &packets) &&
        packets.received_ago_ms < dial_silence_ms(dial) + 2 * packets.rtt_ms) {
        dial->active_ms = msy_clock_mono_ms() + 2 * packets.rtt_ms - packets.received_ago_ms;
        return MESHSYNC_OK;
    }
    /* Otherwise the closed socket would send its backlog when the link returns. */
    const struct linger discard = {.l_onoff = 1};
    (void)setsockopt(dial->stream.fd, SOL_SOCKET, SO_LINGER, &discard, sizeof discard);
    dial->errno_value = ETIMEDOUT;
    return MESHSYNC_E_UNREACHABLE;
}

static bool dial_has_roamed(struct msy_relay_dial *dial)
{
    const bool gone = msy_link_address_is_gone(dial->stream.fd);
    dial->checked_ms = msy_clock_mono_ms();
    dial->errno_value = gone ? ENETRESET : dial->errno_value;
    return gone;
}

/* Waits once, and moves bytes in both directions. An idle device expects only heartbeats. */
static meshsync_status dial_pump(struct msy_relay_dial *dial, uint64_t until_ms, bool is_idle)
{
    struct msy_relay_stream *stream = &dial->stream;
    const uint64_t silent_ms = dial->active_ms + dial_silence_ms(dial);
    const uint64_t end_ms = msy_min_u64(until_ms, silent_ms);
    const uint64_t known_ms =
        dial->active_ms > dial->checked_ms ? dial->active_ms : dial->checked_ms;
    const uint64_t check_ms = is_idle ? UINT64_MAX : known_ms + DIAL_CHECK_MS;
    const uint64_t look_ms = dial->is_uploading ? msy_clock_mono_ms() + DIAL_LOOK_MS : check_ms;
    dial_count(dial);
    meshsync_status status =
        msy_relay_dial_poll(dial, msy_relay_queued(&stream->out) > 0 ? POLLIN | POLLOUT : POLLIN,
                            msy_min_u64(end_ms, look_ms));
    if (status == MESHSYNC_E_TIMEOUT && msy_clock_mono_ms() >= check_ms && dial_has_roamed(dial)) {
        return MESHSYNC_E_UNREACHABLE;
    }
    if (status == MESHSYNC_E_TIMEOUT && look_ms < end_ms) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_TIMEOUT && silent_ms <= until_ms) {
        return dial_check_silence(dial);
    }
    if (status == MESHSYNC_OK) {
        dial->active_ms = msy_clock_mono_ms();
        /* If sending fails, reading does too, but only after the relay's last reply. */
        (void)msy_relay_stream_send(stream, msy_bytes(NULL, 0));
        status = msy_relay_stream_fill(stream);
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

/* Gets the next reply and its length, and skips heartbeats. */
static meshsync_status dial_peek(struct msy_relay_dial *dial, struct msy_mailbox_reply *reply,
                                 size_t *len)
{
    meshsync_bytes message;
    meshsync_status status;
    while ((status = msy_relay_stream_peek(&dial->stream, MSY_MAILBOX_MESSAGE_BYTES_MAX,
                                           &message)) == MESHSYNC_OK) {
        *len = message.len;
        if (message.data[0] != MSY_MAILBOX_DATA || message.len > MSY_MESSAGE_HEAD_BYTES) {
            return msy_mailbox_reply_get(message, reply) ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
        }
        dial->stream.plain.at += message.len;
    }
    return status;
}

meshsync_status msy_relay_dial_ready(struct msy_relay_dial *dial, uint64_t until_ms)
{
    struct msy_mailbox_reply reply;
    size_t len = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = dial_peek(dial, &reply, &len)) == MESHSYNC_E_BUSY) {
        status = dial_pump(dial, until_ms, false);
    }
    return status;
}

meshsync_status msy_relay_dial_receive(struct msy_relay_dial *dial, uint64_t until_ms,
                                       struct msy_mailbox_reply *reply)
{
    size_t len = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = dial_peek(dial, reply, &len)) == MESHSYNC_E_BUSY) {
        status = dial_pump(dial,
                           until_ms == 0               ? UINT64_MAX
                           : atomic_load(&dial->woken) ? 0
                                                       : until_ms,
                           until_ms != 0);
    }
    dial->stream.plain.at += status == MESHSYNC_OK ? len : 0;
    return status;
}

/* Waits for a direct attempt like msy_relay_dial_poll(). Returns E_EXISTS if a tunnel is faster. */
static meshsync_status dial_await(struct msy_relay_dial *dial, short events, uint64_t until_ms)
{
    const uint64_t due_ms = dial->tunnel != NULL ? msy_tunnel_due_ms(dial->tunnel) : UINT64_MAX;
    const meshsync_status status = msy_relay_dial_poll(dial, events, msy_min_u64(due_ms, until_ms));
    if (status != MESHSYNC_E_TIMEOUT || until_ms <= due_ms) {
        return status;
    }
    return msy_tunnel_step(dial->tunnel, false) == MESHSYNC_OK ? MESHSYNC_E_EXISTS
                                                               : MESHSYNC_E_BUSY;
}

static meshsync_status dial_connect(struct msy_relay_dial *dial, const struct sockaddr *to,
                                    socklen_t to_len)
{
    const int one = 1;
    msy_relay_stream_close(&dial->stream);
    const int fd = socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    dial->errno_value = fd >= 0 && connect(fd, to, to_len) == 0 ? 0 : errno;
    msy_inherit_register(fd);
    dial->stream.fd = fd;
    if (dial->errno_value == EINPROGRESS) {
        const uint64_t until_ms = msy_clock_mono_ms() + msy_link_connect_ms(dial->timeouts);
        socklen_t len = sizeof dial->errno_value;
        meshsync_status status = MESHSYNC_E_BUSY;
        while (status == MESHSYNC_E_BUSY) {
            const uint64_t check_ms = msy_clock_mono_ms() + DIAL_CHECK_MS;
            status = dial_await(dial, POLLOUT, msy_min_u64(until_ms, check_ms));
            if (status == MESHSYNC_E_TIMEOUT && dial_has_roamed(dial)) {
                return MESHSYNC_E_UNREACHABLE;
            }
            status = status == MESHSYNC_E_TIMEOUT && check_ms < until_ms ? MESHSYNC_E_BUSY : status;
        }
        dial->errno_value = ETIMEDOUT;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_E_UNREACHABLE : status;
        }
        (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &dial->errno_value, &len);
    }
    if (dial->errno_value != 0) {
        return MESHSYNC_E_UNREACHABLE;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one); /* Fails on Unix sockets. */
    return MESHSYNC_OK;
}

static meshsync_status dial_by_name(struct msy_relay_dial *dial, const struct msy_address *address)
{
    struct msy_dns_result answer;
    struct msy_lookup *lookup = msy_lookup_start(address, msy_relay_dial_signal, dial);
    if (lookup == NULL) {
        return MESHSYNC_E_RESOURCE;
    }
    const uint64_t until_ms = msy_clock_mono_ms() + MSY_LINK_DNS_MS_MAX;
    while (!msy_lookup_done(lookup)) {
        const meshsync_status waited = dial_await(dial, 0, until_ms);
        if (waited != MESHSYNC_E_BUSY) {
            msy_lookup_abandon(lookup);
            dial->lookup_result = EAI_AGAIN;
            return waited;
        }
    }
    msy_lookup_finish(lookup, &answer);
    dial->lookup_result = answer.result;
    meshsync_status status = MESHSYNC_E_UNREACHABLE;
    const struct addrinfo *at = answer.found;
    for (int i = 0; at != NULL && i < MSY_LINK_TARGETS_MAX && status == MESHSYNC_E_UNREACHABLE;
         i++, at = at->ai_next) {
        status = dial_connect(dial, at->ai_addr, at->ai_addrlen);
    }
    if (answer.found != NULL) {
        freeaddrinfo(answer.found);
    }
    return status;
}

static meshsync_status dial_by_proxy(struct msy_relay_dial *dial)
{
    meshsync_status status;
    msy_relay_stream_close(&dial->stream);
    while ((status = msy_tunnel_step(dial->tunnel, true)) == MESHSYNC_E_BUSY) {
        status = msy_relay_dial_poll(dial, 0, msy_tunnel_due_ms(dial->tunnel));
        if (status != MESHSYNC_E_BUSY && status != MESHSYNC_E_TIMEOUT) {
            return status;
        }
    }
    if (status == MESHSYNC_OK) {
        dial->errno_value = dial->lookup_result = 0;
        dial->stream.fd = msy_tunnel_take_socket(dial->tunnel);
    }
    (void)snprintf(dial->proxy_problem, sizeof dial->proxy_problem, "%s",
                   msy_tunnel_problem(dial->tunnel));
    return status;
}

static meshsync_status dial_reach(struct msy_relay_dial *dial, const struct msy_address *address)
{
    const struct msy_proxy *proxy = dial_owner(dial)->proxy;
    const enum msy_proxy_use use = msy_proxy_use_for(proxy, address);
    meshsync_status status = MESHSYNC_E_UNREACHABLE;
    dial->tunnel = use != MSY_PROXY_NEVER ? msy_tunnel_new(dial->alloc, proxy, address) : NULL;
    if (use != MSY_PROXY_NEVER && dial->tunnel == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (use != MSY_PROXY_ONLY) {
        status = address->numeric ? dial_connect(dial, (const struct sockaddr *)&address->sockaddr,
                                                 address->sockaddr_len)
                                  : dial_by_name(dial, address);
    }
    if (dial->tunnel != NULL && status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
        status = dial_by_proxy(dial);
    }
    msy_tunnel_free(&dial->tunnel);
    return status;
}

static meshsync_status dial_write(struct msy_relay_dial *dial, struct msy_noise *noise,
                                  meshsync_bytes payload)
{
    struct msy_buf *out = &dial->stream.out.buf;
    meshsync_status status = msy_buf_append_be16(out, 0);
    const size_t start = out->len;
    status = status == MESHSYNC_OK ? msy_noise_write(noise, payload, out) : status;
    if (status == MESHSYNC_OK) {
        msy_put_be16(out->data + start - 2, (uint16_t)(out->len - start));
    }
    return status;
}

/* Reads the relay's preamble and its handshake message. */
static meshsync_status dial_read(struct msy_relay_dial *dial, struct msy_noise *noise,
                                 struct msy_buf *payload)
{
    struct msy_relay_packets packets;
    const uint64_t rtt_ms = msy_relay_stream_packets(&dial->stream, &packets) ? packets.rtt_ms : 0;
    const uint64_t until_ms = dial->active_ms + (uint64_t)2 * MSY_HANDSHAKE_MS_MAX + 3 * rtt_ms;
    const size_t len = sizeof MSY_LINK_PREAMBLE - 1;
    struct msy_relay_queue *raw = &dial->stream.raw;
    meshsync_bytes record = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_relay_queued(raw) < len) {
        status = dial_pump(dial, until_ms, false);
    }
    if (status != MESHSYNC_OK || memcmp(raw->buf.data, MSY_LINK_PREAMBLE, len) != 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_PROTOCOL;
    }
    raw->at = len;
    while (status == MESHSYNC_OK &&
           (status = msy_relay_stream_record(&dial->stream, &record)) == MESHSYNC_E_BUSY) {
        status = dial_pump(dial, until_ms, false);
    }
    return status == MESHSYNC_OK ? msy_noise_read(noise, record, payload) : status;
}

/* The relay speaks first. If it has rotated its key, that reply proves the earlier ones. */
static meshsync_status dial_check_key(struct msy_relay_dial *dial, const uint8_t *key)
{
    struct msy_mailbox_reply first;
    const meshsync_status status = msy_relay_dial_receive(dial, 0, &first);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_succession_proves(first.data, key, dial->at.relay_key)) {
        return MESHSYNC_E_AUTH;
    }
    return first.status == MESHSYNC_OK || first.status == MESHSYNC_E_NOT_FOUND ? first.status
                                                                               : MESHSYNC_E_IO;
}

static meshsync_status dial_greet(struct msy_relay_dial *dial, struct msy_noise *noise,
                                  struct msy_buf *payload)
{
    struct msy_greeting greeting;
    uint8_t key[MSY_DH_BYTES];
    meshsync_status status =
        msy_buf_append(&dial->stream.out.buf, MSY_LINK_PREAMBLE, sizeof MSY_LINK_PREAMBLE - 1);
    status = status == MESHSYNC_OK ? dial_write(dial, noise, msy_bytes(NULL, 0)) : status;
    status = status == MESHSYNC_OK ? dial_read(dial, noise, payload) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_greeting_get(msy_buf_bytes(payload), &greeting) ||
        !msy_identity_dh_public(greeting.device, key) || memcmp(key, noise->rs, sizeof key) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    memcpy(key, greeting.device, sizeof key);
    if ((greeting.features & MSY_FEATURE_MAILBOX) == 0 || greeting.version_min > 1) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    greeting =
        (struct msy_greeting){.version_min = 1, .version_max = 1, .features = MSY_FEATURE_MAILBOX};
    memcpy(greeting.device, msy_identity_public(dial->identity), sizeof greeting.device);
    msy_buf_reset(payload);
    status = msy_greeting_put(payload, &greeting);
    status = status == MESHSYNC_OK ? dial_write(dial, noise, msy_buf_bytes(payload)) : status;
    if (status == MESHSYNC_OK) {
        msy_noise_split(noise, &dial->stream.sending, &dial->stream.receiving);
        status = dial_check_key(dial, key);
    }
    return status;
}

static meshsync_status dial_handshake(struct msy_relay_dial *dial)
{
    struct msy_noise noise;
    struct msy_buf payload;
    uint8_t public_key[MSY_DH_BYTES];
    uint8_t secret[MSY_DH_BYTES];
    dial->active_ms = msy_clock_mono_ms();
    msy_identity_dh(dial->identity, public_key, secret);
    msy_noise_init(&noise, true, &(struct msy_noise_keys){secret, public_key},
                   msy_key_name(MSY_LINK_PROLOGUE), msy_crypto_entropy());
    msy_wipe(secret, sizeof secret);
    msy_buf_init(&payload, dial->alloc, MSY_NOISE_MESSAGE_BYTES_MAX);
    const meshsync_status status = dial_greet(dial, &noise, &payload);
    msy_buf_fini(&payload);
    msy_noise_fini(&noise);
    return status;
}

meshsync_status msy_relay_dial_open(struct msy_relay_dial *dial)
{
    struct msy_address address;
    dial->errno_value = dial->lookup_result = 0;
    dial->proxy_problem[0] = '\0';
    meshsync_status status = atomic_load(&dial_owner(dial)->cancelled)
                                 ? MESHSYNC_E_CANCELLED
                                 : msy_address_parse(dial->at.address, &address, NULL);
    if (status == MESHSYNC_OK) {
        status = dial_reach(dial, &address);
    }
    status = status == MESHSYNC_OK ? dial_handshake(dial) : status;
    if (status == MESHSYNC_E_TIMEOUT) {
        dial->errno_value = ETIMEDOUT;
        status = MESHSYNC_E_UNREACHABLE;
    }
    dial->timeouts = dial->errno_value == ETIMEDOUT ? dial->timeouts + 1 : 0;
    return status;
}
