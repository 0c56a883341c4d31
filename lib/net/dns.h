/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks up the host names of peers. The system's look-up can block for half a minute when name
 * servers do not answer, and cannot be interrupted. So each name gets its own thread, and a closing
 * node does not wait for these threads. libuv's thread pool is not used, because the host program
 * shares its few threads. Names with several addresses, such as a Kubernetes headless service,
 * stand for several nodes. They are looked up again regularly, and the mesh machine gets each
 * address and dials it while it has few peers.
 */
#ifndef MSY_NET_DNS_H
#define MSY_NET_DNS_H

#include <netdb.h>

#include "net/address.h"
#include "net/network.h"

/* The answer to a look-up. */
struct msy_named {
    char text[MESHSYNC_ADDRESS_BYTES_MAX]; /* What was asked for. */
    int result;                            /* Of getaddrinfo. */
    struct addrinfo *found;                /* To be freed by freeaddrinfo(); NULL: none. */
};

/* On the loop's thread. */
/* Begins to look up the host of text. False: too many look-ups are running. */
bool msy_names_ask(struct msy_network *net, const char *text, const struct msy_address *address);
/* Takes an answer that has arrived. False: there is none. */
bool msy_names_take(struct msy_network *net, struct msy_named *named);
/* Abandons all running look-ups. Does not block. */
void msy_names_leave(struct msy_network *net);
/* Looks up the names that are due, and sets net->names_at_ms to the time of the next call. */
void msy_names_due(struct msy_network *net);
/* Looks up names again soon, because a peer was lost and its name may already lead to a new
 * node. */
void msy_names_soon(struct msy_network *net);

#endif
