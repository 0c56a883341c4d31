/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the life cycle of a link (a TCP or Unix socket connection): dial or accept, send,
 * receive and close. */
#include "net/link_socket.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/errno_text.h"
#include "net/dns.h"
#include "system/clock.h"

/* ---- Link table ---- */

struct msy_link *msy_link_find(struct msy_network *net, uint32_t number)
{
    struct msy_link *link = net->buckets[number % MSY_LINK_BUCKETS];
    while (link != NULL && link->number != number) {
        link = link->bucket_next;
    }
    return link;
}

void msy_link_mark(struct msy_link *link)
{
    if (!link->is_dirty && !link->destroyed) {
        link->is_dirty = true;
        link->dirty_next = link->net->dirty;
        link->net->dirty = link;
    }
}

static void link_set_deadline(struct msy_link *link, uint64_t deadline_ms)
{
    link->net->links_timed -= link->deadline_ms != 0 ? 1u : 0u;
    link->net->links_timed += deadline_ms != 0 ? 1u : 0u;
    link->deadline_ms = deadline_ms;
}

static void link_drop_socket(struct msy_link *link);

/* Ends the direct attempt. The next one starts at `again_ms`, unless the tunnel is done by then. */
static void link_await_tunnel(struct msy_link *link, uint64_t again_ms)
{
    link_drop_socket(link);
    link->state = MSY_LINK_RESOLVING;
    link->resolving = link->retry = false;
    link->targets_count = link->target_next = 0;
    link->tunnel_alone = true;
    link_set_deadline(link, again_ms);
}

static void link_fail_because(struct msy_link *link, meshsync_status status, int32_t reason,
                              const char *message)
{
    if (link->tunnel != NULL) {
        (void)snprintf(link->message, sizeof link->message, "%.70s; ", message);
        link_await_tunnel(link, msy_clock_mono_ms() + MSY_LINK_REDIAL_MS);
    } else if (!link->failed) {
        link->failed = true;
        link->status = status;
        link->reason = reason;
        (void)snprintf(link->message, sizeof link->message, "%.*s", (int)sizeof link->message - 1,
                       message);
    }
    msy_link_mark(link);
}

static void link_fail(struct msy_link *link, meshsync_status status, const char *message)
{
    link_fail_because(link, status, MESHSYNC_REASON_NONE, message);
}

static void link_fail_errno(struct msy_link *link, const char *what, int errno_value)
{
    char message[sizeof link->message];
    char text[64] = "";
    const char *reason = msy_errno_text(errno_value, text, sizeof text);
    (void)snprintf(message, sizeof message, "%s: %s", what, reason);
    link_fail_because(link, MESHSYNC_E_UNREACHABLE,
                      errno_value == ECONNREFUSED ? MESHSYNC_REASON_CONNECTION_REFUSED
                                                  : MESHSYNC_REASON_NONE,
                      message);
}

static struct msy_link *link_new(struct msy_network *net, uint32_t number, const char *text)
{
    struct msy_link *link = (struct msy_link *)msy_new(net->port.alloc, sizeof *link);
    if (link == NULL) {
        return NULL;
    }
    link->net = net;
    link->number = number;
    link->fd = -1;
    (void)snprintf(link->text, sizeof link->text, "%s", text);
    msy_buf_init(&link->out, net->port.alloc, MSY_LINK_OUT_BYTES_MAX);
    link->next = net->links;
    link->link = &net->links;
    if (net->links != NULL) {
        net->links->link = &link->next;
    }
    net->links = link;
    net->links_count += 1;
    link->bucket_next = net->buckets[number % MSY_LINK_BUCKETS];
    net->buckets[number % MSY_LINK_BUCKETS] = link;
    return link;
}

static void link_free(struct msy_link *link)
{
    if (link->destroyed && link->refs == 0 && !link->is_dirty) {
        msy_buf_fini(&link->out);
        msy_free(link->net->port.alloc, link, sizeof *link);
    }
}

