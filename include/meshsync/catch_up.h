/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file catch_up.h
 * @brief Whether a node has caught up since it joined a space, was restored or was repaired.
 *
 * Each of these events leaves a gap: other members may have changes that this node lacks, even
 * changes of its own. Until the node has caught up, a missing value or change proves nothing.
 *
 * A node catches up by receiving everything that a peer, a relay's mailbox or the creator of a
 * bundle had. An empty mailbox and a bundle from before the gap do not count. A member that has a
 * gap itself counts only together with all other members. The state survives restarts.
 */
#ifndef MESHSYNC_CATCH_UP_H
#define MESHSYNC_CATCH_UP_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The event that left a gap in a node's history of a space. */
typedef enum meshsync_gap {
    MESHSYNC_GAP_NONE = 0,     /**< None is recorded, as in a space that this node created. */
    MESHSYNC_GAP_JOINED = 1,   /**< A first join. Any first sync closes this gap. */
    MESHSYNC_GAP_REJOINED = 2, /**< A join after leaving the space. */
    MESHSYNC_GAP_RESTORED = 3, /**< A restore from a backup, or a join after one. */
    MESHSYNC_GAP_REPAIRED = 4  /**< A repair that lost changes, or a join after one. */
} meshsync_gap;

/** How a node has caught up. */
typedef enum meshsync_route {
    MESHSYNC_ROUTE_NONE = 0,    /**< No gap has closed. */
    MESHSYNC_ROUTE_PEER = 1,    /**< In a session, also with a hub. */
    MESHSYNC_ROUTE_RELAY = 2,   /**< By reading the space's mailbox. */
    MESHSYNC_ROUTE_BUNDLE = 3,  /**< By applying a bundle. */
    MESHSYNC_ROUTE_ALONE = 4,   /**< The node knows of no member or relay that could have more. */
    MESHSYNC_ROUTE_ASSUMED = 5, /**< By meshsync_space_assume_caught_up(). */
    MESHSYNC_ROUTE_STORAGE = 6  /**< By reading the space's storage. Since 0.5. */
} meshsync_route;

/** The result of meshsync_space_catch_up_get(). */
typedef struct meshsync_catch_up {
    size_t size;       /**< Set this to sizeof(meshsync_catch_up). */
    int32_t caught_up; /**< 1 if the last gap is closed, or if there was none. */
    int32_t has_data;  /**< 1 after the first sync by any route, even with an outdated source. */
    int32_t heard; /**< 1 if this process has itself synced the space since it opened the node. */
    int32_t cause; /**< The meshsync_gap of the last gap, even if that is closed. */
    int32_t route; /**< The meshsync_route that closed the gap. */
    int32_t reserved;  /**< Always 0. */
    uint64_t since_ms; /**< The Unix time at which the gap began, or 0. */
    char message[256]; /**< The cause and the remedy, or "" if the node has caught up. */
    char unheard[24];  /**< After a restore, repair or rejoin, a source that may still hold lost
                            changes: "the relay", or "device " and the start of an id. It is ""
                            once the node has heard from all of them. */
} meshsync_catch_up;

/**
 * Find out whether this node has caught up in a space. Read-only nodes and clients can ask too.
 *
 * A peer that has merely been offline counts, so further changes can arrive: see `unheard`.
 *
 * @retval MESHSYNC_OK
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_catch_up_get(meshsync_space *space, meshsync_catch_up *state, meshsync_error *error);

/**
 * Declare that this node has caught up, because the members that could have more are gone forever.
 * Connectors and folders then continue from the history that is here, and peers rely on it.
 *
 * @retval MESHSYNC_OK       Also if the node had already caught up.
 * @retval MESHSYNC_E_STATE  The node has received nothing of the space.
 * @retval MESHSYNC_E_READ_ONLY
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_assume_caught_up(meshsync_space *space, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
