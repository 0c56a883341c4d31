/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file profile.h
 * @brief Mergeable column statistics, and the drift between two sets of rows. Link with
 *        libmeshsync-ml.
 *
 * A profile is not anonymous: it contains extremes, frequent strings and rare numbers.
 *
 * A profile that was made from rows also keeps a bounded sample of their values for
 * meshsync_profile_drift(), which meshsync_profile_pack() omits.
 *
 * NULL: a function that returns a status returns MESHSYNC_E_INVALID for any NULL pointer other than
 * `options` and `error`, unless it says otherwise.
 *
 * Lifetimes: a profile does not depend on a node. The names and strings that it returns are valid
 * until it is changed or freed.
 *
 * Threads: any number of threads may read a profile while no thread changes it.
 */
#ifndef MESHSYNC_PROFILE_H
#define MESHSYNC_PROFILE_H

#include <meshsync/interrupt.h>
#include <meshsync/table.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of columns in a profile. */
#define MESHSYNC_PROFILE_COLUMNS_MAX 1024
/** Maximum number of buckets in the histogram of a profile's column. */
#define MESHSYNC_PROFILE_BUCKETS_MAX 1024
/** Maximum number of frequent strings that a profile keeps per column. */
#define MESHSYNC_PROFILE_FREQUENT_MAX 64
/** Maximum number of bins in which a distribution is displayed. */
#define MESHSYNC_PROFILE_BINS_MAX 24
/** Size of a label or a frequent string of a profile, including the terminating zero. */
#define MESHSYNC_PROFILE_TEXT_BYTES_MAX 80
/** Maximum number of elements in an embedding that a profile compares. */
#define MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX 16384
/** The distance that MESHSYNC_DRIFT_AUTO tolerates. */
#define MESHSYNC_DRIFT_THRESHOLD 0.1
/** In place of a threshold, selects the default rules of meshsync_profile_drift(). Since 0.5. */
#define MESHSYNC_DRIFT_AUTO 65535

/** The statistics of a set of rows. */
typedef struct meshsync_profile meshsync_profile;

/** A group of column types whose values can be compared. Each comment gives its name and unit. */
typedef enum meshsync_profile_type {
    MESHSYNC_PROFILE_NULL = 0,        /**< "null": the column has no values. */
    MESHSYNC_PROFILE_NUMBER = 1,      /**< "number": integers, floats and decimals. */
    MESHSYNC_PROFILE_BOOL = 2,        /**< "bool": 0 or 1. */
    MESHSYNC_PROFILE_TIME = 3,        /**< "time": microseconds since 1970. */
    MESHSYNC_PROFILE_DATE = 4,        /**< "date": days since 1970. */
    MESHSYNC_PROFILE_TIME_OF_DAY = 5, /**< "time_of_day": microseconds since midnight. */
    MESHSYNC_PROFILE_DURATION = 6,    /**< "duration": microseconds. */
    MESHSYNC_PROFILE_STRING = 7,      /**< "string": categories, which have no order. */
    MESHSYNC_PROFILE_OTHER = 8        /**< "other": bytes, JSON, vectors and lists. Only counted. */
} meshsync_profile_type;

/** Return the name of a meshsync_profile_type, or "invalid". @threads Any. @since 0.3 */
MESHSYNC_API const char *meshsync_profile_type_name(int32_t type);

/** Options for a new profile. */
typedef struct meshsync_profile_options {
    size_t size;                     /**< Set this to the sizeof of the struct. */
    const char *const *columns;      /**< The only columns that the profile accepts. They may
                                          include columns of a typed key. The names are copied. */
    size_t columns_count;            /**< Number of columns, or 0 for all except the key's. */
    uint64_t missing_ok;             /**< 1 if the collection may lack some of `columns`. */
    meshsync_interrupt_fn interrupt; /**< Can cancel meshsync_profile_take(), or NULL. */
    void *user;                      /**< Passed to `interrupt`. */
    const char *const *embeddings;   /**< Columns to compare as vectors, in addition to `columns`,
                                          even if they hold text or other values. Vectors of one
                                          length are compared without this. The names are copied.
                                          Since 0.4. */
    size_t embeddings_count;         /**< Number of embeddings. Since 0.4. */
} meshsync_profile_options;

