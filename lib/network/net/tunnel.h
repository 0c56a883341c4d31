/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects to a peer or a relay through a proxy, while the caller may try to connect directly.
 *
 *    WAITING --> RESOLVING --> SENDING --> READING --> OPEN     (each may lead to FAILED)
 *
 * No call blocks. The caller steps the tunnel on a timer, so that the event loop and the threads
 * that dial relays share this code. The interval is an eighth of the time spent so far.
 */
#ifndef MSY_NET_TUNNEL_H
#define MSY_NET_TUNNEL_H

#include "net/proxy.h"

/* Head start of a direct connection over a tunnel, in ms. It exceeds most round trips. */
#define MSY_TUNNEL_DELAY_MS 500
/* Time for a proxy to open a tunnel, in ms. The proxy must resolve a name and connect. */
#define MSY_TUNNEL_MS_MAX 10000
/* Time after which the next address of a proxy is tried, if it has one, in ms. */
#define MSY_TUNNEL_CONNECT_MS_MAX 2000

struct msy_tunnel; /* Opaque. */

/* Borrows `proxy`. Returns NULL if out of memory. */
struct msy_tunnel *msy_tunnel_new(struct msy_alloc *alloc, const struct msy_proxy *proxy,
                                  const struct msy_address *to);
/* Frees *tunnel, which may be NULL, and sets it to NULL. */
void msy_tunnel_free(struct msy_tunnel **tunnel);
/* Returns OK if the caller should take the socket, E_UNREACHABLE, or E_BUSY. `alone` means that a
 * direct connection has failed or is not tried. Until then, the tunnel never reports a failure, and
 * succeeds only once a node speaks through it: a proxy may accept a request and then demand TLS. */
meshsync_status msy_tunnel_step(struct msy_tunnel *tunnel, bool alone);
/* Returns the monotonic time of the next step. */
uint64_t msy_tunnel_due_ms(const struct msy_tunnel *tunnel);
int msy_tunnel_take_socket(struct msy_tunnel *tunnel);
/* Returns the cause of E_UNREACHABLE. It has no credentials, and no text from the proxy. */
const char *msy_tunnel_problem(const struct msy_tunnel *tunnel);

#endif
