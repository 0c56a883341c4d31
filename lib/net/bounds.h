/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds of the sockets, names and routers of a node, each with its unit and its reason. */
#ifndef MSY_NET_BOUNDS_H
#define MSY_NET_BOUNDS_H

#include "base/limits.h"

/* Links: most open sockets, including accepted ones. Further ones are closed immediately. */
#define MSY_LINKS_MAX (2 * MSY_SESSIONS_MAX)
#define MSY_LINK_BUCKETS 256u
/* Links: a link with more unsent bytes is closed; the mesh machine stops sending long before. */
#define MSY_LINK_OUT_BYTES_MAX (256u << 20)
/* Links: bytes of one read, and most reads from one link in one turn of the loop, so that no link
 * starves others. */
#define MSY_LINK_READ_BYTES (64u << 10)
#define MSY_LINK_READS_MAX 4
/* Links: longest time to connect, and to finish closing, in ms. */
#define MSY_LINK_CONNECT_MS_MAX 5000
#define MSY_LINK_LINGER_MS_MAX 1000
/* Links: longest time to look up a name before connecting, in ms. The system asks the next name
 * server after 5 s. */
#define MSY_LINK_NAME_MS_MAX 30000
/* Most listeners; most connections accepted in one turn of the loop; pause of accepting, in ms,
 * when no descriptors are left. */
#define MSY_LISTENERS_MAX 16u
#define MSY_ACCEPTS_MAX 16
#define MSY_LISTEN_PAUSE_MS 200
/* Most network interfaces that send and receive beacons. */
#define MSY_LAN_HOSTS_MAX 16u
/* Names of peers: shortest and longest time until a name is looked up again, in ms; the time
 * doubles, and begins again when a peer is lost. Then: most look-ups at the same time, and most
 * addresses used of one name. */
#define MSY_NAMES_MS_MIN 1000
#define MSY_NAMES_MS_MAX 30000
#define MSY_NAMES_AT_ONCE_MAX 16u
#define MSY_NAME_ADDRESSES_MAX 64u
/* Ports of a router: longest wait for an answer, ms; lease of a port, s; longest time until a port
 * is renewed, because a restarted router has forgotten it, ms; first wait after a failure, ms,
 * which doubles up to MSY_PORTS_LOOK_MS. */
#define MSY_PORTS_ANSWER_MS 2000
#define MSY_PORTS_LEASE_S 3600u
#define MSY_PORTS_LOOK_MS 300000u
#define MSY_PORTS_RETRY_MS_MIN 1000u
/* Mesh machine: shortest and longest wait before a restart, in ms. It waits when the store is full,
 * or when it fails again within the longest wait after its last failure, because each restart dials
 * all peers and they send everything again. The wait doubles each time. It begins with the shortest
 * again when the last machine sent changes or got changes into the store. */
#define MSY_ANEW_MS_MIN 200u
#define MSY_ANEW_MS_MAX 30000u
/* Loop: most rounds of work before the loop may handle other events. */
#define MSY_SETTLE_ROUNDS_MAX 16
/* Closing a node: longest time to say goodbye to peers, in ms. */
#define MSY_CLOSE_MS_MAX 2000
/* Cached results of verified membership proofs, 32 bytes each; a power of two. */
#define MSY_VERIFIED_SLOTS 4096u
/* Addresses kept for the next start: of peers, of this node's listeners, and those that devices
 * said they listen on. */
#define MSY_REMEMBER_PEERS_MAX 64u
#define MSY_REMEMBER_LISTENS_MAX 8u
#define MSY_REMEMBER_TOLD_MAX 128u
/* How often the node checks the machine's own addresses while a listener accepts links on all of
 * them, ms. */
#define MSY_HOSTS_MS 10000u

#endif
