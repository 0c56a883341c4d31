/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file validator.h
 * @brief The validator, which refuses bad local writes and hides bad values that arrive from peers.
 *
 * A collection's rules are the JSON value stored under its name in MESHSYNC_RULES_COLLECTION. This
 * library passes them to the node's validator without interpreting them. A program that links
 * libmeshsync-ml has its validator for JSON Schema. Without a validator, reading or writing a
 * collection that has rules fails with MESHSYNC_E_STATE.
 *
 * Changes from peers are always applied, so a validator cannot make replicas diverge. A value that
 * breaks the rules is in quarantine: lookups, scans, tables, diffs and feeds skip it. Contexts,
 * write conditions, conflict scans, histories, undo and digests still include it. A snapshot
 * applies the rules of the version that it shows.
 *
 * meshsync.h does not include this header.
 */
#ifndef MESHSYNC_VALIDATOR_H
#define MESHSYNC_VALIDATOR_H

#include <meshsync/table.h>

MESHSYNC_BEGIN_DECLS

/** The register collection that holds the rules of the other collections. */
#define MESHSYNC_RULES_COLLECTION "meshsync.rules"

/** What the cells of a meshsync_candidate are. */
typedef enum meshsync_candidate_form {
    MESHSYNC_CANDIDATE_VALUE = 0,  /**< One cell: a plain value, or the value of a map field. */
    MESHSYNC_CANDIDATE_ROW = 1,    /**< The named cells of a row or an object. */
    MESHSYNC_CANDIDATE_COLUMNS = 2 /**< Some cells of a row. The others are not known yet. */
} meshsync_candidate_form;

/** A value to check, valid only during the call. This struct will never get more members. */
typedef struct meshsync_candidate {
    const meshsync_cell *cells; /**< The value. */
    size_t cells_count;         /**< Number of cells. */
    const meshsync_cell *key;   /**< The named cells of a table's typed key. */
    size_t key_count;           /**< Number of key cells, or 0 if the key is a byte string. */
    meshsync_path fields;       /**< In a map, the parts of the path after the key. */
    const uint8_t *device;      /**< The id of the writer. Set only for `compare`. */
    int32_t form;               /**< enum meshsync_candidate_form. */
    int32_t reserved;           /**< 1 if the collection has no columns (since 0.4). */
} meshsync_candidate;

/**
 * Compiles rules, which any writer may have stored. Sets *checker to NULL if they demand nothing. A
 * failure makes the read or write fail.
 */
typedef meshsync_status (*meshsync_checker_open_fn)(void *user, meshsync_bytes rules,
                                                    void **checker);

/**
 * Returns MESHSYNC_OK, or MESHSYNC_E_REFUSED with a message in `reason` unless that is NULL. Any
 * other status makes the read or write fail.
 */
typedef meshsync_status (*meshsync_checker_check_fn)(void *checker, const meshsync_candidate *value,
                                                     meshsync_error *reason);

/**
 * Ranks two valid siblings. Returns a positive number to prefer `a`, a negative one to prefer `b`,
 * or 0 to let the collection's view decide.
 */
typedef int32_t (*meshsync_checker_compare_fn)(void *checker, const meshsync_candidate *a,
                                               const meshsync_candidate *b);

/**
 * Returns 1 if the rules rank devices but do not list this id, and otherwise 0. If they list an id
 * from which the writer inherits (see meshsync_access_inherited_at()), `compare` receives that id.
 */
typedef int32_t (*meshsync_checker_unlisted_fn)(void *checker, const uint8_t *device);

/**
 * Receives the names of a table's renamed and dropped columns, which are valid until the next call.
 * Candidates have the current names, and no dropped columns.
 */
typedef void (*meshsync_checker_follow_fn)(void *checker, const meshsync_column_name *names,
                                           size_t count);

/**
 * The functions of a validator. They run on the threads that read and write, must be deterministic,
 * and must not call functions that take a handle. A node reuses a checker for as long as the rules
 * stay the same, on one thread at a time.
 */
typedef struct meshsync_validator {
    size_t size;                           /**< Set this to the sizeof of the struct. */
    void *user;                            /**< Passed to `open`. */
    meshsync_checker_open_fn open;         /**< Compiles rules. */
    meshsync_checker_check_fn check;       /**< Checks a value. */
    meshsync_checker_compare_fn compare;   /**< Ranks siblings. May be NULL. */
    void (*close)(void *checker);          /**< Frees a checker. */
    meshsync_checker_unlisted_fn unlisted; /**< May be NULL. Since 0.4. */
    double nan_as;                         /**< NaN inside JSON cells; 0: null. Since 0.4. */
    meshsync_checker_follow_fn follow; /**< If NULL, cells have their stored names. Since 0.5. */
} meshsync_validator;

/**
 * Register the validator of a node, before its first read or write. The struct is copied. Each
 * process that opens a shared node registers its own. It replaces the default validator.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  A validator has already been registered for the node.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_validator_register(
    meshsync_node *node, const meshsync_validator *validator, meshsync_error *error);

/**
 * Set the validator of the nodes that this process opens from now on. libmeshsync-ml calls this
 * when it is loaded. The struct is not copied, and must stay valid and unchanged.
 *
 * @retval MESHSYNC_OK
 * @threads Any. Does not block.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_validator_set_default(const meshsync_validator *validator, meshsync_error *error);

/**
 * Choose whether later reads of a snapshot apply the rules. A program that copies or deletes all
 * data ignores them.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_use_rules(
    meshsync_snapshot *snapshot, meshsync_rules_use use, meshsync_error *error);

/**
 * Choose whether later writes of a transaction are checked. A bad value that is written unchecked
 * goes into quarantine.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_use_rules(meshsync_txn *txn,
                                                                       meshsync_rules_use use,
                                                                       meshsync_error *error);

/**
 * Begin a scan of a collection's quarantine. meshsync_scan_next() returns each path that has a bad
 * value. The entry's siblings are the bad values, and its value is the latest of them.
 *
 * @param[in] proposed  Normally NULL. Otherwise the zero-terminated text of other rules. The scan
 *                      then returns the values that are visible now, but would break those rules.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @retval MESHSYNC_E_STATE      The node has no validator.
 * @threads One at a time per snapshot. The scan reads the whole collection if it has rules.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_quarantine_open(meshsync_snapshot *snapshot, const char *collection, const char *proposed,
                         meshsync_scan **scan, meshsync_error *error);

/**
 * Return why the value that a quarantine scan returned last breaks the rules, or "" for any other
 * scan. The zero-terminated string is valid until the scan advances, closes or expires.
 *
 * @threads One at a time per snapshot.
 * @since 0.3
 */
MESHSYNC_API const char *meshsync_scan_reason(const meshsync_scan *scan);

MESHSYNC_END_DECLS

#endif
