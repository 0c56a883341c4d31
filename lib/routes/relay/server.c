/* SPDX-License-Identifier: Apache-2.0 */
/* Serves mailbox sessions on one thread. A round executes the requests that have arrived on all
 * sessions, commits once, and only then sends the replies (group commit). */
#include "relay/server.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/dynamic_array.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/relay_hooks.h"
#include "node/services.h"
#include "relay/page_delta.h"
#include "relay/rebuild.h"
#include "relay/roster.h"
#include "relay/stream.h"
#include "system/clock.h"
#include "system/pulse.h"
#include "wire/message.h"

/* A relay closes a session on which no byte has moved for this long. The device reconnects. */
#define MSY_RELAY_IDLE_MS_MAX 120000u
/* Pause after each join request of a session, since it costs a commit and wakes every member. */
#define MSY_RELAY_JOIN_PAUSE_MS 100u
/* Requests of one session that a relay executes in a round, so that none starves the others.
 * A large request counts up to four times. */
#define MSY_RELAY_TURN_REQUESTS_MAX 16u
/* A relay commits early once the requests and replies of a round reach this size. */
#define MSY_RELAY_ROUND_BYTES_MAX (16u << 20)
/* A relay logs a failure of its storage at most this often. */
#define MSY_RELAY_LOG_MS 10000u
/* After a disk error, a relay tries a write this often, so that it recovers without traffic. */
#define MSY_RELAY_PROBE_MS 1000u

#define SERVER_FOLDER "mailboxes"
enum { SERVER_SOURCES = 1024, SERVER_READERS = 64, SERVER_DIRECT_COMMITS = 4 };

struct msy_relay_session {
    struct msy_relay_session *next;
    struct msy_relay_stream stream;
    struct msy_buf replies; /* Of this round. */
    uint8_t device[32];
    uint8_t id[MSY_MAILBOX_ID_BYTES]; /* The mailbox of its last request. */
    uint64_t box_bit;                 /* Of that mailbox, or of its successor. */
    uint64_t source;
    uint64_t active_ms, paused_until_ms;
    struct msy_mailbox_fields wait;
    uint64_t wait_until_ms; /* 0 unless a WAIT is unanswered. */
    uint64_t beat_ms;       /* The interval of heartbeats that the device has asked for, or 0. */
    uint64_t sent_ms;
    bool was_cut; /* The device's last connection ended within a reply, so pages start small. */
    bool is_listed, was_listed;
    bool has_input; /* True if a request may be ready. */
    bool in_round;
};

/* ---- Rounds ---- */

static void server_close_storage(struct msy_relay *relay)
{
    msy_store_close(relay->storage.index);
    relay->storage.index = NULL;
    relay->storage.unwritable = MESHSYNC_OK;
    msy_inherit_close(relay->storage.disk.fd);
    relay->storage.disk.fd = -1;
}

static struct msy_store_options server_index(const struct msy_relay *relay, enum msy_txn_mode mode)
{
    meshsync_node *node = relay->node;
    return (struct msy_store_options){.alloc = &node->alloc,
                                      .path = relay->path,
                                      .map_bytes = node->options.store_map_bytes,
                                      .readers_max = SERVER_READERS,
                                      .direct_count = SERVER_DIRECT_COMMITS,
                                      .read_only = mode == MSY_TXN_READ,
                                      .key = msy_node_store_key(node)};
}