/**
 * Create a profile of no rows. Release it with meshsync_profile_free().
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_new(
    const meshsync_profile_options *options, meshsync_profile **profile, meshsync_error *error);

/** Free a profile. Accepts NULL. @threads One at a time per profile. @since 0.3 */
MESHSYNC_API void meshsync_profile_free(meshsync_profile *profile);

/**
 * Create a profile of the rows that a snapshot of @p space shows in a collection. A counter, or a
 * value that is not a row, counts as a row with the single column "value". The call includes
 * meshsync_snapshot_release(), and the snapshot does not expire during it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection or a selected column does not exist.
 * @retval MESHSYNC_E_TYPE       The collection holds sets or profiles, or a row cannot be read.
 * @retval MESHSYNC_E_LIMIT      There are too many columns.
 * @retval MESHSYNC_E_CANCELLED  The interrupt handler cancelled the call.
 * @threads One at a time per snapshot. Reads the whole collection.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_take(
    meshsync_space *space, meshsync_snapshot *snapshot, const char *collection,
    const meshsync_profile_options *options, meshsync_profile **profile, meshsync_error *error);

/**
 * Add a row that is not stored. NaN and absent columns count as nulls. @p cells may be NULL if
 * there are none. A failure leaves the profile unchanged.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A cell is malformed or repeated.
 * @retval MESHSYNC_E_LIMIT    There are too many columns.
 * @threads One at a time per profile. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_add_row(meshsync_profile *profile,
                                                                         const meshsync_cell *cells,
                                                                         size_t cells_count,
                                                                         meshsync_error *error);

/**
 * Add the rows of another profile. Rows that both have seen count twice. The histograms do not
 * depend on how rows were split or merged. A failure leaves the profile unchanged.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  Both arguments are the same profile.
 * @retval MESHSYNC_E_LIMIT    There are too many columns, or more than 2^53 rows.
 * @threads One at a time per profile. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_merge(
    meshsync_profile *profile, const meshsync_profile *other, meshsync_error *error);

/**
 * Encode a profile, for example to store it as a BYTES value.
 *
 * @param[out]    out  Receives the bytes. May be NULL if *len is 0.
 * @param[in,out] len  On input the size of @p out, and on output the number of bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  The bytes do not fit. *len is the required size.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_pack(
    const meshsync_profile *profile, uint8_t *out, size_t *len, meshsync_error *error);

/**
 * Create a profile from the result of meshsync_profile_pack().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      The bytes are not a well-formed profile.
 * @retval MESHSYNC_E_UNSUPPORTED  The profile has the format of a later release.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_unpack(meshsync_bytes bytes,
                                                                        meshsync_profile **profile,
                                                                        meshsync_error *error);

/** Return the number of rows, or 0 for NULL. @threads Any. @since 0.3 */
MESHSYNC_API uint64_t meshsync_profile_rows(const meshsync_profile *profile);

/** Return the name of a column, or NULL after the last. @threads Any. @since 0.3 */
MESHSYNC_API const char *meshsync_profile_name_at(const meshsync_profile *profile, size_t index);

/** A range or a category of values. This struct will never get more members. */
typedef struct meshsync_profile_bin {
    char label[MESHSYNC_PROFILE_TEXT_BYTES_MAX]; /**< UTF-8, which may contain users' text. A string
        that is too long or contains a zero is cut, and ends with "...". */
    uint64_t counts[2]; /**< The number of values in the first and the second profile. */
} meshsync_profile_bin;

/**
 * The statistics of a column. If its values have several types, they describe the commonest type.
 * Numbers are in the unit of the type, and are NaN if they do not apply. `frequent` includes every
 * string that occurs over count / 65 times. Unless `exact`, its count may be that much too low.
 */
typedef struct meshsync_profile_stats {
    size_t size;         /**< Set this to the sizeof of the struct. */
    uint64_t count;      /**< Number of values of `type`. */
    uint64_t nulls;      /**< Number of rows without a value. */
    uint64_t mismatched; /**< Number of values of other types. */
    uint64_t distinct;   /**< Number of distinct values, or 0 for "other". Unless `exact`, the
                              standard error is 1.6%. */
    double min;          /**< The least value. */
    double max;          /**< The greatest value. */
    double median;       /**< As from meshsync_profile_quantile(). */
    double mean;         /**< The mean of the finite values. */
    double variance;     /**< The sample variance of the finite values. */
    int32_t min_rest;    /**< The exact minimum minus `min`, for 64-bit integers beyond 2^53. */
    int32_t max_rest;    /**< The same for `max`. */
    int32_t type;        /**< enum meshsync_profile_type. */
    int16_t exact;       /**< 1 if each distinct value has its own bucket. */
    int16_t integers;    /**< 1 if all values are whole numbers that were not given as floats. */
    char text[4][MESHSYNC_PROFILE_TEXT_BYTES_MAX]; /**< For display: min, median, mean and max. */
    size_t bins_count;                             /**< Number of bins. */
    meshsync_profile_bin bins[MESHSYNC_PROFILE_BINS_MAX]; /**< The distribution, for display. */
    size_t frequent_count;                                /**< Number of frequent strings. */
    meshsync_profile_bin frequent[MESHSYNC_PROFILE_FREQUENT_MAX]; /**< Commonest first. */
} meshsync_profile_stats;