static void link_connect(struct msy_link *link);

static void link_poll_closed(uv_handle_t *handle)
{
    struct msy_link *link = (struct msy_link *)handle->data;
    struct msy_network *net = link->net;
    link->refs -= 1;
    if (!link->destroyed && link->retry) {
        link->retry = false;
        link_connect(link);
        msy_network_wake(net); /* Wake the loop, which would otherwise block in poll before handling
                                  the link. */
    }
    link_free(link);
    msy_network_handle_gone(net); /* Must be last: closing the last handle may free the node. */
}

/* Closes the socket. The libuv handle remains until its close callback runs. */
static void link_drop_socket(struct msy_link *link)
{
    if (link->poll_open) {
        link->poll_open = false;
        uv_close((uv_handle_t *)&link->poll, link_poll_closed);
    }
    if (link->fd >= 0) {
        msy_inherit_close(link->fd); /* Any unsent bytes are discarded. */
        link->fd = -1;
    }
    link->events = 0;
}

static void link_destroy(struct msy_link *link)
{
    struct msy_network *net = link->net;
    struct msy_link **bucket = &net->buckets[link->number % MSY_LINK_BUCKETS];
    if (link->destroyed) {
        return;
    }
    while (*bucket != link) {
        bucket = &(*bucket)->bucket_next;
    }
    *bucket = link->bucket_next;
    *link->link = link->next;
    if (link->next != NULL) {
        link->next->link = link->link;
    }
    net->links_count -= 1;
    link_set_deadline(link, 0);
    link->destroyed = true;
    msy_tunnel_free(&link->tunnel);
    link_drop_socket(link);
    link_free(link);
}

void msy_link_destroy_all(struct msy_network *net)
{
    while (net->links != NULL) {
        link_destroy(net->links);
    }
}

/* ---- Polling ---- */

static void link_polled(uv_poll_t *poll, int status, int events);

static void link_watch(struct msy_link *link)
{
    int events = 0;
    if (link->state == MSY_LINK_CONNECTING) {
        events = UV_WRITABLE;
    } else {
        events |= link->state == MSY_LINK_LINGERING || !link->net->paused ? UV_READABLE : 0;
        events |= link->out.len > link->out_sent ? UV_WRITABLE : 0;
    }
    if (!link->poll_open || events == link->events) {
        return;
    }
    int result =
        events == 0 ? uv_poll_stop(&link->poll) : uv_poll_start(&link->poll, events, link_polled);
    link->events = events;
    link->net->armed = true;
    if (result != 0) {
        link_fail(link, MESHSYNC_E_RESOURCE, uv_strerror(result));
    }
}

static bool link_open_poll(struct msy_link *link)
{
    int result = uv_poll_init_socket(link->net->loop, &link->poll, link->fd);
    if (result != 0) {
        link_fail(link, MESHSYNC_E_RESOURCE, uv_strerror(result));
        return false;
    }
    link->poll.data = link;
    link->poll_open = true;
    link->refs += 1;
    link->net->handles += 1;
    return true;
}

/* ---- Dialling ---- */

static void link_no_delay(int fd, int family)
{
    const int one = 1;
    if (family != AF_UNIX) {
        /* Ignore errors: without TCP_NODELAY the link is only slower. */
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    }
}

/* Starts connecting to one of the peer's resolved addresses. If the attempt fails immediately, sets
 * *errno_value and returns false. */
static bool link_try(struct msy_link *link, uint32_t target, int *errno_value)
{
    const struct sockaddr *to = (const struct sockaddr *)&link->targets[target];
    link->fd = socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (link->fd < 0) {
        *errno_value = errno;
        return false;
    }
    msy_inherit_register(link->fd);
    link_no_delay(link->fd, to->sa_family);
    if (connect(link->fd, to, link->targets_len[target]) == 0) {
        link->state = MSY_LINK_UP; /* Unix sockets connect immediately. */
        return true;
    }
    *errno_value = errno;
    if (*errno_value == EINPROGRESS) {
        return true;
    }
    link_drop_socket(link);
    return false;
}