static meshsync_status server_open_storage(struct msy_relay *relay, enum msy_txn_mode mode)
{
    const struct msy_store_options options = server_index(relay, mode);
    meshsync_error error;
    meshsync_status status = msy_node_check_path(relay->node, &error);
    status = status == MESHSYNC_OK ? msy_store_open_lmdb(&options, &relay->storage.index, &error)
                                   : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    relay->storage.disk.fd = open(relay->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (relay->storage.disk.fd < 0) {
        return msy_cs_status(errno);
    }
    msy_inherit_register(relay->storage.disk.fd);
    relay->storage.roster_is_stale = mode == MSY_TXN_WRITE; /* Release 0.3 does not update it. */
    return msy_relay_storage_recover(&relay->storage, mode);
}

/* A lost index stays open, because opening it again would silently adopt the replacement. */
static bool server_check_lost(struct msy_relay *relay)
{
    const enum msy_health health = msy_store_health(relay->storage.index);
    if (msy_health_is_lost(health)) {
        relay->loss = health;
    } else if (health != MSY_HEALTH_GOOD) {
        relay->failing = true;
    }
    return relay->loss != MSY_HEALTH_GOOD;
}

/* Returns true for a disk error. A file system that was remounted read-only gives E_PERMISSION. */
static bool server_note_error(struct msy_relay *relay, meshsync_status status)
{
    if (status != MESHSYNC_E_IO && status != MESHSYNC_E_PERMISSION) {
        return false;
    }
    relay->failing = true;
    relay->probe_ms = msy_clock_mono_ms() + MSY_RELAY_PROBE_MS;
    return true;
}

static void server_log(struct msy_relay *relay, const char *context, const char *message)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (relay->logged_ms == 0 || now_ms >= relay->logged_ms + MSY_RELAY_LOG_MS) {
        relay->logged_ms = now_ms;
        msy_log_write(&relay->node->log, MSY_LOG_ERROR, "relay", "%s%s", context, message);
    }
}

/* The round is already durable, so a failure only leaves the work to the next one. */
static void server_save_roster(struct msy_relay *relay)
{
    const meshsync_status status =
        msy_roster_save(&relay->storage, msy_node_store_key(relay->node));
    if (status != MESHSYNC_OK) {
        (void)server_note_error(relay, status);
        server_log(relay, "cannot update mailboxes/roster, which a repair needs: ",
                   meshsync_strerror(status));
    }
}

static void server_begin(struct msy_relay *relay)
{
    enum msy_txn_mode mode = relay->node->read_only ? MSY_TXN_READ : MSY_TXN_WRITE;
    if (relay->in_round) {
        return;
    }
    relay->in_round = true;
    relay->storage.failed =
        relay->storage.index == NULL ? server_open_storage(relay, mode) : MESHSYNC_OK;
    if (relay->storage.failed == MESHSYNC_E_DISK_FULL ||
        server_note_error(relay, relay->storage.failed)) {
        server_close_storage(relay); /* Devices can still fetch what is there. */
        mode = MSY_TXN_READ;
        relay->storage.unwritable = relay->storage.failed;
        relay->storage.failed = server_open_storage(relay, mode);
    }
    if (relay->storage.failed == MESHSYNC_OK) {
        msy_relay_begin(&relay->storage, mode);
    }
}

static meshsync_status server_commit(struct msy_relay *relay, meshsync_error *error)
{
    const meshsync_status status = msy_relay_commit(&relay->storage);
    relay->in_round = false;
    if (server_check_lost(relay)) {
        relay->purges = false;
        return msy_health_explain(relay->loss, "the mailboxes", error);
    }
    if (status != MESHSYNC_OK || relay->storage.unwritable != MESHSYNC_OK) {
        server_close_storage(relay); /* The next round recovers as after a crash. */
    } else if (relay->storage.roster_is_stale) {
        server_save_roster(relay);
    }
    if (status == MESHSYNC_OK) {
        return status;
    }
    relay->purges = false;
    (void)server_note_error(relay, status);
    return msy_fail(
        error, status, "cannot use the mailboxes in %.100s: %s%s", relay->path,
        meshsync_strerror(status),
        status == MESHSYNC_E_STORE_CORRUPT
            ? "; stop the node, and run 'meshnode repair' rather than remove that directory"
            : "");
}

static void server_probe(struct msy_relay *relay)
{
    relay->probe_ms = 0; /* Any disk error sets it again. */
    server_begin(relay);
    msy_relay_probe(&relay->storage);
    (void)server_commit(relay, NULL);
    relay->failing = relay->probe_ms != 0;
}