/**
 * Get the statistics of a column.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The profile has no such column.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_profile_column(const meshsync_profile *profile, const char *column,
                        meshsync_profile_stats *stats, meshsync_error *error);

/** A quantile. This struct will never get more members. */
typedef struct meshsync_quantile {
    double value; /**< The estimate. */
    double low;   /**< A lower bound of the true quantile, as a double. */
    double high;  /**< An upper bound. */
} meshsync_quantile;

/**
 * Get the least value that at least @p share of a column's values do not exceed.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The share is not from 0 to 1.
 * @retval MESHSYNC_E_NOT_FOUND  The profile has no such column.
 * @retval MESHSYNC_E_TYPE       The column's type is "null", "string" or "other".
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_profile_quantile(const meshsync_profile *profile, const char *column, double share,
                          meshsync_quantile *quantile, meshsync_error *error);

/** How a column differs between two profiles. Each pair has the first profile's value first. */
typedef struct meshsync_drift {
    const char *name;      /**< The column. */
    const char *verdict;   /**< With `drifted`: "drift" (the distribution), "nulls", "type",
                                "missing" or "added". Otherwise "stable", "too_few_rows",
                                "undecided" (a profile is too coarse), "not_compared", "empty" or
                                "key". A gate may ignore only the last two. */
    const char *note;      /**< The verdict for display, or "" if it is "stable". */
    const char *types[2];  /**< The names of the types, or NULL where the column is absent. */
    uint64_t drifted;      /**< 1 if the column has drifted. */
    uint64_t counts[2];    /**< The numbers of compared values. */
    double null_shares[2]; /**< The shares of rows without a value, or NaN without rows. */
    double distance;       /**< Total variation for categories, the normalized energy distance for
                                embeddings, and otherwise Kolmogorov-Smirnov. NaN if
                                no values were compared. */
    double margin;         /**< The distance that sampling alone can explain, or NaN. */
    double psi;            /**< The population stability index over the bins, or NaN. */
    size_t bins_count;     /**< Number of bins. */
    meshsync_profile_bin bins[MESHSYNC_PROFILE_BINS_MAX]; /**< Both distributions, for display. */
    uint64_t judged;    /**< 1 if the column has drifted or is stable. Since 0.4. */
    const char *reason; /**< Why the column has its verdict, with the figures. Never empty. UTF-8,
                             which may contain users' text. Since 0.5. */
} meshsync_drift;

/** Receives a column, which is valid during the call. Any result but 0 cancels the report. */
typedef int32_t (*meshsync_drift_fn)(void *user, const meshsync_drift *column);

/**
 * Compare two profiles, and report every column of either. A difference is drift if it exceeds both
 * its margin and the threshold. For independent rows from one distribution, under 1% of the reports
 * show any drift. A class whose share has clearly multiplied, or the reverse, is drift too.
 *
 * MESHSYNC_DRIFT_AUTO also finds nulls, outliers, placeholders and unseen strings in a few percent
 * of the rows. An explicit threshold tolerates them up to that share.
 *
 * A gate should pass only if no column has `drifted` and at least one was `judged`.
 *
 * @param[in] threshold  Usually MESHSYNC_DRIFT_AUTO, or else from 0 to 1.
 * @param[in] user       Passed to @p report. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The threshold is out of range, or a side lacks an embedding.
 * @retval MESHSYNC_E_TYPE       An embedding holds no vectors.
 * @retval MESHSYNC_E_CANCELLED  The callback cancelled the report.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_profile_drift(
    const meshsync_profile *before, const meshsync_profile *after, double threshold,
    meshsync_drift_fn report, void *user, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