/* Tries the peer's remaining addresses in turn, until a connection attempt starts. */
static void link_connect(struct msy_link *link)
{
    int errno_value = EADDRNOTAVAIL;
    bool begun = false;
    link->state = MSY_LINK_CONNECTING;
    while (!begun && link->target_next < link->targets_count) {
        begun = link_try(link, link->target_next, &errno_value);
        link->target_next += 1;
    }
    if (!begun) {
        link_fail_errno(link, "connect", errno_value);
    } else if (link_open_poll(link)) {
        msy_link_mark(link);
    }
}

static void link_connect_failed(struct msy_link *link, int errno_value)
{
    link_drop_socket(link);
    if (link->target_next >= link->targets_count) {
        link_fail_errno(link, "connect", errno_value);
    } else {
        link->retry = true; /* Try the next address after libuv has released the poll handle. */
    }
}

static void link_resolved(struct msy_link *link, int result, const struct addrinfo *found)
{
    link->resolving = false;
    if (result != 0) {
        char message[128];
        (void)snprintf(message, sizeof message, "DNS lookup failed: %s", gai_strerror(result));
        link_fail(link, MESHSYNC_E_UNREACHABLE, message);
        return;
    }
    for (const struct addrinfo *at = found;
         at != NULL && link->targets_count < MSY_LINK_TARGETS_MAX; at = at->ai_next) {
        memcpy(&link->targets[link->targets_count], at->ai_addr, at->ai_addrlen);
        link->targets_len[link->targets_count] = at->ai_addrlen;
        link->targets_count += 1;
    }
    link_set_deadline(link, msy_clock_mono_ms() + link->connect_ms);
    link_connect(link);
}

void msy_link_resolved(struct msy_network *net, const char *text, int result,
                       const struct addrinfo *found)
{
    for (struct msy_link *link = net->links; link != NULL; link = link->next) {
        if (link->resolving && !link->closing && !link->failed && strcmp(link->text, text) == 0) {
            link_resolved(link, result, found);
        }
    }
}

static void link_resolve(struct msy_link *link, const struct msy_address *address)
{
    if (!msy_dns_start(link->net, link->text, address)) {
        link_fail(link, MESHSYNC_E_RESOURCE, "DNS lookup failed: no thread available");
        return;
    }
    link->resolving = true;
    link_set_deadline(link, msy_clock_mono_ms() + MSY_LINK_DNS_MS_MAX);
}

static void link_dial_directly(struct msy_link *link)
{
    struct msy_address address;
    meshsync_error error;
    link_set_deadline(link, msy_clock_mono_ms() + link->connect_ms);
    if (msy_address_parse(link->text, &address, &error) != MESHSYNC_OK) {
        link_fail(link, MESHSYNC_E_INVALID, error.message);
    } else if (address.numeric) {
        link->targets[0] = address.sockaddr;
        link->targets_len[0] = address.sockaddr_len;
        link->targets_count = 1;
        link_connect(link);
    } else {
        link_resolve(link, &address);
    }
    msy_link_mark(link);
}

bool msy_link_dial(struct msy_network *net, uint32_t number, const char *text, uint64_t failures)
{
    struct msy_address address;
    struct msy_link *link = link_new(net, number, text);
    if (link == NULL) {
        return false;
    }
    link->connect_ms = msy_link_connect_ms(failures);
    const enum msy_proxy_use use = msy_address_parse(text, &address, NULL) == MESHSYNC_OK
                                       ? msy_proxy_use_for(net->proxy, &address)
                                       : MSY_PROXY_NEVER;
    if (use != MSY_PROXY_NEVER) {
        link->tunnel = msy_tunnel_new(net->port.alloc, net->proxy, &address);
    }
    if (use != MSY_PROXY_NEVER && link->tunnel == NULL) {
        link_fail(link, MESHSYNC_E_NO_MEMORY, "out of memory");
    } else if (use == MSY_PROXY_ONLY) {
        link_await_tunnel(link, UINT64_MAX);
    } else {
        link_dial_directly(link);
    }
    return true;
}

