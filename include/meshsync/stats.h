/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file stats.h
 * @brief Counters and gauges that describe a node's activity.
 *
 * Threads: the function in this header may be called from any thread.
 */
#ifndef MESHSYNC_STATS_H
#define MESHSYNC_STATS_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/**
 * The reason why a node has paused sending changes. A paused node still advertises which changes it
 * has, and still accepts changes.
 */
typedef enum meshsync_paused {
    MESHSYNC_PAUSED_NOT = 0,  /**< Sending is not paused. */
    MESHSYNC_PAUSED_HOUR = 1, /**< options.send_hours excludes the current hour. */
    MESHSYNC_PAUSED_DAY = 2   /**< Today's budget, options.send_day_bytes, is used up. */
} meshsync_paused;

/**
 * The table of all node statistics, as X(name, kind, description). A TOTAL is a counter that starts
 * at 0 when the node is opened. A NOW is a gauge. New statistics are added at the end.
 */
#define MESHSYNC_STATS_MAP(X)                                                                      \
    X(changes_local, TOTAL, "changes committed by this node")                                      \
    X(changes_in, TOTAL, "changes accepted from peers")                                            \
    X(changes_out, TOTAL, "changes sent to peers")                                                 \
    X(changes_duplicate, TOTAL, "received changes that this node already had")                     \
    X(changes_rejected, TOTAL, "received changes rejected as malformed or forged")                 \
    X(changes_pending, NOW, "changes waiting for a dependency, signature or admission")            \
    X(changes_held, NOW, "changes held back for a timestamp in the future")                        \
    X(ops_local, TOTAL, "ops committed by this node")                                              \
    X(ops_in, TOTAL, "ops accepted from peers")                                                    \
    X(conflicts, TOTAL, "ops that left more than one sibling at their path")                       \
    X(commits, TOTAL, "store transactions committed")                                              \
    X(bytes_in, TOTAL, "bytes received from the network")                                          \
    X(bytes_out, TOTAL, "bytes sent to the network")                                               \
    X(sessions, NOW, "open sessions with peers")                                                   \
    X(handshakes_failed, TOTAL, "connections that failed to authenticate")                         \
    X(alarms, TOTAL, "alarms raised, such as for corruption or a digest mismatch")                 \
    X(store_map_bytes, NOW, "address space reserved for the store")                                \
    X(store_used_bytes, NOW, "bytes that the store uses on disk")                                  \
    X(store_bytes_max, NOW, "size limit of the store on disk")                                     \
    X(store_readers, NOW, "reader slots in use by all processes")                                  \
    X(snapshot_oldest_ms, NOW, "age of this node's oldest open snapshot")                          \
    X(memory_bytes, NOW, "bytes allocated through the node's allocator")                           \
    X(lsn, NOW, "log sequence number (LSN) of the last change")                                    \
    X(day_bytes_out, NOW, "bytes of changes sent on the latest UTC day with any sent")             \
    X(paused, NOW, "why sending is paused (enum meshsync_paused), or 0")                           \
    X(held_until_ms, NOW, "Unix time when the last held change will be accepted, or 0")            \
    X(snapshots_held, NOW, "snapshots that meshsync_snapshot_hold() keeps from expiring")          \
    X(damage, TOTAL, "times that damaged data was found in the store or in a stored file")         \
    X(changes_damaged, NOW, "damaged changes that wait for a good copy from a peer")               \
    X(metered, NOW, "which changes sync automatically (enum meshsync_metered), or 0 for all")      \
    X(rate_limit_bytes, NOW, "bytes per second that the rate limits allow for one peer, or 0")     \
    X(transfer_idle_ms, NOW, "time since a transfer last made progress, or 0 if none ever has")    \
    X(tcp_send_limit_bytes, NOW, "TCP send buffer that recently limited a transfer, or 0")         \
    X(tcp_receive_limit_bytes, NOW, "TCP receive buffer that recently limited a transfer, or 0")

/** The statistics listed in MESHSYNC_STATS_MAP, each as a uint64_t. */
typedef struct meshsync_stats {
    size_t size; /**< Set this to sizeof(meshsync_stats). */
#define MESHSYNC_STATS_MEMBER(name, kind, words) uint64_t name;
    MESHSYNC_STATS_MAP(MESHSYNC_STATS_MEMBER)
#undef MESHSYNC_STATS_MEMBER
} meshsync_stats;

/**
 * Get the statistics of a node. The members may be sampled at slightly different times.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  stats->size is not set.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_stats(meshsync_node *node,
                                                                    meshsync_stats *stats);

MESHSYNC_END_DECLS

#endif
