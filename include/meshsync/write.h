/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file write.h
 * @brief Transactions, single writes, and constructors for values.
 *
 * The writes of a transaction become visible atomically, on this node and on every replica. The
 * write functions copy the bytes that they are given. A write that fails leaves the transaction
 * unchanged.
 *
 * Threads: only one thread at a time may use a transaction and its snapshot. A concurrent call does
 * nothing and returns MESHSYNC_E_STATE. Different threads may use different transactions at the
 * same time.
 */
#ifndef MESHSYNC_WRITE_H
#define MESHSYNC_WRITE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** A path within a collection. parts[0] is the key, and any further parts are nested map fields. */
typedef struct meshsync_path {
    const meshsync_bytes *parts; /**< An array of 1 to MESHSYNC_PATH_PARTS_MAX parts. */
    size_t parts_count;          /**< Number of parts. */
} meshsync_path;

/**
 * The condition of a write. It is checked again at commit. Conditions are evaluated against this
 * node's state only, so they cannot prevent a concurrent write on another node.
 */
typedef enum meshsync_condition_kind {
    MESHSYNC_IF_ANY = 0,      /**< Always write, and supersede all siblings that are present at
                                   commit. */
    MESHSYNC_IF_ABSENT = 1,   /**< Write only if the path holds no data. */
    MESHSYNC_IF_CONTEXT = 2,  /**< Compare and swap: write only if the path still holds exactly the
                                   siblings in the context. */
    MESHSYNC_WITH_CONTEXT = 3 /**< Always write, but supersede only the siblings in the context. */
} meshsync_condition_kind;

/** A write condition, with the causal context of an earlier read. */
typedef struct meshsync_condition {
    meshsync_bytes context; /**< A meshsync_entry.context, for MESHSYNC_IF_CONTEXT and
                                 MESHSYNC_WITH_CONTEXT. */
    int32_t kind;           /**< enum meshsync_condition_kind. */
    int32_t reserved;       /**< Must be 0. */
} meshsync_condition;

/** Options for a commit. A member that is 0 selects the default. */
typedef struct meshsync_commit_options {
    size_t size;         /**< Set this to the sizeof of the struct. */
    uint64_t timeout_ms; /**< How long to wait for peers, in milliseconds. By default, the wait
 ends after 30 seconds without progress. */
    int32_t ack;         /**< An enum meshsync_ack, or the number of peers (1 or more) to wait
                              for. */
    int32_t reserved;    /**< Must be 0. */
    uint64_t mass;       /**< 1 to override the delete guards; see meshsync_policy. */
} meshsync_commit_options;

/** An application-defined annotation of a commit. */
typedef struct meshsync_note {
    const char *name; /**< The name, in UTF-8. "why", "job", "run" and "in" are reserved. */
    const char *text; /**< The value, in UTF-8. */
} meshsync_note;

/**
 * The lineage (provenance) of a commit: why it was made and which inputs it was derived from. The
 * lineage is part of the signed change and reaches every replica. meshsync_history_next() returns
 * it.
 *
 * Members that are NULL or 0 are omitted. All strings are UTF-8, and together they must not exceed
 * MESHSYNC_LINEAGE_BYTES_MAX encoded bytes.
 */
typedef struct meshsync_lineage {
    size_t size;                /**< Set this to the sizeof of the struct. */
    const char *why;            /**< A human-readable reason, like a commit message. */
    const char *job;            /**< The program or pipeline that made the commit. */
    const char *run;            /**< An identifier for the run of that job. */
    const char *const *inputs;  /**< The sources of the data, each as "space/collection/key@version"
                                     or as a URI. */
    size_t inputs_count;        /**< Number of inputs. */
    const meshsync_note *notes; /**< Further annotations, under names that the application
                                     chooses. */
    size_t notes_count;         /**< Number of notes. */
} meshsync_lineage;

/**
 * Begin a transaction. It takes no lock. If it reads through meshsync_txn_snapshot() and also
 * writes, its commit fails with MESHSYNC_E_CONFLICT if a change from this node or a peer has
 * touched anything that it read. meshsync_transact() retries then. See docs/guides/tables.md.
 *
 * @param[out] txn  Receives the transaction. End it with meshsync_txn_commit(),
 *                  meshsync_txn_commit_async(), meshsync_txn_commit_queued() or
 *                  meshsync_txn_abort().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY  The node is read-only.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_begin(meshsync_space *space,
                                                                   meshsync_txn **txn,
                                                                   meshsync_error *error);

/**
 * Like meshsync_txn_begin(), for a caller that retries with meshsync_txn_retry_for().
 *
 * @param[in]  attempt  1, then each result of that function. With 0, this is meshsync_txn_begin().
 * @param[out] txn      Receives the transaction, as from meshsync_txn_begin().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY  The node is read-only.
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_begin_checked(meshsync_space *space,
                                                                           uint64_t attempt,
                                                                           meshsync_txn **txn,
                                                                           meshsync_error *error);

/** Reads and writes in @p txn, without ending it. Any status but MESHSYNC_OK aborts it. */
typedef meshsync_status (*meshsync_transact_fn)(void *user, meshsync_txn *txn,
                                                meshsync_error *error);