/* Returns the time of the next step. */
static uint64_t link_step_tunnel(struct msy_link *link, uint64_t now_ms)
{
    char message[sizeof link->message];
    const meshsync_status status = msy_tunnel_step(link->tunnel, link->tunnel_alone);
    if (status == MESHSYNC_E_BUSY) {
        return msy_tunnel_due_ms(link->tunnel);
    }
    link_await_tunnel(link, UINT64_MAX);
    if (link->refs > 0) {
        return now_ms + 1; /* libuv must first release the poll handle of the direct attempt. */
    }
    (void)snprintf(message, sizeof message, "%.72s%.170s", link->message,
                   msy_tunnel_problem(link->tunnel));
    link->fd = msy_tunnel_take_socket(link->tunnel);
    link->is_tunnelled = true;
    msy_tunnel_free(&link->tunnel);
    if (status != MESHSYNC_OK) {
        link_fail_because(link, status, MESHSYNC_REASON_PROXY, message);
    } else if (link_open_poll(link)) {
        msy_log_write(link->net->port.log, MSY_LOG_INFO, "network",
                      "reached %s through the proxy %s", link->text, link->net->proxy->text);
        link->state = MSY_LINK_UP;
        msy_link_mark(link);
    }
    return UINT64_MAX;
}

static void link_connected(struct msy_link *link)
{
    int errno_value = 0;
    socklen_t len = sizeof errno_value;
    if (getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &errno_value, &len) != 0) {
        errno_value = errno;
    }
    if (errno_value != 0) {
        link_connect_failed(link, errno_value);
        return;
    }
    link->state = MSY_LINK_UP;
    msy_link_mark(link);
}

/* ---- Sending ---- */

void msy_link_send(struct msy_link *link, meshsync_bytes bytes)
{
    if (link->closing || link->failed) {
        return;
    }
    if (msy_buf_append(&link->out, bytes.data, bytes.len) != MESHSYNC_OK) {
        link_fail(link, MESHSYNC_E_NO_MEMORY, "out of memory for sending");
    }
    msy_link_mark(link);
}

