/* SPDX-License-Identifier: Apache-2.0 */
/* The multicast sockets for LAN discovery (presence/lan_beacon.c), one for IPv4 and one for IPv6.
 * Each socket joins its multicast group on all selected interfaces. The interfaces are enumerated
 * again before each round of beacons. */
#ifndef MSY_NET_LAN_MULTICAST_H
#define MSY_NET_LAN_MULTICAST_H

#include <net/if.h>
#include <netinet/in.h>

#include <uv.h>

#include "net/address.h"
#include "net/network.h"

/* Maximum number of interface addresses per IP version that send and receive beacons. */
#define MSY_LAN_HOSTS_MAX 16u

union msy_lan_name {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_storage storage;
};

/* A source of beacons: a local address and its interface. */
struct msy_lan_host {
    union msy_lan_name name;
    unsigned interface;
};

struct msy_lan_socket {
    struct msy_lan *lan;
    int fd; /* -1 if the socket is unused. */
    uv_poll_t poll;
    union msy_lan_name group;
    struct msy_lan_host hosts[MSY_LAN_HOSTS_MAX]; /* Addresses whose interface has joined the
                                                     group. */
    uint32_t hosts_count;
};

enum { MSY_LAN_SOCKETS = 2 };

struct msy_lan {
    struct msy_network *net; /* NULL until the sockets are handed to the event loop thread. */
    struct msy_lan_socket sockets[MSY_LAN_SOCKETS];
    uint32_t polls_count;           /* Number of open libuv handles. */
    char only_name[IF_NAMESIZE];    /* Name of the only interface to use, or "". */
    union msy_lan_name only;        /* Address of the only interface to use, or family 0. */
    struct msy_lan_socket *sending; /* The socket whose beacon is being built. */
    const struct msy_lan_host *from;
    bool due; /* True if the mesh state machine has requested that beacons be sent. */
};

/* Opens the sockets and binds each to the port of its multicast group. See meshsync_node_lan() for
 * `group`. Fails with E_INVALID, E_RESOURCE or E_NO_MEMORY. */
meshsync_status msy_lan_bind(struct msy_alloc *alloc, const char *group, const char *interface,
                             struct msy_lan **lan, meshsync_error *error);
/* Closes the sockets and frees `lan`. Use this only if msy_lan_open() was not called or has
 * failed. */
void msy_lan_drop(struct msy_alloc *alloc, struct msy_lan *lan);
/* Call the remaining functions on the loop thread only. */
bool msy_lan_open(struct msy_network *net, struct msy_lan *lan);
/* Refreshes the list of local addresses for a round of beacons. */
void msy_lan_refresh(struct msy_lan *lan);
/* Asks the mesh state machine to build a beacon for the local address at `index`. The beacon must
 * be sent with msy_lan_send() before the next call. Returns false if `index` is past the last
 * address. */
bool msy_lan_ask(struct msy_network *net, uint32_t index);
void msy_lan_send(const struct msy_lan *lan, meshsync_bytes bytes);
void msy_lan_close(struct msy_network *net);

#endif
