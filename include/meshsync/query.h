/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file query.h
 * @brief Lookups by column and exact vector search in a table. Link with libmeshsync-ml.
 *
 * A query view holds the keys of a table, and the columns that queries have used, in memory. Each
 * query first brings the view to the state of its snapshot, so its result equals that of a scan.
 * The view follows the change feed where it can, and otherwise reads the table again. It always
 * does so for another snapshot of an earlier version, so give such a snapshot its own view.
 * See docs/reference/query-views.md.
 *
 * A call that takes a snapshot invalidates the values that were borrowed from it, as
 * meshsync_snapshot_release() does. The snapshot does not expire during the call.
 *
 * Threads: only one thread at a time may use a view. A concurrent call returns MESHSYNC_E_STATE.
 */
#ifndef MESHSYNC_QUERY_H
#define MESHSYNC_QUERY_H

#include <meshsync/arrow.h>

MESHSYNC_BEGIN_DECLS

/** The default memory limit of a view: 1 GiB. */
#define MESHSYNC_QUERY_BYTES_DEFAULT 1073741824
/** Maximum number of columns in a view, and of filters in a query. */
#define MESHSYNC_QUERY_COLUMNS_MAX 64
/** Maximum number of elements of a vector in a search. */
#define MESHSYNC_QUERY_ELEMENTS_MAX 65536

/** A disposable copy of some columns of a table. */
typedef struct meshsync_query_view meshsync_query_view;

/** Options for meshsync_query_open(). */
typedef struct meshsync_query_options {
    size_t size;                         /**< Set this to the sizeof of the struct. */
    const meshsync_table_options *table; /**< As for meshsync_table_open(). May be NULL. */
    uint64_t bytes_max;        /**< The memory limit, or 0 for the default. A query whose columns
                                    do not fit scans the table. It may exceed the limit by 256 rows
                                    and by its own results and working memory. */
    meshsync_row_fn merge;     /**< Called for rows that have siblings, or NULL. Its result must
                                    depend only on the siblings. */
    meshsync_rows_fn progress; /**< Called every few thousand rows that are read, or NULL. */
    void *user;                /**< Passed to `merge` and `progress`. */
    uint64_t decode; /**< 1 to call `merge` for every key, even one with a plain value, so that it
        can derive cells from the value. They replace the table's columns. */
} meshsync_query_options;

/**
 * Open an empty view of a table. Returns the same errors as meshsync_table_open().
 *
 * @param[in]  options  The options, or NULL.
 * @param[out] view     Receives the view. Release it with meshsync_query_close().
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_query_open(meshsync_space *space, const char *table, const meshsync_query_options *options,
                    meshsync_query_view **view, meshsync_error *error);

/**
 * Overwrite and free a view. Closing the node does not do this. Passing NULL is a harmless no-op.
 *
 * @threads Any, once no other call uses the view.
 * @since 0.4
 */
MESHSYNC_API void meshsync_query_close(meshsync_query_view *view);

/** How a filter compares a row's cell with its values. */
typedef enum meshsync_comparison {
    MESHSYNC_EQUALS = 0,   /**< Equals any of the values, which may be missing or NaN. */
    MESHSYNC_LESS = 1,     /**< Is less than the value. */
    MESHSYNC_AT_MOST = 2,  /**< Is less than or equal to the value. */
    MESHSYNC_GREATER = 3,  /**< Is greater than the value. */
    MESHSYNC_AT_LEAST = 4, /**< Is greater than or equal to the value. */
    MESHSYNC_CONTAINS = 5  /**< Is a list with an item that equals any of the values. Since 0.5. */
} meshsync_comparison;

/** A condition on one column. This struct will never get more members. */
typedef struct meshsync_filter {
    const char *column;          /**< A column of the table or its typed key, or else "key". */
    const meshsync_cell *values; /**< Scalars. A float is rounded as a write would round it. */
    size_t values_count;         /**< Number of values. It must be 1 for a bound. */
    int32_t comparison;          /**< enum meshsync_comparison. */
    int32_t reserved;            /**< Must be 0. */
} meshsync_filter;