void msy_link_limit_unsent(struct msy_link *link)
{
    const int bytes = 16 << 10;
    /* This fails on Unix sockets, whose queues are short anyway. */
    (void)setsockopt(link->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}

void msy_link_pace(struct msy_link *link)
{
    link->pacing.until_ms = msy_clock_mono_ms() + 1000;
}

void msy_link_close(struct msy_link *link)
{
    msy_tunnel_free(&link->tunnel);
    link->closing = true;
    link_set_deadline(link, msy_clock_mono_ms() + MSY_LINK_LINGER_MS_MAX);
    msy_link_mark(link);
}

int msy_link_take_socket(struct msy_link *link)
{
    const int fd = link->fd;
    link->fd = -1;
    link_drop_socket(link);
    link->closing = true;
    link_fail(link, MESHSYNC_E_CANCELLED, "handed over");
    return fd;
}

static void link_flush(struct msy_link *link)
{
    int flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    if (link->pacing.until_ms > 0) {
        msy_pacing_update(&link->pacing, link->fd, msy_clock_mono_ms());
        flags |= MSG_EOR; /* Otherwise the kernel fills up a 64 KiB buffer beyond the limit. */
    }
    while (link->out.len > link->out_sent) {
        ssize_t sent =
            send(link->fd, link->out.data + link->out_sent, link->out.len - link->out_sent, flags);
        if (sent < 0 && errno == EINTR) {
            continue;
        }
        if (sent < 0) {
            if (errno != EAGAIN) {
                link_fail_errno(link, "send", errno);
            }
            link->pacing.was_full = true;
            break;
        }
        link->out_sent += (size_t)sent;
        link->sent_since += (uint64_t)sent;
        msy_link_monitor_on_write(link, (size_t)sent);
    }
    if (link->out_sent == link->out.len) {
        /* A heartbeat after a catch-up frees the large buffer. */
        if (link->out.len > 0 && link->out.len < link->out.cap / 256) {
            msy_buf_fini(&link->out);
        }
        msy_buf_reset(&link->out);
        link->out_sent = 0;
    } else if (link->out_sent > link->out.len / 2) {
        msy_buf_consume(&link->out, link->out_sent);
        link->out_sent = 0;
    }
}

/* ---- Receiving ---- */

bool msy_link_read(struct msy_link *link)
{
    struct msy_network *net = link->net;
    if (link->reads == 0 || link->failed || link->destroyed || (net->paused && !link->closing)) {
        link->reads = 0;
        return false;
    }
    link->reads -= 1;
    ssize_t got = recv(link->fd, net->read_buffer, MSY_LINK_READ_BYTES, MSG_DONTWAIT);
    if (got < 0 && errno == EINTR) {
        return true;
    }
    if (got < 0 && errno == EAGAIN) {
        link->reads = 0;
        return false;
    }
    if (got < 0) {
        link_fail_errno(link, "receive", errno);
        return false;
    }
    if (got == 0) {
        link_fail(link, MESHSYNC_E_UNREACHABLE, "closed by the peer");
        return false;
    }
    if (link->closing) {
        return true; /* The state machine has closed the link, so discard the data. */
    }
    msy_link_monitor_on_read(link, (size_t)got);
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_BYTES,
                                   .link = link->number,
                                   .bytes = msy_bytes(net->read_buffer, (size_t)got)};
    msy_network_step(net, &event);
    if ((size_t)got < MSY_LINK_READ_BYTES) {
        link->reads = 0;
    }
    return true;
}

static void link_polled(uv_poll_t *poll, int status, int events)
{
    struct msy_link *link = (struct msy_link *)poll->data;
    if (link->state == MSY_LINK_CONNECTING) {
        link_connected(link);
    } else if (status < 0) {
        int errno_value = 0;
        socklen_t len = sizeof errno_value;
        (void)getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &errno_value, &len);
        link_fail_errno(link, "connection", errno_value != 0 ? errno_value : ECONNRESET);
    } else if ((events & UV_READABLE) != 0) {
        link->reads = MSY_LINK_READS_MAX;
    }
    msy_link_mark(link);
    msy_network_due(link->net);
}

/* ---- Processing pending work ---- */

static void link_report_up(struct msy_link *link)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_UP,
                                   .link = link->number,
                                   .accepted = link->accepted ? 1 : 0,
                                   .text = link->text};
    link->reported_up = true;
    msy_tunnel_free(&link->tunnel);
    link_set_deadline(link, 0);
    msy_network_step(link->net, &event);
}

static void link_report_down(struct msy_link *link)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_DOWN,
                                   .link = link->number,
                                   .status = link->status,
                                   .reason = link->reason,
                                   .text = link->message};
    bool was_closing = link->closing;
    link_destroy(link); /* Destroy the link first, because the mesh state machine may react by
                           dialling the peer again. */
    if (!was_closing) {
        msy_network_step(link->net, &event);
    }
}

static void link_advance(struct msy_link *link)
{
    bool works = !link->failed && link->state >= MSY_LINK_UP;
    if (works && !link->reported_up && !link->closing) {
        link_report_up(link);
    }
    if (works) {
        link_flush(link);
    }
    if (!link->failed && link->closing && link->state < MSY_LINK_UP) {
        link_fail(link, MESHSYNC_E_CANCELLED, "closed");
    } else if (!link->failed && link->closing && link->out.len == 0 && link->state == MSY_LINK_UP) {
        link->state = MSY_LINK_LINGERING;
        (void)shutdown(link->fd, SHUT_WR); /* If this fails, the next read reports it. */
    }
}

