/* SPDX-License-Identifier: Apache-2.0 */
/* Limits and timeouts for a node's sockets, DNS lookups and port mappings. */
#ifndef MSY_NET_BOUNDS_H
#define MSY_NET_BOUNDS_H

#include "base/limits.h"

/* Maximum number of open links, including accepted ones. Further connections are closed
 * immediately. */
#define MSY_LINKS_MAX (2 * MSY_SESSIONS_MAX)
#define MSY_LINK_BUCKETS 256u
/* A link with more unsent bytes is closed. The mesh state machine stops sending long before
 * that. */
#define MSY_LINK_OUT_BYTES_MAX (256u << 20)
/* Size of one read, and maximum reads per link in one loop iteration, so that no link starves the
 * others. */
#define MSY_LINK_READ_BYTES (64u << 10)
#define MSY_LINK_READS_MAX 4
/* Timeouts for connecting a link and for closing it gracefully, in ms. */
#define MSY_LINK_CONNECT_MS_MAX 5000
#define MSY_LINK_LINGER_MS_MAX 1000
/* Timeout for the DNS lookup before connecting, in ms. The system resolver tries the next name
 * server after 5 s. */
#define MSY_LINK_DNS_MS_MAX 30000
/* Maximum number of listeners, and of connections accepted per loop iteration. When file
 * descriptors run out, accepting pauses for MSY_LISTEN_PAUSE_MS. */
#define MSY_LISTENERS_MAX 16u
#define MSY_ACCEPTS_MAX 16
#define MSY_LISTEN_PAUSE_MS 200
/* Maximum number of interface addresses per IP version that send and receive beacons. */
#define MSY_LAN_HOSTS_MAX 16u
/* Minimum and maximum interval between DNS lookups of a peer's host name, in ms. The interval
 * doubles each time, and is reset when a peer is lost. The other two limits are the number of
 * concurrent lookups and the number of addresses used per name. */
#define MSY_DNS_MS_MIN 1000
#define MSY_DNS_MS_MAX 30000
#define MSY_DNS_LOOKUPS_MAX 16u
#define MSY_DNS_ADDRESSES_MAX 64u
/* Port mapping: the timeout for a router's reply, the requested lease, the longest renewal interval
 * and the first retry delay. Mappings are renewed well before the lease ends, because a router
 * loses them when it restarts. The retry delay doubles up to MSY_PORTS_RENEW_MS. */
#define MSY_PORTS_ANSWER_MS 2000
#define MSY_PORTS_LEASE_S 3600u
#define MSY_PORTS_RENEW_MS 300000u
#define MSY_PORTS_RETRY_MS_MIN 1000u
/*
 * Minimum and maximum backoff around a restart of the mesh state machine, in ms. Backoff is needed
 * because each restart redials all peers, which then resend their data. A repeated failure within
 * the maximum delays the restart, and a full store delays only the intake of changes. The delay
 * doubles each time. The failure backoff is reset if the previous instance sent or stored changes.
 */
#define MSY_RESTART_MS_MIN 200u
#define MSY_RESTART_MS_MAX 30000u
/* Maximum rounds of work before the loop handles other events. */
#define MSY_SETTLE_ROUNDS_MAX 16
/* Maximum time that a closing node spends on shutting down its sessions, in ms. */
#define MSY_CLOSE_MS_MAX 2000
/* Slots in the cache of verified membership proofs, 32 bytes each. Must be a power of two. */
#define MSY_SIG_CACHE_SLOTS 4096u
/* Maximum number of addresses saved for the next run: dialled peers, this node's listeners, and
 * addresses that devices advertised. */
#define MSY_ADDRFILE_PEERS_MAX 64u
#define MSY_ADDRFILE_LISTENS_MAX 8u
#define MSY_ADDRFILE_ADVERTISED_MAX 128u
/* Interval for checking the local addresses while a listener is bound to a wildcard address, in
 * ms. */
#define MSY_LOCAL_ADDRESSES_MS 10000u

#endif
