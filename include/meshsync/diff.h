/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file diff.h
 * @brief What changed between two versions of a space.
 *
 * Threads: only one thread at a time may use a diff. A second call meanwhile returns
 * MESHSYNC_E_STATE.
 */
#ifndef MESHSYNC_DIFF_H
#define MESHSYNC_DIFF_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** What is compared. Set size first; zeros mean the whole space. */
typedef struct meshsync_diff_options {
    size_t size;            /**< sizeof, set by the caller. */
    const char *collection; /**< Only this collection; NULL: all. */
    meshsync_bytes prefix;  /**< Only keys that begin with these bytes. */
} meshsync_diff_options;

/** How a place differs. */
typedef enum meshsync_difference_type {
    MESHSYNC_DIFFERENCE_ADDED = 1,   /**< It is only in the second version. */
    MESHSYNC_DIFFERENCE_CHANGED = 2, /**< It shows another value. */
    MESHSYNC_DIFFERENCE_REMOVED = 3  /**< It is only in the first version. */
} meshsync_difference_type;

/**
 * One place that differs: a register, a counter, an element of a set, a field of a map, or a set or
 * map that was touched. Set size first. Its pointers are valid until the next call on the diff.
 */
typedef struct meshsync_difference {
    size_t size;             /**< sizeof, set by the caller. */
    const char *collection;  /**< Zero-terminated. */
    meshsync_bytes key;      /**< Encoded path; see meshsync_entry_part(). */
    meshsync_value before;   /**< What the first version shows; NIL if the place is not there. */
    meshsync_value after;    /**< The same of the second. */
    int32_t type;            /**< enum meshsync_difference_type. */
    int32_t collection_type; /**< enum meshsync_collection_type. */
    int32_t before_kind;     /**< What the first version has there, as meshsync_entry.kind. */
    int32_t after_kind;      /**< The same of the second. */
} meshsync_difference;

/**
 * Compare two versions. What differs comes in the order of collections and keys, with what each
 * version shows there, as a deep scan of each would. The time follows from what was written between
 * the two, and not from the size of the data. Collections have the type and the view of now.
 *
 * A diff may stay open for as long as it takes: it does not expire as snapshots do.
 *
 * @param[in] before   The first version, in a form of meshsync_snapshot_open_at(); NULL: now.
 * @param[in] after    The second one, the same. It may also be the older one.
 * @param[in] options  NULL: the whole space.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A version has none of the forms.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection, or this node does not have a version;
 *                               @p error says which.
 * @retval MESHSYNC_E_FORGOTTEN  As for meshsync_snapshot_open_at().
 * @threads Any. Reads the store. For a time, also the log back to then.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_diff_open(
    meshsync_space *space, const char *before, const char *after,
    const meshsync_diff_options *options, meshsync_diff **diff, meshsync_error *error);

/**
 * Get the next difference.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END            There are no more.
 * @retval MESHSYNC_E_STORE_CORRUPT  A record is damaged. A running node gets it back from a peer;
 *                                   then call again.
 * @retval MESHSYNC_E_FORGOTTEN      The space was compacted meanwhile, and a version is gone.
 * @threads One at a time per diff. Reads the store, for a time that grows with what was written
 *          between the versions.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_diff_next(meshsync_diff *diff,
                                                                   meshsync_difference *difference,
                                                                   meshsync_error *error);

/** Release a diff. NULL is allowed. @threads One at a time per diff. @since 0.2 */
MESHSYNC_API void meshsync_diff_close(meshsync_diff *diff);

MESHSYNC_END_DECLS

#endif
