/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file stats.h
 * @brief What a node counts and measures of itself.
 *
 * Threads: any function here may be called from any thread.
 */
#ifndef MESHSYNC_STATS_H
#define MESHSYNC_STATS_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/**
 * Why a node sends no changes now. It still tells peers which changes it holds, and accepts
 * changes.
 */
typedef enum meshsync_paused {
    MESHSYNC_PAUSED_NOT = 0,  /**< The node sends changes. */
    MESHSYNC_PAUSED_HOUR = 1, /**< options.send_hours excludes this hour. */
    MESHSYNC_PAUSED_DAY = 2   /**< options.send_day_bytes were sent today. */
} meshsync_paused;

/**
 * Every statistic of a node: X(name, kind, words). TOTAL: counted since the node was opened. NOW: a
 * current value. New ones are added at the end.
 */
#define MESHSYNC_STATS_MAP(X)                                                                      \
    X(changes_local, TOTAL, "changes committed here")                                              \
    X(changes_in, TOTAL, "changes accepted from peers")                                            \
    X(changes_out, TOTAL, "changes sent to peers")                                                 \
    X(changes_duplicate, TOTAL, "received changes that this node had already")                     \
    X(changes_rejected, TOTAL, "received changes refused as malformed or forged")                  \
    X(changes_pending, NOW, "changes that wait for their causes or a proof")                       \
    X(changes_held, NOW, "changes held back because their stamp is in the future")                 \
    X(ops_local, TOTAL, "ops committed here")                                                      \
    X(ops_in, TOTAL, "ops accepted from peers")                                                    \
    X(conflicts, TOTAL, "ops that left more than one sibling at their path")                       \
    X(commits, TOTAL, "store transactions")                                                        \
    X(bytes_in, TOTAL, "bytes received from the network")                                          \
    X(bytes_out, TOTAL, "bytes sent to the network")                                               \
    X(sessions, NOW, "peers in session")                                                           \
    X(handshakes_failed, TOTAL, "connections that did not authenticate")                           \
    X(alarms, TOTAL, "damaged records, and digests that differed at equal versions")               \
    X(store_map_bytes, NOW, "address space reserved for the store")                                \
    X(store_used_bytes, NOW, "bytes that the store uses on disk")                                  \
    X(store_bytes_max, NOW, "limit of the store on disk")                                          \
    X(store_readers, NOW, "reader slots that all processes use")                                   \
    X(snapshot_oldest_ms, NOW, "age of this node's oldest open snapshot")                          \
    X(memory_bytes, NOW, "allocated through the node's allocator")                                 \
    X(lsn, NOW, "number of the last change in the log")                                            \
    X(day_bytes_out, NOW, "bytes of changes sent on the UTC day on which the last one was sent")   \
    X(paused, NOW, "0, or why no changes are sent: enum meshsync_paused")                          \
    X(held_until_ms, NOW, "Unix ms when the last held change will be accepted; 0: none is held")   \
    X(snapshots_held, NOW, "snapshots that do not expire, by meshsync_snapshot_hold()")

/** The statistics of MESHSYNC_STATS_MAP, each a uint64_t. Set size first. */
typedef struct meshsync_stats {
    size_t size; /**< sizeof(meshsync_stats), set by the caller. */
#define MESHSYNC_STATS_MEMBER(name, kind, words) uint64_t name;
    MESHSYNC_STATS_MAP(MESHSYNC_STATS_MEMBER)
#undef MESHSYNC_STATS_MEMBER
} meshsync_stats;

/**
 * Get the statistics of a node. Its members may be from slightly different moments.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  size is 0.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_stats(meshsync_node *node,
                                                                    meshsync_stats *stats);

MESHSYNC_END_DECLS

#endif
