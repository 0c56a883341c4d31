/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves the host names of peers asynchronously. getaddrinfo() cannot be interrupted, and can
 * block for half a minute if name servers do not answer. Each lookup therefore gets its own thread,
 * and a closing node does not wait for these threads. libuv's small thread pool is not used,
 * because the host program shares it.
 *
 * A name with several addresses, such as a Kubernetes headless service, represents several nodes.
 * Names are resolved again periodically. The mesh state machine receives all the addresses, and
 * dials them while it has few peers.
 */
#ifndef MSY_NET_DNS_H
#define MSY_NET_DNS_H

#include <netdb.h>

#include "net/address.h"
#include "net/network.h"

/* Initial interval between DNS lookups of a peer's host name, in ms. The interval doubles after
 * each lookup, and returns to this value when a peer is lost. */
#define MSY_DNS_MS_MIN 1000
/* Maximum interval between DNS lookups of a peer's host name, in ms. */
#define MSY_DNS_MS_MAX 30000
/* Maximum number of concurrent DNS lookups. */
#define MSY_DNS_LOOKUPS_MAX 16u
/* Maximum number of addresses that are used from one DNS answer. */
#define MSY_DNS_ADDRESSES_MAX 64u

/* The result of a lookup. */
struct msy_dns_result {
    char text[MESHSYNC_ADDRESS_BYTES_MAX]; /* The address that was looked up. */
    int result;                            /* Return value of getaddrinfo(). */
    struct addrinfo *found;                /* NULL on failure. The caller must call
                                              freeaddrinfo(). */
};

/* A single lookup, for any thread. `wake` is called once it is done, unless it was abandoned.
 * Returns NULL if resources are exhausted. Finishing, once done, or abandoning frees the lookup. */
struct msy_lookup *msy_lookup_start(const struct msy_address *address, void (*wake)(void *user),
                                    void *user);
bool msy_lookup_done(struct msy_lookup *lookup);
void msy_lookup_finish(struct msy_lookup *lookup, struct msy_dns_result *answer);
void msy_lookup_abandon(struct msy_lookup *lookup);

/* Call these functions on the loop thread only. */
/* Starts resolving the host of an address. Returns false if too many lookups are running or
 * resources are exhausted. */
bool msy_dns_start(struct msy_network *net, const char *text, const struct msy_address *address);
/* Takes the result of one finished lookup. Returns false if there is none. */
bool msy_dns_take(struct msy_network *net, struct msy_dns_result *answer);
/* Abandons all running lookups. Does not block. */
void msy_dns_abandon(struct msy_network *net);
/* Starts the periodic lookups, and sets net->dns_at_ms to the time of the next call. */
void msy_dns_due(struct msy_network *net);
/* Schedules the next DNS lookups early. Called when a peer is lost, because its host name may now
 * point to a new node. */
void msy_dns_soon(struct msy_network *net);

#endif
