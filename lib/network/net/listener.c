/* SPDX-License-Identifier: Apache-2.0 */
/* Binds listening sockets and accepts incoming connections on the event loop. */
#include "net/listener.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/error.h"
#include "net/link_socket.h"
#include "net/local_addresses.h"
#include "system/clock.h"

/* Removes a stale Unix socket file, that is, one on which no process is listening. */
static void listener_clear_path(const struct msy_address *address)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    if (connect(fd, (const struct sockaddr *)&address->sockaddr, address->sockaddr_len) != 0 &&
        errno == ECONNREFUSED) {
        (void)unlink(address->host); /* If this fails, binding reports it. */
    }
    (void)close(fd);
}

meshsync_status msy_listener_bind(struct msy_address *address, int *fd, meshsync_error *error)
{
    const int one = 1;
    const int zero = 0;
    struct sockaddr *sockaddr = (struct sockaddr *)&address->sockaddr;
    if (address->is_unix) {
        listener_clear_path(address);
    }
    *fd = socket(sockaddr->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (*fd < 0) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "listen: socket");
    }
    msy_inherit_register(*fd); /* Register the socket for closing in child processes now, because a
                                  fork may happen at any time. */
    /* Errors in the next two calls do not matter. Without SO_REUSEADDR, a restarted node merely has
     * to wait for its port. IPV6_V6ONLY is off by default. */
    (void)setsockopt(*fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (sockaddr->sa_family == AF_INET6) {
        (void)setsockopt(*fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof zero);
    }
    if (bind(*fd, sockaddr, address->sockaddr_len) == 0 && listen(*fd, SOMAXCONN) == 0) {
        return MESHSYNC_OK;
    }
    int reason = errno;
    meshsync_status status =
        address->is_unix
            ? msy_fail_errno(error, MESHSYNC_E_RESOURCE, reason, "listen on %.120s", address->host)
            : msy_fail_errno(error, MESHSYNC_E_RESOURCE, reason, "listen on %.120s, port %u",
                             address->host, (unsigned)address->port);
    msy_inherit_close(*fd);
    *fd = -1;
    return status;
}

static void listener_polled(uv_poll_t *poll, int status, int events)
{
    struct msy_listener *listener = (struct msy_listener *)poll->data;
    struct msy_network *net = listener->net;
    bool pause = status < 0;
    (void)events;
    for (int i = 0; i < MSY_ACCEPTS_MAX && !pause; i++) {
        struct sockaddr_storage from = {0};
        socklen_t from_len = sizeof from;
        int fd = accept4(listener->fd, (struct sockaddr *)&from, &from_len,
                         SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            msy_link_accept(net, fd, &from, from_len);
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            /* Pending connections stay in the backlog. Retrying immediately would only waste CPU
             * time. */
            pause = true;
        } else if (errno != EINTR && errno != ECONNABORTED) {
            break;
        }
    }
    if (pause) {
        msy_log_write(net->port.log, MSY_LOG_WARN, "network",
                      "out of descriptors; not accepting for %d ms: raise ulimit -n",
                      MSY_LISTEN_PAUSE_MS);
        (void)uv_poll_stop(&listener->poll);
        listener->resume_at_ms = msy_clock_mono_ms() + MSY_LISTEN_PAUSE_MS;
    }
    msy_network_due(net);
}

bool msy_listener_open(struct msy_network *net, int fd)
{
    struct msy_listener *listener =
        (struct msy_listener *)msy_new(net->port.alloc, sizeof *listener);
    struct sockaddr_storage bound = {0};
    socklen_t bound_len = sizeof bound;
    char text[MESHSYNC_ADDRESS_BYTES_MAX] = "";
    if (listener == NULL || uv_poll_init_socket(net->loop, &listener->poll, fd) != 0) {
        msy_free(net->port.alloc, listener, sizeof *listener);
        msy_inherit_close(fd);
        return false;
    }
    listener->net = net;
    listener->fd = fd;
    listener->poll.data = listener;
    if (getsockname(fd, (struct sockaddr *)&bound, &bound_len) == 0 && bound.ss_family == AF_UNIX) {
        msy_address_format((const struct sockaddr *)&bound, bound_len, text);
        (void)snprintf(listener->unix_path, sizeof listener->unix_path, "%s",
                       text + sizeof "unix:" - 1);
    }
    listener->next = net->listeners;
    net->listeners = listener;
    net->listeners_count += 1;
    net->local_at_ms = msy_clock_mono_ms() + MSY_LOCAL_ADDRESSES_MS;
    net->handles += 1;
    net->armed = true;
    (void)uv_poll_start(&listener->poll, UV_READABLE, listener_polled); /* This call fails only for
                                                                           invalid flags. */
    return true;
}

static void listener_closed(uv_handle_t *handle)
{
    struct msy_listener *listener = (struct msy_listener *)handle->data;
    struct msy_network *net = listener->net;
    msy_free(net->port.alloc, listener, sizeof *listener);
    msy_network_handle_gone(net);
}

void msy_listener_close_all(struct msy_network *net)
{
    while (net->listeners != NULL) {
        struct msy_listener *listener = net->listeners;
        net->listeners = listener->next;
        net->listeners_count -= 1;
        uv_close((uv_handle_t *)&listener->poll, listener_closed);
        (void)shutdown(listener->fd, SHUT_RDWR); /* A child's copy would keep the address. */
        msy_inherit_close(listener->fd);
        if (listener->unix_path[0] != '\0') {
            /* If this fails, the next listener on this path removes the file. */
            (void)unlink(listener->unix_path);
        }
    }
}

uint64_t msy_listener_deadlines(struct msy_network *net, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (struct msy_listener *at = net->listeners; at != NULL; at = at->next) {
        if (at->resume_at_ms != 0 && at->resume_at_ms <= now_ms) {
            at->resume_at_ms = 0;
            net->armed = true;
            (void)uv_poll_start(&at->poll, UV_READABLE, listener_polled);
        } else if (at->resume_at_ms != 0 && at->resume_at_ms < next_ms) {
            next_ms = at->resume_at_ms;
        }
    }
    return next_ms;
}