/**
 * Call a function in a transaction and commit it. If a change has touched what the function read,
 * call it again in a new transaction. A call that keeps losing gets precedence over other calls.
 *
 * @param[in]  options   As for meshsync_txn_commit(). May be NULL.
 * @param[in]  callback  May run many times, so it should change nothing outside the transaction.
 * @param[out] token     As for meshsync_txn_commit(). May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT  A write condition failed, or 1,000 attempts lost to other commits.
 *     Any other failure of the callback or the commit is returned as it is.
 * @threads As for meshsync_txn_commit(). The callback runs on the calling thread.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_transact(
    meshsync_space *space, const meshsync_commit_options *options, meshsync_transact_fn callback,
    void *user, meshsync_token *token, meshsync_error *error);

/**
 * Decide whether to repeat a transaction, and back off if so. This is the step between the
 * attempts of meshsync_transact(), for bindings that cannot use a callback. Begin the first
 * transaction with the attempt 1. The result is the opaque attempt for the next transaction, or 0
 * if the failure is final.
 *
 * @param[in] attempt  The attempt whose commit returned MESHSYNC_E_CONFLICT.
 * @param[in] reason   The enum meshsync_reason of that commit's error.
 *
 * @threads Any. Blocks for up to 16 ms.
 * @since 0.6
 */
MESHSYNC_API uint64_t meshsync_txn_retry_for(uint64_t attempt, int32_t reason);

/**
 * Like meshsync_txn_retry_for(), for a caller that has kept only the message of the error.
 *
 * @param[in] attempt  The attempt whose commit returned MESHSYNC_E_CONFLICT.
 * @param[in] message  The error message of that commit.
 *
 * @threads Any. Blocks for up to 16 ms.
 * @since 0.5
 */
MESHSYNC_API uint64_t meshsync_txn_retry(uint64_t attempt, const char *message);

/**
 * Set a register or a map field.
 *
 * @param[in] condition  The write condition, or NULL for MESHSYNC_IF_ANY.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @retval MESHSYNC_E_TYPE       The collection is not a register or a map, or the path has the
 *                               wrong number of parts. A register needs one part, and a map needs
 *                               at least two. Or a plain value, such as a number, would replace a
 *                               row with declared columns, and has no condition or prior delete.
 * @retval MESHSYNC_E_INVALID    The path, value or context is malformed.
 * @retval MESHSYNC_E_LIMIT      The path, value or transaction exceeds its limit.
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_put(
    meshsync_txn *txn, const char *collection, const meshsync_path *path,
    const meshsync_value *value, const meshsync_condition *condition, meshsync_error *error);

/**
 * Delete the data at a path: a register, a counter, a whole set, a whole map, or a map field with
 * all its descendants. Concurrent writes survive the delete. A deleted counter keeps only
 * concurrent increments. Deleting a path that holds no data is not an error.
 *
 * The old values remain in the history. To destroy them, use meshsync_erase().
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_delete(meshsync_txn *txn, const char *collection, const meshsync_path *path,
                    const meshsync_condition *condition, meshsync_error *error);

/**
 * Add @p delta, which may be negative, to a counter. The counter is a key of a counter collection
 * or a field of a map. The sum wraps around on 64-bit overflow.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_add(meshsync_txn *txn,
                                                                 const char *collection,
                                                                 const meshsync_path *path,
                                                                 int64_t delta,
                                                                 meshsync_error *error);

/**
 * Add an element to a set.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_add(meshsync_txn *txn,
                                                                     const char *collection,
                                                                     meshsync_bytes key,
                                                                     meshsync_bytes element,
                                                                     meshsync_error *error);

/**
 * Remove an element from a set. A concurrent addition of the same element wins.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_remove(meshsync_txn *txn,
                                                                        const char *collection,
                                                                        meshsync_bytes key,
                                                                        meshsync_bytes element,
                                                                        meshsync_error *error);

/**
 * Create an empty map or set at a path.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_touch(meshsync_txn *txn,
                                                                   const char *collection,
                                                                   const meshsync_path *path,
                                                                   meshsync_error *error);

/** A time to live that makes values never expire, regardless of the collection's policy. */
#define MESHSYNC_TTL_NONE UINT64_MAX

