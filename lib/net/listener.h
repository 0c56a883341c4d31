/* SPDX-License-Identifier: Apache-2.0 */
/* Listeners: sockets that accept links. */
#ifndef MSY_NET_LISTENER_H
#define MSY_NET_LISTENER_H

#include "net/address.h"
#include "net/network.h"

struct msy_listener {
    struct msy_listener *next;
    struct msy_network *net;
    int fd;
    uv_poll_t poll;
    uint64_t resume_at_ms;                      /* When to accept again; 0: accepting now. */
    char unix_path[MESHSYNC_ADDRESS_BYTES_MAX]; /* Path of the Unix socket to remove at the end, or
                                                   "". */
};

/* Makes a listening socket. May run on any thread. E_INVALID, E_RESOURCE. */
meshsync_status msy_listener_bind(struct msy_address *address, int *fd, meshsync_error *error);
/* Begins to accept links on a socket, and takes ownership of the socket. False: no memory or
 * descriptors. */
bool msy_listener_open(struct msy_network *net, int fd);
void msy_listener_close_all(struct msy_network *net);
uint64_t msy_listener_deadlines(struct msy_network *net, uint64_t now_ms);

#endif