static enum msy_health server_health(meshsync_node *node)
{
    struct msy_relay *relay = atomic_load(&node->relay);
    if (relay == NULL) {
        return MSY_HEALTH_GOOD;
    }
    if (pthread_mutex_trylock(&relay->lock) == 0) {
        if (!server_check_lost(relay) && relay->failing && msy_clock_mono_ms() >= relay->probe_ms) {
            server_probe(relay);
        }
        (void)pthread_mutex_unlock(&relay->lock);
    }
    const enum msy_health loss = relay->loss;
    return loss == MSY_HEALTH_GOOD && relay->failing ? MSY_HEALTH_DISK_FAILING : loss;
}

static void server_lock(struct msy_relay *relay)
{
    (void)pthread_mutex_lock(&relay->turn);
    (void)pthread_mutex_lock(&relay->lock);
    (void)pthread_mutex_unlock(&relay->turn);
}

void msy_relay_enter(struct msy_relay *relay)
{
    server_lock(relay);
    server_begin(relay);
}

meshsync_status msy_relay_leave(struct msy_relay *relay, meshsync_error *error)
{
    const meshsync_status status = server_commit(relay, error);
    if (relay->storage.changed != 0) {
        (void)eventfd_write(relay->event_fd, 1);
    }
    (void)pthread_mutex_unlock(&relay->lock);
    return status;
}

meshsync_status msy_relay_repair(struct msy_relay *relay, bool *rebuilt, meshsync_error *error)
{
    server_lock(relay);
    server_close_storage(relay);
    const meshsync_status status =
        msy_relay_rebuild(&relay->storage, server_index(relay, MSY_TXN_WRITE), rebuilt, error);
    if (*rebuilt) { /* The members check their files again. */
        relay->storage.run = msy_relay_random(&relay->storage);
    }
    (void)pthread_mutex_unlock(&relay->lock);
    return status;
}

/* ---- Sessions ---- */

static void session_free(struct msy_alloc *alloc, struct msy_relay_session *session)
{
    msy_relay_stream_close(&session->stream);
    msy_buf_fini(&session->replies);
    msy_free(alloc, session, sizeof *session);
}

static void session_send(struct msy_relay_session *session)
{
    session->sent_ms = session->replies.len > 0 ? msy_clock_mono_ms() : session->sent_ms;
    if (session->stream.fd >= 0 &&
        msy_relay_stream_send(&session->stream, msy_buf_bytes(&session->replies)) != MESHSYNC_OK) {
        msy_relay_stream_close(&session->stream);
    }
    msy_relay_buf_trim(&session->replies);
}

/* Sends a reply without a state. A failure ends the session. */
static void session_announce(struct msy_relay_session *session, meshsync_status status,
                             meshsync_bytes data)
{
    const struct msy_mailbox_reply reply = {.status = status, .data = data};
    msy_buf_reset(&session->replies);
    const bool good = msy_mailbox_reply_put(&session->replies, &reply) == MESHSYNC_OK;
    session_send(session);
    if (!good || status != MESHSYNC_OK) {
        msy_relay_stream_close(&session->stream);
    }
}

/* A session gets no further reply until it has taken the earlier ones. */
static bool session_is_blocked(const struct msy_relay_session *session)
{
    return msy_relay_queued(&session->stream.out) > 0 ||
           session->replies.len >= MSY_MAILBOX_PIECE_BYTES_MAX;
}

/* Sends a heartbeat to a device that waits, or whose request is arriving. Returns when the next
 * one is due. Whole seconds let the relay wake once for many sessions. */
static uint64_t session_beat(struct msy_relay_session *session, uint64_t now_ms)
{
    static const uint8_t beat[MSY_MESSAGE_HEAD_BYTES] = {MSY_MAILBOX_DATA};
    if (session->beat_ms == 0 || session->stream.fd < 0 || session_is_blocked(session) ||
        (session->wait_until_ms == 0 && session->active_ms <= session->sent_ms)) {
        return UINT64_MAX;
    }
    if ((session->sent_ms + session->beat_ms) / 1000 <= now_ms / 1000) {
        session->sent_ms = now_ms;
        (void)msy_buf_append(&session->replies, beat, sizeof beat); /* Or the device reconnects. */
        session_send(session);
    }
    return (session->sent_ms + session->beat_ms) / 1000 * 1000;
}