/**
 * Set the time to live (TTL) of the values that this transaction puts from now on. The TTL runs
 * from each put, by this node's clock. Once a value has expired, reads of the current state no
 * longer return it on any node, and a running node deletes it for all replicas. See
 * docs/guides/compaction.md.
 *
 * Counters and set elements cannot expire. If the TTL would apply only to counters or set elements,
 * and to no value, the commit fails with MESHSYNC_E_TYPE.
 *
 * @param[in] ttl_ms  The TTL in milliseconds, or MESHSYNC_TTL_NONE. The initial setting, 0, uses
 *     the policy of each collection.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_ttl(meshsync_txn *txn,
                                                                     uint64_t ttl_ms,
                                                                     meshsync_error *error);

/**
 * Like meshsync_txn_set_ttl(), but with an absolute expiry time. A call of either function replaces
 * the setting of the other.
 *
 * @param[in] due_ms  The expiry time in Unix milliseconds (not seconds), or 0 to use the policy of
 *     each collection. A time in seconds is not rejected. It is taken as a date in 1970, so the
 *     values expire immediately.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_due(meshsync_txn *txn,
                                                                     uint64_t due_ms,
                                                                     meshsync_error *error);

/**
 * Attach a lineage to a transaction, replacing any earlier one. A commit with a lineage gets its
 * own change instead of sharing one with concurrent commits. This reduces throughput somewhat when
 * many threads commit.
 *
 * @param[in] lineage  The lineage, which is copied, or NULL for none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A string is not UTF-8, an input is empty, or a note's name is
 *                             reserved or duplicated.
 * @retval MESHSYNC_E_LIMIT    The lineage exceeds MESHSYNC_LINEAGE_BYTES_MAX.
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage, meshsync_error *error);

/**
 * Get a snapshot that includes the transaction's uncommitted writes, even those made after this
 * call. Read it with the functions in read.h. The transaction owns the snapshot, so do not close
 * it. The commit checks that nothing that was read through it has changed.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_snapshot(meshsync_txn *txn,
                                                                      meshsync_snapshot **snapshot,
                                                                      meshsync_error *error);

/**
 * Exempt the following reads from the commit's check, until meshsync_txn_resume_reads(). This is
 * for code that reads only to carry out a write, and guards that write with conditions, as an edit
 * of a list does. Its caller only writes, and so expects no conflict. Calls can be nested. They
 * have no effect in a transaction that is retried, such as one of meshsync_transact().
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_pause_reads(meshsync_txn *txn,
                                                                         meshsync_error *error);

/**
 * End the last successful meshsync_txn_pause_reads().
 *
 * @param[in] txn  May be NULL.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.6
 */
MESHSYNC_API void meshsync_txn_resume_reads(meshsync_txn *txn);

/**
 * Commit a transaction. The transaction ends whether or not the commit succeeds. If no other write
 * is in progress, the commit runs on the calling thread, which needs 128 KiB of stack.
 *
 * @param[in]  options  The options, or NULL to return when the commit is durable on this node.
 * @param[out] token    Receives the version that the commit created, or an empty token if there was
 *     nothing to write. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT     A write condition failed, or a change has touched what the
 *     transaction read. Nothing was written.
 * @retval MESHSYNC_E_TYPE         The time to live applied only to counters or sets. Nothing was
 *     written.
 * @retval MESHSYNC_E_TIMEOUT      The commit is durable on this node, but too few peers
 *     acknowledged it in time. @p token is set and valid.
 * @retval MESHSYNC_E_UNREACHABLE  options->ack asks for peers, but the node is not started.
 * @retval MESHSYNC_E_REFUSED      This device lacks a required right, or a delete guard refused the
 *     commit (see meshsync_policy). Nothing was written. Set options->mass to override a guard.
 * @retval MESHSYNC_E_STORE_FULL   The store has reached its size limit. Nothing was written.
 *     Deletes are still possible.
 * @retval MESHSYNC_E_DISK_FULL    The disk is full. Nothing was written. Deletes are still
 *     possible.
 * @retval MESHSYNC_E_CLOCK        This machine's clock is too far ahead, so peers would delay the
 *     change. The clock is compared with the median of at least two peers, and the tolerance is
 *     meshsync_options.clock_ahead_ms_max. Nothing was written. Correct the clock and try again.
 * @retval MESHSYNC_E_IN_CALLBACK  The call was made from a callback. Use
 *     meshsync_txn_commit_async() instead.
 * @threads Any except the network thread. Blocks on the disk, and on peers if options->ack asks for
 *     them.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit(meshsync_txn *txn, const meshsync_commit_options *options,
                    meshsync_token *token, meshsync_error *error);

/**
 * Receives the result of an asynchronous commit. token and error are valid only during the call.
 * The function runs on the node's writer thread or network thread, and must not block.
 */
