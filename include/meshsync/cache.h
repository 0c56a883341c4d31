/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file cache.h
 * @brief The facts that a cache of a collection needs in addition to the change feed.
 *
 * Two snapshots of the same generation show the same data at a key, unless the feed has an event
 * for the key between them, one of its values expired between them, or it has an uncommitted write.
 * query.h uses these functions. meshsync.h does not include this header.
 *
 * Threads: see read.h.
 */
#ifndef MESHSYNC_CACHE_H
#define MESHSYNC_CACHE_H

#include <meshsync/read.h>
#include <meshsync/table.h>

MESHSYNC_BEGIN_DECLS

/** The maximum number of columns for meshsync_cache_select(). */
#define MESHSYNC_CACHE_COLUMNS_MAX 1024

/** How a snapshot reads a collection. It is comparable only within one open node. */
typedef struct meshsync_cache_state {
    size_t size;     /**< Set this to the sizeof of the struct. */
    uint64_t lsn;    /**< Position of the last change in the log that the snapshot reads. */
    uint64_t now_ms; /**< The time, in Unix milliseconds, up to which expired values are hidden,
                          or 0 if none are. */

    uint8_t generation[MESHSYNC_DIGEST_BYTES]; /**< Changes with the definition, rules, erasures and
        all else that affects keys without an event. Each past snapshot has its own. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];     /**< Of the committed ops. Zeros in the past. */
    uint64_t has_rules; /**< 1 if rules apply. They may rank siblings by their authors, so a
                             control record, such as a key rotation, can select another sibling. */

    uint64_t transaction; /**< Identifies the snapshot if it is a transaction's. Otherwise 0. */
    uint64_t written;     /**< The position after that transaction's last write. */
} meshsync_cache_state;

/**
 * Get the state of a collection, which need not exist, in a snapshot.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store, in a time that does not grow with the
 *     amount of data.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_cache_get_state(meshsync_snapshot *snapshot, const char *collection,
                         meshsync_cache_state *state, meshsync_error *error);

/**
 * Receives a key, possibly several times, and an expiry time in Unix milliseconds or 0. It must not
 * use the snapshot. An error ends the call, which returns it.
 */
typedef meshsync_status (*meshsync_cache_key_fn)(void *user, meshsync_bytes key, uint64_t due_ms);

/**
 * List the expiry times of all committed values, including siblings, map fields and hidden values.
 * A snapshot of an earlier version lists none.
 *
 * @param[in] key  The only key to examine, or NULL for the whole collection.
 *
 * @threads One at a time per snapshot. Reads the keys if the node has ever stored a value with a
 *     time to live.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cache_expiries(
    meshsync_snapshot *snapshot, const char *collection, const meshsync_bytes *key,
    meshsync_cache_key_fn callback, void *user, meshsync_error *error);

/**
 * List the keys that the snapshot's transaction has written or deleted. Other snapshots list none.
 *
 * @param[in] since  0, or `written` from an earlier state with the same `transaction`, to list only
 *                   the later writes.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_cache_uncommitted(meshsync_snapshot *snapshot, const char *collection, uint64_t since,
                           meshsync_cache_key_fn callback, void *user, meshsync_error *error);

/**
 * Name the columns that a cache keeps, to fill it faster. meshsync_table_next() on this handle may
 * then omit a row's context, its other cells, and declared cells that it does not store. Find cells
 * by name. Omitted cells are not checked.
 *
 * @param[in] columns  The names, which are copied and need not exist. NULL selects whole rows
 *                     again, as does a failure.
 *
 * @threads One at a time per table. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cache_select(meshsync_table *table,
                                                                      const char *const *columns,
                                                                      size_t columns_count,
                                                                      meshsync_error *error);

MESHSYNC_END_DECLS

#endif