/* Returns when a session counts as idle. It does not while the kernel delivers its replies. */
static uint64_t session_idle_at(struct msy_relay_session *session, uint64_t now_ms)
{
    struct msy_relay_packets packets;
    if (session->active_ms + MSY_RELAY_IDLE_MS_MAX <= now_ms &&
        msy_relay_stream_packets(&session->stream, &packets) &&
        packets.received_ago_ms + packets.sent_ago_ms < MSY_RELAY_IDLE_MS_MAX / 2) {
        session->active_ms = now_ms;
    }
    return session->active_ms + MSY_RELAY_IDLE_MS_MAX;
}

/* Executes a request. A WAIT without news stays unanswered until `until_ms`, unless that is 0. */
/* On a slow link, a whole piece takes longer than a newcomer would wait without a sign. */
static uint64_t server_arriving(const struct msy_relay *relay,
                                const struct msy_relay_session *asker)
{
    uint64_t bytes = 0;
    for (const struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next) {
        const size_t queued =
            msy_relay_queued(&at->stream.raw) + msy_relay_queued(&at->stream.plain);
        if (at != asker && at->is_listed && queued > MSY_MAILBOX_JOIN_BYTES_MAX &&
            memcmp(at->id, asker->id, sizeof at->id) == 0) {
            bytes += at->stream.bytes_in;
        }
    }
    return bytes;
}

static void session_execute(struct msy_relay *relay, struct msy_relay_session *session,
                            const struct msy_mailbox_request *request, uint64_t until_ms)
{
    struct msy_relay_call call = {.storage = &relay->storage,
                                  .request = *request,
                                  .device = session->device,
                                  .source = session->source,
                                  .unix_ms = msy_clock_unix_ms(),
                                  .data = &relay->data};
    call.page_bytes =
        session->was_cut ? (MSY_MAILBOX_WINDOW_BYTES_FIRST + session->stream.bytes_out) / 4 : 0;
    server_begin(relay);
    msy_relay_serve(&call);
    if (request->op == MSY_LIST_STATE && request->fields.number != 0) {
        call.reply.fields.number = session->beat_ms = msy_mailbox_beat_ms(request->fields.number);
        session->was_cut = (request->fields.flags & 1) != 0;
    }
    memmove(session->id, request->id, sizeof session->id);
    session->box_bit = msy_relay_box_bit(call.request.id);
    session->in_round = true;
    session->is_listed = call.role != MSY_MAILBOX_GUEST;
    session->was_listed = session->was_listed || session->is_listed;
    if (request->op == MSY_LIST_UPLOADS && session->is_listed) {
        call.reply.fields.number = server_arriving(relay, session);
    }
    session->wait = request->fields;
    session->wait_until_ms = call.may_wait ? until_ms : 0;
    if (session->wait_until_ms == 0) {
        struct msy_buf packed;
        msy_buf_init(&packed, relay->data.alloc, relay->data.max);
        if (request->op == MSY_READ_ITEMS || request->op == MSY_READ_WAIT) {
            call.reply.data = msy_page_delta_pack(call.reply.data, &packed);
        }
        (void)msy_relay_check(&relay->storage,
                              msy_mailbox_reply_put(&session->replies, &call.reply));
        msy_buf_fini(&packed);
    }
}

static void session_resume(struct msy_relay *relay, struct msy_relay_session *session,
                           uint64_t until_ms)
{
    const struct msy_mailbox_request wait = {MSY_READ_WAIT, session->id, session->wait, {NULL, 0}};
    session_execute(relay, session, &wait, until_ms);
}

static bool server_has_failed(const struct msy_relay *relay)
{
    return relay->in_round && relay->storage.failed != MESHSYNC_OK;
}

