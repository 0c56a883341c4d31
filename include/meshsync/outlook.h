/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file outlook.h
 * @brief Forecasts and unusual activity, from the last week of a node's statistics.
 *
 * A started node samples its activity every 5 minutes, and keeps one week of samples in its folder.
 * Time during which the node did not run counts as unknown, not as idle.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_OUTLOOK_H
#define MESHSYNC_OUTLOOK_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** An integer of meshsync_outlook for which there is no data. An unknown double is NaN. */
#define MESHSYNC_OUTLOOK_UNKNOWN UINT64_MAX
/** A forecast that is not reached within 100 years at the measured rate. */
#define MESHSYNC_OUTLOOK_NEVER (UINT64_MAX - 1)
/** Number of values of enum meshsync_series. */
#define MESHSYNC_SERIES_COUNT 7

/** The sampled quantities. All but the backlog are rates per minute. */
typedef enum meshsync_series {
    MESHSYNC_SERIES_CHANGES_LOCAL = 0, /**< Changes committed by this node. */
    MESHSYNC_SERIES_CHANGES_IN = 1,    /**< Changes accepted from other nodes. */
    MESHSYNC_SERIES_BYTES_IN = 2,      /**< Bytes received from peers and relays. */
    MESHSYNC_SERIES_BYTES_OUT = 3,     /**< Bytes sent to peers and relays. */
    MESHSYNC_SERIES_STORE_GROWTH = 4,  /**< Bytes by which the store grew. May be negative. */
    MESHSYNC_SERIES_BACKLOG = 5,       /**< Changes that wait to be sent or received. */
    MESHSYNC_SERIES_FILE_GROWTH = 6    /**< Bytes by which the stored files grew, without cache and
                                            replaced versions. May be negative. */
} meshsync_series;

/** The summary of one series. */
typedef struct meshsync_trend {
    double week_mean;          /**< Mean of the last week's samples. */
    double hour_mean;          /**< Mean of the last hour's samples. */
    double unusual_value;      /**< The sample or hourly mean that was unusual. */
    double usual_low;          /**< Lower end of the weekly range that it left. */
    double usual_high;         /**< Upper end of that range. */
    uint64_t unusual_since_ms; /**< Unix time of a MESHSYNC_EVENT_UNUSUAL in the last 6 hours. If
                                    it is 0, there was none, and the three values above are NaN. */
} meshsync_trend;

/** The forecasts of a node. Each forecast is a duration from now. */
typedef struct meshsync_outlook {
    size_t size;              /**< Set this to the sizeof of the struct. */
    uint64_t sampled_ms;      /**< How much of the last week the samples cover. */
    uint64_t free_bytes;      /**< Free disk space, or what the store's limit leaves if less. */
    uint64_t file_free_bytes; /**< Room for files in the fullest space. Unknown without files. */
    uint64_t full_ms;         /**< Time until either is used up, at the last week's rates. */
    uint64_t full_recent_ms;  /**< The same at the last hour's rates. */
    uint64_t backlog_changes; /**< Changes to send and to receive. Unknown if the node has neither
                                   a connected peer nor a relay. */
    uint64_t caught_up_ms;    /**< Time until the backlog is empty, at its current decrease. */
    uint64_t timed_syncs;     /**< Rounds that options.syncs_per_day has started since opening. */
    uint64_t syncs_available; /**< Rounds saved up for bursts. Unknown unless syncs are timed. */
    meshsync_trend trends[MESHSYNC_SERIES_COUNT]; /**< Indexed by enum meshsync_series. */
} meshsync_outlook;

/**
 * Get the forecasts of a node. A node that is read-only or not started uses the saved samples, and
 * knows no backlog.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  outlook->size is not set.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_outlook(meshsync_node *node,
                                                                      meshsync_outlook *outlook,
                                                                      meshsync_error *error);

/**
 * Return the name of an enum meshsync_series as a static string, such as "changes_in".
 *
 * @threads Any.
 * @since 0.3
 */
MESHSYNC_API const char *meshsync_series_name(int32_t series);

MESHSYNC_END_DECLS

#endif
