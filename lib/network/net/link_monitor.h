/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the kernel about TCP links during transfers. It knows sooner and better than heartbeats
 * whether a silent link is alive, and it knows whether its own buffers limit the speed. */
#ifndef MSY_NET_LINK_MONITOR_H
#define MSY_NET_LINK_MONITOR_H

#include "net/network.h"

enum msy_link_health {
    MSY_LINK_NO_NEWS = 0,
    MSY_LINK_CONGESTED = 1, /* It is alive but silent, or delivers a backlog. */
    MSY_LINK_ADDRESS_GONE = 2
};

/* Counters of a socket at one time. */
struct msy_tcp_sample {
    uint64_t at_ms, acked_bytes, received_bytes, send_limited_us;
};

struct msy_link_monitor {
    uint32_t looks_left;
    uint64_t read_ms;                     /* Time of the last read, or 0. */
    bool has_read;                        /* Since the last look. */
    uint32_t segments_in;                 /* At the last look. */
    uint64_t acked_bytes;                 /* At the last look. */
    uint64_t draining_bytes;              /* The unsent bytes, if others were just acknowledged. */
    struct msy_tcp_sample first;          /* The start of the current measurement of speed. */
    uint32_t limited[MSY_TCP_DIRECTIONS]; /* Consecutive measurements that a buffer has limited. */
};

/* A large read or write starts the monitor, and so does any write to a new or silent link. */
void msy_link_monitor_on_read(struct msy_link *link, size_t bytes);
void msy_link_monitor_on_write(struct msy_link *link, size_t bytes);
/* True if the machine no longer has the local address of the socket. */
bool msy_link_address_is_gone(int link_fd);
/* Looks at the link if it is monitored, and then sets net->monitor_at_ms. */
enum msy_link_health msy_link_monitor_look(struct msy_link *link, uint64_t now_ms);
/* Sets the statistics on TCP buffers. Any thread may call it. */
void msy_link_monitor_get_stats(struct msy_network *net, struct msy_mesh_stats *stats);

#endif
