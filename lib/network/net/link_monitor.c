/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps congested links alive, ends those whose local address is gone, and finds out when a TCP
 * buffer limits a transfer. */
#include "net/link_monitor.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <unistd.h>

#include "net/link_socket.h"
#include "system/clock.h"

enum {
    MONITOR_LOOK_MS = 1000,
    MONITOR_LOOKS = 20,           /* After the last large read or write. */
    MONITOR_SILENT_MS = 3000,     /* Longer than the default interval of heartbeats. */
    MONITOR_SILENT_LOOKS = 3,     /* After a write to a link that has been silent for so long. */
    MONITOR_BYTES_MIN = 500,      /* Less than a full packet, and more than a heartbeat. */
    MONITOR_RTT_US_MIN = 2000,    /* On a shorter path, the processor is the limit. */
    MONITOR_ROUND_TRIPS = 3,      /* The shortest measurement. A limited sender sends in bursts. */
    MONITOR_EVIDENCE = 2,         /* Consecutive measurements that show a limit. */
    MONITOR_REMEMBER_MS = 600000, /* Long enough to ask why a transfer was slow. */
};

static void monitor_start(struct msy_link *link, uint32_t looks)
{
    link->monitor.looks_left = looks > link->monitor.looks_left ? looks : link->monitor.looks_left;
    if (link->net->monitor_at_ms == UINT64_MAX) {
        link->net->monitor_at_ms = msy_clock_mono_ms() + MONITOR_LOOK_MS;
    }
}

void msy_link_monitor_on_read(struct msy_link *link, size_t bytes)
{
    link->monitor.has_read = true;
    link->monitor.read_ms = msy_clock_mono_ms();
    if (bytes >= MONITOR_BYTES_MIN) {
        monitor_start(link, MONITOR_LOOKS);
    }
}

void msy_link_monitor_on_write(struct msy_link *link, size_t bytes)
{
    if (bytes >= MONITOR_BYTES_MIN) {
        monitor_start(link, MONITOR_LOOKS);
    } else if (msy_clock_mono_ms() - link->monitor.read_ms >= MONITOR_SILENT_MS) {
        monitor_start(link, MONITOR_SILENT_LOOKS);
    }
}

/* ---- Liveness ---- */