/* Executes the requests that have arrived, and returns their size. */
static size_t session_serve(struct msy_relay *relay, struct msy_relay_session *session,
                            uint64_t now_ms)
{
    struct msy_relay_stream *stream = &session->stream;
    size_t bytes = 0;
    for (uint32_t count = 0; count < MSY_RELAY_TURN_REQUESTS_MAX && stream->fd >= 0 &&
                             session->has_input && !session_is_blocked(session) &&
                             session->paused_until_ms <= now_ms && !server_has_failed(relay);) {
        struct msy_mailbox_request request;
        meshsync_bytes message;
        meshsync_status status = msy_relay_stream_peek(
            stream,
            session->was_listed ? MSY_MAILBOX_MESSAGE_BYTES_MAX : MSY_MAILBOX_GUEST_BYTES_MAX,
            &message);
        if (status == MESHSYNC_OK && msy_mailbox_request_get(message, &request)) {
            if (session->wait_until_ms != 0) {
                session_resume(relay, session, 0);
            }
            session_execute(relay, session, &request, now_ms + MSY_MAILBOX_HEARTBEAT_MS);
            session->paused_until_ms =
                request.op == MSY_PUT_JOIN ? now_ms + MSY_RELAY_JOIN_PAUSE_MS : 0;
            stream->plain.at += message.len;
            session->has_input = msy_relay_queued(&stream->plain) > 0 ||
                                 msy_relay_queued(&stream->raw) > 0 ||
                                 message.len > MSY_MAILBOX_INLINE_BYTES_MAX;
            session->active_ms = now_ms;
            bytes += message.len;
            count += 1 + (uint32_t)(message.len / (MSY_MAILBOX_PIECE_BYTES_MAX / 3));
            continue;
        }
        status = status == MESHSYNC_E_BUSY ? msy_relay_stream_fill(stream) : MESHSYNC_E_PROTOCOL;
        session->has_input = status == MESHSYNC_OK;
        if (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY) {
            msy_relay_stream_close(stream);
        }
    }
    return bytes;
}

/* Commits and replies. If one session's request has failed the round, the other sessions are merely
 * closed, upon which they repeat their requests. */
static void server_finish(struct msy_relay *relay, const struct msy_relay_session *culprit)
{
    meshsync_error error;
    const meshsync_status status = server_commit(relay, &error);
    if (status != MESHSYNC_OK) {
        server_log(relay, "", error.message);
    }
    for (struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next) {
        if (!at->in_round) {
            continue;
        }
        at->in_round = false;
        if (status == MESHSYNC_OK) {
            session_send(at);
        } else if (culprit == NULL || culprit == at) {
            session_announce(at, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_IO : status,
                             msy_bytes(NULL, 0));
        } else {
            msy_relay_stream_close(&at->stream);
        }
        if (at->wait_until_ms != 0) {
            msy_relay_stream_trim(&at->stream);
        }
    }
}

static void server_round(struct msy_relay *relay, uint64_t now_ms)
{
    size_t bytes = 0;
    for (int pass = 0; pass < 2; pass++) { /* The requests, then the waits that they end. */
        for (struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next) {
            const bool is_due = at->wait_until_ms <= now_ms;
            if (pass == 0) {
                bytes += session_serve(relay, at, now_ms);
            } else if (at->wait_until_ms != 0 &&
                       (is_due || (relay->storage.changed & at->box_bit) != 0)) {
                session_resume(relay, at, is_due ? 0 : at->wait_until_ms);
            }
            bytes += at->replies.len;
            if (server_has_failed(relay) || bytes >= MSY_RELAY_ROUND_BYTES_MAX) {
                server_finish(relay, server_has_failed(relay) ? at : NULL);
                bytes = 0;
            }
        }
    }
    relay->storage.changed = 0;
    if (relay->purges) {
        server_begin(relay);
        relay->purges = msy_relay_purge(&relay->storage);
    }
    if (relay->in_round) {
        server_finish(relay, NULL);
    }
}