typedef void (*meshsync_commit_fn)(void *user, meshsync_status status, const meshsync_token *token,
                                   const meshsync_error *error);

/**
 * Start a commit without waiting for its result. Many commits may be in progress at once. The
 * transaction ends whether or not this call succeeds. @p callback is called exactly once if this
 * call returns MESHSYNC_OK, and never otherwise.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY  Too many commits are already pending (see docs/reference/limits.md).
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit_async(meshsync_txn *txn, const meshsync_commit_options *options,
                          meshsync_commit_fn callback, void *user, meshsync_error *error);

/**
 * Discard a transaction without writing anything. Passing NULL is a harmless no-op.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_txn_abort(meshsync_txn *txn);

/**
 * Set one register and commit durably.
 *
 * This function and the next five are autocommit shortcuts: each runs one write in its own
 * transaction. They copy their arguments, and can return any error of the corresponding transaction
 * function or of meshsync_txn_commit(). Concurrent calls from several threads share one change and
 * one disk sync.
 *
 * @param[out] token  Receives the version that the write created, or an empty token on failure. May
 *                    be NULL.
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_put(meshsync_space *space, const char *collection, meshsync_bytes key,
             const meshsync_value *value, meshsync_token *token, meshsync_error *error);

/**
 * Set one top-level field of a map and commit durably. For nested fields, use meshsync_txn_put().
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_put_field(
    meshsync_space *space, const char *collection, meshsync_bytes key, meshsync_bytes field,
    const meshsync_value *value, meshsync_token *token, meshsync_error *error);

/**
 * Delete a key and commit durably. The key may hold a register, a counter, a set or a map.
 * Concurrent writes survive the delete. Deleting a key that does not exist is not an error and
 * creates no version.
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_delete(meshsync_space *space,
                                                                const char *collection,
                                                                meshsync_bytes key,
                                                                meshsync_token *token,
                                                                meshsync_error *error);

/**
 * Add @p delta, which may be negative, to one counter and commit durably. After an error that
 * leaves the outcome unknown, such as MESHSYNC_E_IO, read the counter before you retry.
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_add(meshsync_space *space,
                                                             const char *collection,
                                                             meshsync_bytes key, int64_t delta,
                                                             meshsync_token *token,
                                                             meshsync_error *error);

/**
 * Add one element to a set and commit durably.
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_set_add(meshsync_space *space, const char *collection, meshsync_bytes key,
                 meshsync_bytes element, meshsync_token *token, meshsync_error *error);
/**
 * Remove one element from a set and commit durably.
 *
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_set_remove(meshsync_space *space, const char *collection, meshsync_bytes key,
                    meshsync_bytes element, meshsync_token *token, meshsync_error *error);

/**
 * Return the bytes of a zero-terminated string, without the terminator. They are not copied.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API meshsync_bytes meshsync_bytes_of(const char *text);
/** Make a STRING value. The text is not copied. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_string(const char *text);
/** Make a BYTES value. The data is not copied. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_bytes(const void *data, size_t len);
/** Make an INT value. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_int(int64_t number);
/** Make a FLOAT value. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_float(double number);
/** Make a BOOL value. Any nonzero argument is true. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_bool(int32_t truth);
/** Make a NIL value. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_nil(void);
/** Make a JSON value. The text is neither copied nor validated. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_json(const char *text);
/** Make a MSGPACK value from canonical bytes, which are not copied. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_msgpack(const void *data, size_t len);
/**
 * Make a MSGPACK value from MessagePack data that need not be canonical, such as the output of
 * another library. Stored values are canonical so that equal values have equal bytes. The
 * conversion sorts map keys, uses the shortest encoding for integers and lengths, and widens floats
 * to 64 bits.
 *
 * @param[out] out    A buffer of 2 * len bytes that receives the canonical form.
 * @param[out] value  Receives the value, whose bytes point into @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The data is not exactly one MessagePack value, a string is not UTF-8,
 *                             or a map key is duplicated or is not a string.
 * @retval MESHSYNC_E_LIMIT    The data exceeds MESHSYNC_VALUE_BYTES_MAX.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_value_pack(const void *data, size_t len,
                                                                    uint8_t *out,
                                                                    meshsync_value *value,
                                                                    meshsync_error *error);

MESHSYNC_END_DECLS

#endif