/** Selects the rows that meet all of some conditions. */
typedef struct meshsync_query {
    size_t size;                    /**< Set this to the sizeof of the struct. */
    const meshsync_filter *filters; /**< The conditions. */
    size_t filters_count;           /**< Number of conditions. */
    meshsync_bytes prefix;          /**< Select only keys that begin with these bytes. */
    uint64_t limit;                 /**< Return only the first rows, or all if 0. Since 0.5. */
} meshsync_query;

/** A row that a query found. This struct will never get more members. */
typedef struct meshsync_match {
    meshsync_bytes key; /**< The key, for meshsync_table_get(). */
    double distance;    /**< The distance in a search, and otherwise 0. */
} meshsync_match;

/** The result of a query. It is valid until the next call on the view. */
typedef struct meshsync_matches {
    size_t size;                 /**< Set this to the sizeof of the struct. */
    const meshsync_match *items; /**< The rows, in order of distance and then of key. */
    size_t count;                /**< Number of rows. */
    uint64_t rows_read;          /**< Number of rows that the query read from the store. */
    uint64_t view_bytes;         /**< The size of the view afterwards. It is 0 if it did not fit. */
} meshsync_matches;

/**
 * Find the rows that a query selects.
 *
 * @param[in] query  The conditions, or NULL for all rows.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A filter is malformed, or its column does not exist.
 * @retval MESHSYNC_E_TYPE       A value cannot be compared with its column, or a key holds no row
 *                               that can be read.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call.
 * @threads One at a time per view and snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_query_find(meshsync_query_view *view,
                                                                    meshsync_snapshot *snapshot,
                                                                    const meshsync_query *query,
                                                                    meshsync_matches *matches,
                                                                    meshsync_error *error);

/**
 * Keep a column sorted from now on, so that a filter on it need not examine every row. Returns the
 * errors of meshsync_query_find(), or MESHSYNC_E_LIMIT if the view would exceed its memory limit.
 *
 * @threads One at a time per view and snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_query_index(meshsync_query_view *view,
                                                                     meshsync_snapshot *snapshot,
                                                                     const char *column,
                                                                     meshsync_error *error);

/** The distance between two vectors. A smaller distance is always nearer. */
typedef enum meshsync_distance {
    MESHSYNC_DISTANCE_COSINE = 0, /**< 1 minus the cosine of their angle. */
    MESHSYNC_DISTANCE_DOT = 1,    /**< Their dot product, negated. */
    MESHSYNC_DISTANCE_L2 = 2      /**< Their Euclidean distance. */
} meshsync_distance;

/** The arguments of a vector search. */
typedef struct meshsync_search {
    size_t size;            /**< Set this to the sizeof of the struct. */
    const char *column;     /**< A column of vectors, or of lists of numbers. */
    const double *vector;   /**< The elements of the vector to search for, in row-major order. */
    size_t length;          /**< Number of elements of one vector. */
    uint64_t k;             /**< Maximum number of rows to return. */
    int32_t metric;         /**< enum meshsync_distance. */
    int32_t reserved;       /**< Must be 0. */
    uint64_t vectors_count; /**< Number of vectors at `vector`, or 0 for one. Since 0.5. */
} meshsync_search;

/**
 * Find the rows that are nearest to a vector, among those that a query selects. The search is
 * exact, and computes distances in double precision. It skips the vectors that have no distance:
 * missing and empty ones, those with NaN or an infinity, and zero vectors for the cosine.
 * Returns the errors of meshsync_query_find(). A wrong length gives MESHSYNC_E_INVALID.
 *
 * In a batch, every vector finds the same number of rows. @p matches has those of the first vector,
 * then those of the second, and so on. `k` and the query's `limit` apply to each vector.
 *
 * @param[in] query  The conditions, or NULL for all rows.
 *
 * @threads One at a time per view and snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_query_nearest(
    meshsync_query_view *view, meshsync_snapshot *snapshot, const meshsync_query *query,
    const meshsync_search *search, meshsync_matches *matches, meshsync_error *error);

/**
 * Overwrite the contents of a view if the node has completed an erasure in the space since they
 * were read, or if that cannot be determined. Call this regularly on a view that may be idle. It
 * does nothing if the view is NULL or in use.
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API void meshsync_query_purge(meshsync_query_view *view);

MESHSYNC_END_DECLS

#endif
