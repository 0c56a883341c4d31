/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file diff.h
 * @brief Listing the differences between two versions of a space.
 *
 * Threads: only one thread at a time may use a diff. A concurrent call returns MESHSYNC_E_STATE.
 */
#ifndef MESHSYNC_DIFF_H
#define MESHSYNC_DIFF_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Restricts a diff. If all members are 0, the whole space is compared. */
typedef struct meshsync_diff_options {
    size_t size;            /**< Set this to the sizeof of the struct. */
    const char *collection; /**< Compare only this collection, or all collections if NULL. */
    meshsync_bytes prefix;  /**< Compare only keys that begin with these bytes. */
    uint64_t expiry; /**< 1 to also list values that differ only in expiry time. Since 0.3. */
    uint64_t rules;  /**< enum meshsync_rules_use. Since 0.6. */
} meshsync_diff_options;

/** How a path differs between the two versions. */
typedef enum meshsync_difference_type {
    MESHSYNC_DIFFERENCE_ADDED = 1,   /**< The path exists only in the second version. */
    MESHSYNC_DIFFERENCE_CHANGED = 2, /**< The path has a different value in each version. */
    MESHSYNC_DIFFERENCE_REMOVED = 3  /**< The path exists only in the first version. */
} meshsync_difference_type;

/**
 * One path that differs: a register, a counter, a set element, a map field, or a set or map created
 * with meshsync_txn_touch(). The pointers are valid until the next call on the diff.
 */
typedef struct meshsync_difference {
    size_t size;             /**< Set this to the sizeof of the struct. */
    const char *collection;  /**< The name of the collection, zero-terminated. */
    meshsync_bytes key;      /**< The encoded path; see meshsync_entry_part(). */
    meshsync_value before;   /**< The value in the first version, or NIL if the path is absent. */
    meshsync_value after;    /**< The value in the second version, or NIL if the path is absent. */
    int32_t type;            /**< enum meshsync_difference_type. */
    int32_t collection_type; /**< enum meshsync_collection_type. */
    int32_t before_kind;     /**< The meshsync_entry.kind of the path in the first version. */
    int32_t after_kind;      /**< The meshsync_entry.kind of the path in the second version. */
    uint64_t before_due_ms;  /**< Expiry time of `before` in Unix milliseconds, or 0. Since 0.3. */
    uint64_t after_due_ms;   /**< Expiry time of `after` in Unix milliseconds, or 0. Since 0.3. */
} meshsync_difference;

/**
 * Compare two versions of a space. meshsync_diff_next() returns the differences in order of
 * collection and key, with the values that a deep scan of each version would return. Collections
 * are read with their current type and view. The cost depends on how much was written between the
 * two versions. If the rules of a collection differ, all its keys are compared.
 *
 * Unlike a snapshot, a diff does not expire, so it may stay open as long as needed.
 *
 * @param[in] before   The first version, in a form that meshsync_snapshot_open_at() accepts, or
 *                     NULL for the current state.
 * @param[in] after    The second version, in the same form. It may be older than @p before.
 * @param[in] options  The options, or NULL to compare the whole space.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A version is malformed.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist, or this node lacks one of the
 *                               versions. @p error says which.
 * @retval MESHSYNC_E_FORGOTTEN  See meshsync_snapshot_open_at().
 * @threads Any. Reads the store. If a version is a time, also reads the log back to that time.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_diff_open(
    meshsync_space *space, const char *before, const char *after,
    const meshsync_diff_options *options, meshsync_diff **diff, meshsync_error *error);

/**
 * Get the next difference.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END            There are no more differences.
 * @retval MESHSYNC_E_STORE_CORRUPT  A record is damaged. A running node repairs it from a peer,
 *                                   after which the call can be repeated.
 * @retval MESHSYNC_E_FORGOTTEN      Compaction has discarded one of the versions since the diff was
 *                                   opened.
 * @threads One at a time per diff. Reads the store, in a time that grows with the amount written
 *     between the versions.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_diff_next(meshsync_diff *diff,
                                                                   meshsync_difference *difference,
                                                                   meshsync_error *error);

/** Close a diff. NULL is a no-op. @threads One at a time per diff. @since 0.2 */
MESHSYNC_API void meshsync_diff_close(meshsync_diff *diff);

MESHSYNC_END_DECLS

#endif