bool msy_link_address_is_gone(int link_fd)
{
    struct msy_address own = {.sockaddr_len = sizeof own.sockaddr};
    if (getsockname(link_fd, (struct sockaddr *)&own.sockaddr, &own.sockaddr_len) != 0 ||
        own.sockaddr.ss_family == AF_UNIX) {
        return false;
    }
    msy_address_set_port(&own, 0);
    const int fd = socket(own.sockaddr.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    if (own.sockaddr.ss_family == AF_INET6) { /* The address may be a mapped IPv4 address. */
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
    }
    const bool gone = bind(fd, (const struct sockaddr *)&own.sockaddr, own.sockaddr_len) != 0 &&
                      errno == EADDRNOTAVAIL;
    (void)close(fd);
    return gone;
}

/* True if segments arrive behind a lost one, or a retransmission cannot be here yet. */
static bool monitor_is_alive(const struct msy_link_monitor *monitor,
                             const struct msy_tcp_info *info)
{
    return info->segments_in != monitor->segments_in || info->silent_ms < info->rtt_us / 1000 * 2;
}

/* ---- Buffers ---- */

/* Returns the size up to which the kernel grows a buffer, or UINT64_MAX if it does not say. */
static uint64_t monitor_buffer_max(enum msy_tcp_direction direction)
{
    char text[64] = "";
    const int fd = open(direction == MSY_TCP_SEND ? "/proc/sys/net/ipv4/tcp_wmem"
                                                  : "/proc/sys/net/ipv4/tcp_rmem",
                        O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return UINT64_MAX;
    }
    const char *last = read(fd, text, sizeof text - 1) > 0 ? strrchr(text, '\t') : NULL;
    (void)close(fd);
    return last != NULL ? strtoull(last, NULL, 10) : UINT64_MAX;
}

/* `trip_bytes` crossed the link in each round trip, or is 0 if something else was the limit. The
 * kernel spends up to half of a buffer on bookkeeping. */
static void monitor_weigh(struct msy_link *link, enum msy_tcp_direction direction,
                          uint64_t trip_bytes)
{
    int size = 0;
    socklen_t len = sizeof size;
    uint32_t *count = &link->monitor.limited[direction];
    const bool limited =
        trip_bytes > 0 &&
        getsockopt(link->fd, SOL_SOCKET, direction == MSY_TCP_SEND ? SO_SNDBUF : SO_RCVBUF, &size,
                   &len) == 0 &&
        trip_bytes >= (uint64_t)size / 4 && (uint64_t)size >= monitor_buffer_max(direction);
    *count = limited ? *count + 1 : 0;
    if (*count >= MONITOR_EVIDENCE) {
        atomic_store(&link->net->tcp_limits[direction].bytes, (uint64_t)size);
        atomic_store(&link->net->tcp_limits[direction].until_ms,
                     msy_clock_mono_ms() + MONITOR_REMEMBER_MS);
    }
}

static void monitor_measure(struct msy_link *link, const struct msy_tcp_info *info, uint64_t now_ms)
{
    const struct msy_tcp_sample first = link->monitor.first;
    const uint64_t spent_us = (now_ms - first.at_ms) * 1000;
    const uint64_t trip_us = info->rtt_min_us;
    if (trip_us < MONITOR_RTT_US_MIN || spent_us < MONITOR_ROUND_TRIPS * trip_us) {
        return;
    }
    link->monitor.first = (struct msy_tcp_sample){now_ms, info->acked_bytes, info->received_bytes,
                                                  info->send_limited_us};
    const uint64_t sent = (info->acked_bytes - first.acked_bytes) * trip_us / spent_us;
    const uint64_t received = (info->received_bytes - first.received_bytes) * trip_us / spent_us;
    /* A queue in the network shows that the link is full, so larger buffers would not help. */
    const bool queues = info->rtt_us > trip_us * 5 / 4;
    const bool starved = info->send_limited_us - first.send_limited_us >= spent_us / 5;
    monitor_weigh(link, MSY_TCP_SEND, starved && !queues ? sent : 0);
    monitor_weigh(link, MSY_TCP_RECEIVE,
                  received >= info->window_bytes / 4 * 3 && !queues ? received : 0);
}

/* A limit that has been raised since is not reported. */
static uint64_t monitor_limit(struct msy_network *net, enum msy_tcp_direction direction)
{
    const uint64_t bytes = atomic_load(&net->tcp_limits[direction].bytes);
    return bytes != 0 && msy_clock_mono_ms() < atomic_load(&net->tcp_limits[direction].until_ms) &&
                   bytes >= monitor_buffer_max(direction)
               ? bytes
               : 0;
}

void msy_link_monitor_get_stats(struct msy_network *net, struct msy_mesh_stats *stats)
{
    stats->tcp_send_limit_bytes = monitor_limit(net, MSY_TCP_SEND);
    stats->tcp_receive_limit_bytes = monitor_limit(net, MSY_TCP_RECEIVE);
}

/* ---- One look ---- */

enum msy_link_health msy_link_monitor_look(struct msy_link *link, uint64_t now_ms)
{
    struct msy_link_monitor *monitor = &link->monitor;
    enum msy_link_health health = MSY_LINK_NO_NEWS;
    struct msy_tcp_info info;
    if (monitor->looks_left == 0 || link->closing || link->failed ||
        !msy_tcp_info_get(link->fd, &info)) {
        return health;
    }
    /* The peer's kernel also acknowledges the heartbeats to a frozen peer, so only a backlog counts
     * as progress. */
    monitor->draining_bytes = info.acked_bytes != monitor->acked_bytes ? info.unsent_bytes : 0;
    if (info.silent_ms >= MONITOR_LOOK_MS / 2 && msy_link_address_is_gone(link->fd)) {
        health = MSY_LINK_ADDRESS_GONE;
    } else if (!link->net->paused && (monitor->draining_bytes > 0 ||
                                      (!monitor->has_read && monitor_is_alive(monitor, &info)))) {
        health = MSY_LINK_CONGESTED;
    } else if (!monitor->has_read || info.rtt_us / 1000 < MONITOR_SILENT_MS) {
        monitor->looks_left -= 1; /* A link with a long queue stays monitored while it answers. */
    }
    link->net->monitor_at_ms = now_ms + MONITOR_LOOK_MS;
    monitor->has_read = false;
    monitor->segments_in = info.segments_in;
    monitor->acked_bytes = info.acked_bytes;
    monitor_measure(link, &info, now_ms);
    return health;
}