/* Closes one session if `most` are open, of all or of the guests only. */
static void server_make_room(struct msy_relay *relay, bool guests, uint32_t most)
{
    uint16_t counts[SERVER_SOURCES] = {0};
    struct msy_relay_session *chosen = NULL;
    uint32_t count = 0;
    uint16_t highest = 0;
    for (int pass = 0; pass < (count >= most ? 2 : 1); pass++) {
        for (struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next) {
            uint16_t *same = &counts[at->source % SERVER_SOURCES];
            if (at->stream.fd < 0 || (guests && at->is_listed)) {
                continue;
            }
            if (pass == 0) {
                count += 1;
                *same += 1;
                highest = *same > highest ? *same : highest;
            } else if (*same == highest && (chosen == NULL || at->active_ms <= chosen->active_ms)) {
                chosen = at;
            }
        }
    }
    if (chosen != NULL) {
        msy_relay_stream_close(&chosen->stream);
    }
}

static void server_take_arrivals(struct msy_relay *relay, uint64_t now_ms)
{
    struct msy_relay_session *session = atomic_exchange(&relay->arrivals, NULL);
    while (session != NULL) {
        struct msy_relay_session *next = session->next;
        atomic_fetch_sub(&relay->arrivals_count, 1);
        server_make_room(relay, true, MSY_RELAY_GUESTS_MAX);
        server_make_room(relay, false, MSY_RELAY_SESSIONS_MAX);
        session->active_ms = now_ms;
        session->next = relay->sessions;
        relay->sessions = session;
        session = next;
    }
}

/* Frees the sessions that have ended, fills `fds`, and returns when the next round is due. */
static uint64_t server_prepare(struct msy_relay *relay, uint64_t now_ms, uint32_t *count)
{
    struct msy_alloc *alloc = &relay->node->alloc;
    uint64_t next_ms = relay->purges ? now_ms : UINT64_MAX;
    *count = 1;
    for (struct msy_relay_session **link = &relay->sessions; *link != NULL;) {
        struct msy_relay_session *at = *link;
        next_ms = msy_min_u64(next_ms, session_beat(at, now_ms));
        uint64_t due_ms = session_idle_at(at, now_ms);
        if (at->stream.fd < 0 || due_ms <= now_ms ||
            !msy_array_grow(alloc, &relay->fds, &relay->fds_cap, *count + 1, sizeof *relay->fds)) {
            *link = at->next;
            session_free(alloc, at);
            continue;
        }
        struct pollfd *fd = &relay->fds[(*count)++];
        *fd = (struct pollfd){at->stream.fd, POLLIN, 0};
        due_ms = at->wait_until_ms != 0 ? at->wait_until_ms : due_ms;
        if (session_is_blocked(at)) {
            fd->events = POLLOUT;
        } else if (at->has_input) {
            fd->fd = -1;
            due_ms = at->paused_until_ms;
        }
        next_ms = due_ms < next_ms ? due_ms : next_ms;
        link = &at->next;
    }
    relay->fds[0] = (struct pollfd){relay->event_fd, POLLIN, 0};
    return next_ms;
}

static void *server_main(void *user)
{
    struct msy_relay *relay = user;
    server_lock(relay);
    while (!atomic_load(&relay->stops)) {
        uint32_t count = 0;
        uint64_t now_ms = msy_clock_mono_ms();
        const uint64_t next_ms = server_prepare(relay, now_ms, &count);
        const int wait_ms = next_ms == UINT64_MAX ? -1
                            : next_ms > now_ms    ? (int)(next_ms - now_ms)
                                                  : 0;
        (void)pthread_mutex_unlock(&relay->lock);
        msy_pulse(NULL);
        (void)poll(relay->fds, count, wait_ms); /* A failure is a round without events. */
        msy_pulse("mailbox");
        server_lock(relay);
        now_ms = msy_clock_mono_ms();
        const struct pollfd *fd = relay->fds + 1;
        for (struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next, fd++) {
            if (fd->revents != 0) {
                at->active_ms = now_ms;
                at->has_input = true;
                session_send(at);
            }
        }
        if (relay->fds[0].revents != 0) {
            eventfd_t events;
            (void)eventfd_read(relay->event_fd, &events);
            server_take_arrivals(relay, now_ms);
        }
        server_round(relay, now_ms);
    }
    (void)pthread_mutex_unlock(&relay->lock);
    return NULL;
}

