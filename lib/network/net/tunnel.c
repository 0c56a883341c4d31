/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a tunnel through an HTTP proxy without blocking. */
#include "net/tunnel.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include "base/close_on_fork.h"
#include "base/errno_text.h"
#include "net/dns.h"
#include "secure/crypto.h"
#include "system/clock.h"
#include "wire/link_preamble.h"

struct msy_tunnel {
    struct msy_alloc *alloc;
    const struct msy_proxy *proxy;
    enum {
        TUNNEL_WAITING,
        TUNNEL_RESOLVING,
        TUNNEL_SENDING,
        TUNNEL_READING,
        TUNNEL_OPEN,
        TUNNEL_FAILED
    } state;
    int fd;
    uint64_t start_ms, connect_ms;
    struct msy_lookup *lookup;
    struct addrinfo *found;
    const struct addrinfo *next; /* The proxy's addresses that were not tried yet. */
    size_t len, sent;
    char head[MSY_PROXY_HEAD_BYTES_MAX]; /* The request, and then the reply. */
    char problem[168];
};

struct msy_tunnel *msy_tunnel_new(struct msy_alloc *alloc, const struct msy_proxy *proxy,
                                  const struct msy_address *to)
{
    struct msy_tunnel *tunnel = msy_new(alloc, sizeof *tunnel);
    if (tunnel != NULL) {
        tunnel->alloc = alloc;
        tunnel->proxy = proxy;
        tunnel->fd = -1;
        tunnel->start_ms = msy_clock_mono_ms() + MSY_TUNNEL_DELAY_MS;
        tunnel->len = msy_proxy_request(proxy, to, tunnel->head);
    }
    return tunnel;
}

int msy_tunnel_take_socket(struct msy_tunnel *tunnel)
{
    const int fd = tunnel->fd;
    tunnel->fd = -1;
    return fd;
}

static void tunnel_close(struct msy_tunnel *tunnel)
{
    if (tunnel->fd >= 0) {
        msy_inherit_close(msy_tunnel_take_socket(tunnel));
    }
}

void msy_tunnel_free(struct msy_tunnel **tunnel)
{
    struct msy_tunnel *gone = *tunnel;
    if (gone == NULL) {
        return;
    }
    if (gone->lookup != NULL) {
        msy_lookup_abandon(gone->lookup);
    }
    if (gone->found != NULL) {
        freeaddrinfo(gone->found);
    }
    tunnel_close(gone);
    msy_wipe(gone->head, sizeof gone->head);
    msy_free(gone->alloc, gone, sizeof *gone);
    *tunnel = NULL;
}

static void tunnel_fail(struct msy_tunnel *tunnel, const char *what, const char *detail)
{
    (void)snprintf(tunnel->problem, sizeof tunnel->problem, "the proxy %.60s %s: %s",
                   tunnel->proxy->unusable == NULL ? tunnel->proxy->text : "URL", what, detail);
    tunnel->state = TUNNEL_FAILED;
    tunnel_close(tunnel);
}

/* Returns 0 if the attempt has started, or an errno. */
static int tunnel_connect(struct msy_tunnel *tunnel, const struct sockaddr *to, socklen_t len)
{
    const int one = 1;
    tunnel_close(tunnel);
    tunnel->state = TUNNEL_SENDING;
    tunnel->sent = 0;
    tunnel->connect_ms = msy_clock_mono_ms();
    tunnel->fd = socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (tunnel->fd < 0) {
        return errno;
    }
    msy_inherit_register(tunnel->fd);
    (void)setsockopt(tunnel->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one); /* Only for speed. */
    return connect(tunnel->fd, to, len) == 0 || errno == EINPROGRESS ? 0 : errno;
}

/* Goes on to the proxy's next address, unless the errno `failure` is 0. */
static void tunnel_try_next(struct msy_tunnel *tunnel, int failure)
{
    char text[64] = "";
    for (; failure != 0 && tunnel->next != NULL; tunnel->next = tunnel->next->ai_next) {
        failure = tunnel_connect(tunnel, tunnel->next->ai_addr, tunnel->next->ai_addrlen);
    }
    if (failure != 0) {
        tunnel_fail(tunnel, "cannot be reached", msy_errno_text(failure, text, sizeof text));
    }
}

static void tunnel_no_wake(void *user)
{
    (void)user;
}

static void tunnel_start(struct msy_tunnel *tunnel)
{
    const struct msy_address *at = &tunnel->proxy->address;
    if (tunnel->proxy->unusable != NULL) {
        tunnel_fail(tunnel, "cannot be used", tunnel->proxy->unusable);
    } else if (at->numeric) {
        tunnel_try_next(tunnel, tunnel_connect(tunnel, (const struct sockaddr *)&at->sockaddr,
                                               at->sockaddr_len));
    } else {
        tunnel->state = TUNNEL_RESOLVING;
        tunnel->lookup = msy_lookup_start(at, tunnel_no_wake, NULL);
        if (tunnel->lookup == NULL) {
            tunnel_fail(tunnel, "cannot be looked up", "no thread available");
        }
    }
}

