/* SPDX-License-Identifier: Apache-2.0 */
/* Listening sockets, which accept incoming links. */
#ifndef MSY_NET_LISTENER_H
#define MSY_NET_LISTENER_H

#include "net/address.h"
#include "net/network.h"

/* Maximum number of connections that a listener accepts per loop iteration. */
#define MSY_ACCEPTS_MAX 16
/* Time for which a listener stops accepting when file descriptors run out, in ms. */
#define MSY_LISTEN_PAUSE_MS 200

struct msy_listener {
    struct msy_listener *next;
    struct msy_network *net;
    int fd;
    uv_poll_t poll;
    uint64_t resume_at_ms;                      /* When to resume accepting, or 0 if not paused. */
    char unix_path[MESHSYNC_ADDRESS_BYTES_MAX]; /* Unix socket to unlink on close, or "". */
};

/* Creates a listening socket. May be called on any thread. Returns E_RESOURCE on failure. */
meshsync_status msy_listener_bind(struct msy_address *address, int *fd, meshsync_error *error);
/* Starts accepting links on a socket, and takes ownership of the socket. Returns false if memory or
 * descriptors run out. */
bool msy_listener_open(struct msy_network *net, int fd);
void msy_listener_close_all(struct msy_network *net);
uint64_t msy_listener_deadlines(struct msy_network *net, uint64_t now_ms);

#endif