uint32_t msy_relay_sessions(const struct msy_relay *relay, const uint8_t *id)
{
    uint32_t count = 0;
    for (const struct msy_relay_session *at = relay->sessions; at != NULL; at = at->next) {
        count += at->stream.fd >= 0 && memcmp(at->id, id, sizeof at->id) == 0;
    }
    return count;
}

/* ---- The node ---- */

/* Hashes the peer's IPv4 address, or the 56-bit prefix that one IPv6 customer usually has. */
static uint64_t server_source(const struct msy_relay *relay, int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } from = {.six = {0}};
    socklen_t len = sizeof from;
    (void)getpeername(fd, &from.any, &len);
    meshsync_bytes host = msy_bytes(&from.four.sin_addr, from.any.sa_family == AF_INET ? 4 : 0);
    if (from.any.sa_family == AF_INET6) {
        host = msy_bytes(&from.six.sin6_addr, IN6_IS_ADDR_V4MAPPED(&from.six.sin6_addr) ? 16 : 7);
    }
    return msy_hash_short(relay->source_key, host);
}

static void server_greet(meshsync_node *node, struct msy_relay_session *session,
                         meshsync_status status)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes succession = {NULL, 0};
    meshsync_status read = msy_node_begin_read(node, &txn, NULL);
    if (read == MESHSYNC_OK) {
        read = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), &succession);
    }
    if (read == MESHSYNC_OK || read == MESHSYNC_E_NOT_FOUND) {
        session_announce(session, status, succession);
    } else {
        msy_relay_stream_close(&session->stream);
    }
    msy_node_end_read(txn);
}

