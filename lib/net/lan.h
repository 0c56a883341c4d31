/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sockets for beacons on the local network (presence/beacon.c): one for IPv4 and one for IPv6.
 * Each joins a multicast group on all wanted interfaces. The node lists the interfaces again before
 * each round of beacons.
 */
#ifndef MSY_NET_LAN_H
#define MSY_NET_LAN_H

#include <net/if.h>
#include <netinet/in.h>

#include <uv.h>

#include "net/address.h"
#include "net/network.h"

union msy_lan_name {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_storage storage;
};

/* A sender of beacons: an address of this machine and its interface. */
struct msy_lan_host {
    union msy_lan_name name;
    unsigned interface;
};

struct msy_lan_socket {
    struct msy_lan *lan;
    int fd; /* -1: not used. */
    uv_poll_t poll;
    union msy_lan_name group;
    struct msy_lan_host hosts[MSY_LAN_HOSTS_MAX]; /* The hosts whose interface has joined the
                                                     group. */
    uint32_t hosts_count;
};

enum { MSY_LAN_SOCKETS = 2 };

struct msy_lan {
    struct msy_network *net; /* NULL until the loop's thread has it. */
    struct msy_lan_socket sockets[MSY_LAN_SOCKETS];
    uint32_t polls_count;           /* Open handles of libuv. */
    char only_name[IF_NAMESIZE];    /* The only interface to use, by its name */
    union msy_lan_name only;        /* or by an address; family 0 and "": all interfaces. */
    struct msy_lan_socket *sending; /* The socket whose beacon is being made. */
    const struct msy_lan_host *from;
    bool due; /* The mesh machine asked for beacons. */
};

/* Opens the sockets and binds them to the port of their group. For group see meshsync_node_lan().
 * E_INVALID, E_RESOURCE. */
meshsync_status msy_lan_bind(struct msy_alloc *alloc, const char *group, const char *interface,
                             struct msy_lan **lan, meshsync_error *error);
/* Closes the sockets again, before the loop uses them. */
void msy_lan_drop(struct msy_alloc *alloc, struct msy_lan *lan);
/* On the loop's thread. */
bool msy_lan_open(struct msy_network *net, struct msy_lan *lan);
/* Lists the hosts that send the beacons which are due. */
void msy_lan_look(struct msy_lan *lan);
/* Asks the mesh machine for the beacon of a host by its index. msy_lan_send() must send it before
 * the next one is asked for. False after the last. */
bool msy_lan_ask(struct msy_network *net, uint32_t index);
void msy_lan_send(const struct msy_lan *lan, meshsync_bytes bytes);
void msy_lan_close(struct msy_network *net);

#endif