static void tunnel_resolved(struct msy_tunnel *tunnel)
{
    struct msy_dns_result answer;
    msy_lookup_finish(tunnel->lookup, &answer);
    tunnel->lookup = NULL;
    tunnel->next = tunnel->found = answer.found;
    if (answer.result != 0) {
        tunnel_fail(tunnel, "cannot be looked up", gai_strerror(answer.result));
    } else {
        tunnel_try_next(tunnel, EADDRNOTAVAIL);
    }
}

/* send() also reports the outcome of connect(), and fails with EAGAIN until it is known. */
static void tunnel_send(struct msy_tunnel *tunnel, uint64_t now_ms)
{
    const ssize_t sent =
        send(tunnel->fd, tunnel->head + tunnel->sent, tunnel->len - tunnel->sent, MSG_NOSIGNAL);
    tunnel->sent += sent > 0 ? (size_t)sent : 0;
    if (tunnel->sent == tunnel->len) {
        tunnel->state = TUNNEL_READING;
        tunnel->len = 0;
    } else if (sent < 0 && errno != EAGAIN && errno != EINTR) {
        tunnel_try_next(tunnel, errno);
    } else if (tunnel->next != NULL && now_ms >= tunnel->connect_ms + MSY_TUNNEL_CONNECT_MS_MAX) {
        tunnel_try_next(tunnel, ETIMEDOUT);
    }
}

static const char *tunnel_remedy(const struct msy_tunnel *tunnel, int code)
{
    if (code == 407 || code == 401) {
        return tunnel->proxy->basic[0] != '\0'
                   ? "check the user and password (Basic authentication)"
                   : "add USER:PASSWORD@ to its URL";
    }
    return code == 403                  ? "it forbids this host or port; many allow only port 443"
           : code >= 500 && code != 501 ? "it cannot reach this address"
                                        : "check that it allows CONNECT";
}

/* Reads single bytes, because the peer's first bytes may follow the reply at once. */
static void tunnel_read(struct msy_tunnel *tunnel)
{
    char what[24];
    int code = 0;
    while (code == 0 && tunnel->len < sizeof tunnel->head) {
        const ssize_t got = recv(tunnel->fd, tunnel->head + tunnel->len, 1, 0);
        if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) {
            tunnel_fail(tunnel, "closed the connection", "check that it allows CONNECT");
        }
        if (got <= 0) {
            return;
        }
        code = msy_proxy_reply(tunnel->head, ++tunnel->len);
    }
    if (code <= 0) {
        tunnel_fail(tunnel, "sent an invalid reply", "check that it is an HTTP proxy");
    } else if (code < 200) {
        tunnel->len = 0; /* An interim reply. */
    } else if (code < 300) {
        tunnel->state = TUNNEL_OPEN;
    } else {
        (void)snprintf(what, sizeof what, "answers %d", code);
        tunnel_fail(tunnel, what, tunnel_remedy(tunnel, code));
    }
}

static bool tunnel_hears_node(const struct msy_tunnel *tunnel)
{
    char first[sizeof MSY_LINK_PREAMBLE - 1];
    return recv(tunnel->fd, first, sizeof first, MSG_PEEK) == (ssize_t)sizeof first &&
           memcmp(first, MSY_LINK_PREAMBLE, sizeof first) == 0;
}

meshsync_status msy_tunnel_step(struct msy_tunnel *tunnel, bool alone)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (tunnel->state == TUNNEL_WAITING && (alone || now_ms >= tunnel->start_ms)) {
        tunnel->start_ms = now_ms;
        tunnel_start(tunnel);
    }
    if (tunnel->state == TUNNEL_RESOLVING && msy_lookup_done(tunnel->lookup)) {
        tunnel_resolved(tunnel);
    }
    if (tunnel->state == TUNNEL_SENDING) {
        tunnel_send(tunnel, now_ms);
    }
    if (tunnel->state == TUNNEL_READING) {
        tunnel_read(tunnel);
    }
    if (tunnel->state < TUNNEL_OPEN && now_ms >= tunnel->start_ms + MSY_TUNNEL_MS_MAX) {
        tunnel_fail(tunnel,
                    tunnel->state == TUNNEL_READING ? "opened no tunnel" : "cannot be reached",
                    tunnel->state == TUNNEL_RESOLVING ? "no name server answers" : "timed out");
    }
    if (tunnel->state == TUNNEL_OPEN && (alone || tunnel_hears_node(tunnel))) {
        return MESHSYNC_OK;
    }
    return tunnel->state == TUNNEL_FAILED && alone ? MESHSYNC_E_UNREACHABLE : MESHSYNC_E_BUSY;
}

uint64_t msy_tunnel_due_ms(const struct msy_tunnel *tunnel)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    return tunnel->state == TUNNEL_WAITING ? tunnel->start_ms
                                           : now_ms + 1 + (now_ms - tunnel->start_ms) / 8;
}

const char *msy_tunnel_problem(const struct msy_tunnel *tunnel)
{
    return tunnel->problem;
}