static void server_adopt(void *user, int fd, const struct msy_mesh_effect *effect)
{
    meshsync_node *node = user;
    struct msy_relay *relay = atomic_load(&node->relay);
    struct msy_relay_session *session = msy_new(&node->alloc, sizeof *session);
    const size_t cipher_bytes = sizeof(struct msy_noise_cipher);
    if (session == NULL) {
        msy_inherit_close(fd);
        return;
    }
    msy_relay_stream_init(&session->stream, &node->alloc);
    msy_buf_init(&session->replies, &node->alloc, (size_t)8 * MSY_MAILBOX_PIECE_BYTES_MAX);
    session->stream.fd = fd;
    memcpy(&session->stream.sending, effect->bytes.data, cipher_bytes);
    memcpy(&session->stream.receiving, effect->bytes.data + cipher_bytes, cipher_bytes);
    memcpy(session->device, effect->device, sizeof session->device);
    server_greet(node, session, relay != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    if (relay != NULL && !relay->has_thread) {
        relay->has_thread = msy_thread_start(&relay->thread, "meshsync-boxes", false, server_main,
                                             relay, NULL) == MESHSYNC_OK;
    }
    if (relay == NULL || !relay->has_thread ||
        atomic_load(&relay->arrivals_count) >= MSY_RELAY_GUESTS_MAX) {
        session_free(&node->alloc, session);
        return;
    }
    session->source = server_source(relay, fd);
    atomic_fetch_add(&relay->arrivals_count, 1);
    session->next = atomic_exchange(&relay->arrivals, NULL); /* Only this thread adds any. */
    atomic_store(&relay->arrivals, session);
    (void)eventfd_write(relay->event_fd, 1);
}

static void server_free(struct msy_relay *relay)
{
    struct msy_alloc *alloc = &relay->node->alloc;
    if (relay->has_thread) {
        atomic_store(&relay->stops, true);
        (void)eventfd_write(relay->event_fd, 1);
        (void)pthread_join(relay->thread, NULL);
    }
    server_take_arrivals(relay, 0);
    while (relay->sessions != NULL) {
        struct msy_relay_session *session = relay->sessions;
        relay->sessions = session->next;
        session_free(alloc, session);
    }
    server_close_storage(relay);
    msy_relay_storage_fini(&relay->storage);
    msy_buf_fini(&relay->data);
    msy_inherit_close(relay->event_fd);
    msy_free(alloc, relay->fds, relay->fds_cap * sizeof *relay->fds);
    (void)pthread_mutex_destroy(&relay->turn);
    (void)pthread_mutex_destroy(&relay->lock);
    msy_free(alloc, relay, sizeof *relay);
}

/* Finds or creates the directory. Returns an errno value. */
static int server_find_folder(const meshsync_node *node, const char *folder, bool create)
{
    struct stat found;
    const int fd = node->read_only
                       ? node->folder_fd
                       : open(folder, (create ? O_RDONLY : O_PATH) | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int result = fstatat(fd, SERVER_FOLDER "/data.mdb", &found, 0) == 0 ? 0 : errno;
    if (result == ENOENT && create) {
        result =
            mkdirat(fd, SERVER_FOLDER, 0700) == 0 || errno == EEXIST ? msy_fs_sync_dir(fd) : errno;
        msy_fs_match_owner(fd, SERVER_FOLDER);
    }
    if (!node->read_only) {
        (void)close(fd);
    }
    return result;
}

static int server_init(struct msy_relay *relay, meshsync_node *node, const char *folder)
{
    char link[32];
    if (node->read_only && folder[0] != '/') { /* The working directory may have changed. */
        (void)snprintf(link, sizeof link, "/proc/self/fd/%d", node->folder_fd);
        folder = link;
    }
    relay->node = node;
    relay->purges = true; /* A deletion may have been interrupted. */
    relay->turn = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    relay->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    node->entropy.fill(node->entropy.user, relay->source_key, sizeof relay->source_key);
    msy_relay_storage_init(&relay->storage, &node->alloc, &node->log, node->entropy);
    msy_buf_init(&relay->data, &node->alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    relay->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    msy_inherit_register(relay->event_fd);
    if (relay->event_fd < 0 || msy_fs_realpath(folder, relay->path) == NULL) {
        return errno;
    }
    const size_t len = strlen(relay->path);
    if (len + sizeof "/" SERVER_FOLDER > sizeof relay->path) {
        return ENAMETOOLONG;
    }
    memcpy(relay->path + len, "/" SERVER_FOLDER, sizeof "/" SERVER_FOLDER);
    return msy_array_grow(&node->alloc, &relay->fds, &relay->fds_cap, 1, sizeof *relay->fds)
               ? 0
               : ENOMEM;
}

meshsync_status msy_relay_of(meshsync_node *node, bool create, struct msy_relay **relay,
                             meshsync_error *error)
{
    const char *folder = node->remember != NULL ? node->remember->folder : node->options.path;
    *relay = atomic_load(&node->relay);
    if (*relay != NULL) {
        return MESHSYNC_OK;
    }
    int result = server_find_folder(node, folder, create);
    if ((result == ENOENT || result == ENOTDIR) && !create) {
        return MESHSYNC_E_NOT_FOUND;
    }
    struct msy_relay *made = result == 0 ? msy_new(&node->alloc, sizeof *made) : NULL;
    if (result == 0) {
        result = made != NULL ? server_init(made, node, folder) : ENOMEM;
    }
    if (result == 0 && atomic_compare_exchange_strong(&node->relay, relay, made)) {
        *relay = made;
    } else if (made != NULL) {
        server_free(made);
    }
    return result == 0 ? MESHSYNC_OK
                       : msy_fail_errno(error, msy_cs_status(result), result,
                                        "cannot use %.160s/" SERVER_FOLDER, folder);
}

static meshsync_status server_open(meshsync_node *node, meshsync_error *error)
{
    struct msy_relay *relay = NULL;
    const meshsync_status status =
        node->read_only ? MESHSYNC_OK : msy_relay_of(node, false, &relay, error);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static void server_close(meshsync_node *node)
{
    struct msy_relay *relay = atomic_exchange(&node->relay, NULL);
    if (relay != NULL) {
        server_free(relay);
    }
}

const struct msy_service msy_relay_service = {.opening = {[MSY_SERVICE_OPEN] = server_open},
                                              .phase = {[MSY_SERVICE_CLOSE] = server_close}};

const struct msy_relay_hooks msy_relay_hooks = {.adopt = server_adopt, .health = server_health};