void msy_link_settle(struct msy_link *link)
{
    link->is_dirty = false; /* A later msy_link_mark() queues the link for processing again. */
    link->refs += 1;        /* Keep the link allocated until this function returns. */
    if (!link->destroyed) {
        link_advance(link);
        link_watch(link);
    }
    if (!link->destroyed && link->failed) {
        link_report_down(link);
    } else if (!link->destroyed && !link->closing && link->sent_since > 0) {
        struct msy_mesh_event event = {.type = MSY_MESH_LINK_DRAINED,
                                       .link = link->number,
                                       .out_bytes = link->out.len - link->out_sent};
        link->sent_since = 0;
        msy_network_step(link->net, &event);
    }
    link->refs -= 1;
    link_free(link);
}

uint64_t msy_link_deadlines(struct msy_network *net, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (struct msy_link *link = net->links_timed > 0 ? net->links : NULL; link != NULL;
         link = link->next) {
        if (link->deadline_ms == 0) {
            continue;
        }
        if (link->tunnel != NULL && link->state < MSY_LINK_UP) {
            next_ms = msy_min_u64(next_ms, link_step_tunnel(link, now_ms));
        }
        const bool pauses = link->tunnel != NULL && !link->resolving && link->refs == 0;
        if (link->deadline_ms <= now_ms && pauses) {
            link_dial_directly(link);
        } else if (link->deadline_ms <= now_ms && link->state == MSY_LINK_CONNECTING &&
                   !link->closing && link->target_next < link->targets_count) {
            /* A name may have an address of a family that the network drops silently. */
            link_set_deadline(link, now_ms + link->connect_ms);
            link_connect_failed(link, ETIMEDOUT);
            next_ms = msy_min_u64(next_ms, link->deadline_ms);
        } else if (link->deadline_ms <= now_ms) {
            link_fail(link, MESHSYNC_E_UNREACHABLE,
                      link->resolving ? "DNS lookup failed: no name server answers" : "timed out");
        } else if (link->deadline_ms < next_ms) {
            next_ms = link->deadline_ms;
        }
    }
    return next_ms;
}

void msy_link_check_health(struct msy_network *net, uint64_t now_ms)
{
    net->monitor_at_ms = UINT64_MAX;
    for (struct msy_link *link = net->links; link != NULL; link = link->next) {
        const enum msy_link_health health = msy_link_monitor_look(link, now_ms);
        if (health == MSY_LINK_ADDRESS_GONE) {
            link_fail(link, MESHSYNC_E_TIMEOUT, "this machine's address has changed");
        } else if (health == MSY_LINK_CONGESTED) {
            struct msy_mesh_event event = {.type = MSY_MESH_LINK_BYTES,
                                           .link = link->number,
                                           .out_bytes = link->monitor.draining_bytes};
            msy_network_step(net, &event);
        }
    }
}

void msy_link_pause(struct msy_network *net, bool paused)
{
    net->paused = paused;
    for (struct msy_link *link = net->links; link != NULL; link = link->next) {
        if (link->state >= MSY_LINK_UP) {
            msy_link_mark(link);
        }
    }
}

/* ---- Accepting ---- */

void msy_link_accept(struct msy_network *net, int fd, const struct sockaddr_storage *from,
                     socklen_t from_len)
{
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    msy_inherit_register(fd);
    msy_address_format((const struct sockaddr *)from, from_len, text);
    struct msy_link *link =
        net->links_count < MSY_LINKS_MAX ? link_new(net, net->link_next, text) : NULL;
    if (link == NULL) {
        msy_inherit_close(fd); /* The dialling node sees the connection close and tries again
                                  later. */
        return;
    }
    net->link_next += 2;
    link->accepted = true;
    link->fd = fd;
    link->state = MSY_LINK_UP;
    link_no_delay(fd, from->ss_family);
    if (!link_open_poll(link)) {
        link->closing = true; /* The mesh state machine was never told about this link, so do not
                                 report its end. */
    }
    msy_link_mark(link);
}
