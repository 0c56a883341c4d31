/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file write.h
 * @brief Transactions: several writes that become visible at once, here and at every replica.
 *
 * Threads: only one thread at a time may use a transaction and its snapshot. A second call
 * meanwhile does nothing and returns MESHSYNC_E_STATE. Different threads may use different
 * transactions at the same time. Functions copy the bytes that they are given. A failed write
 * leaves the transaction unchanged.
 */
#ifndef MESHSYNC_WRITE_H
#define MESHSYNC_WRITE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** A path: parts[0] is the key, the parts after it are fields. */
typedef struct meshsync_path {
    const meshsync_bytes *parts; /**< 1 to MESHSYNC_PATH_PARTS_MAX parts. */
    size_t parts_count;          /**< Number of parts. */
} meshsync_path;

/** Condition of a write. The writer checks it again at commit. */
typedef enum meshsync_condition_kind {
    MESHSYNC_IF_ANY = 0,      /**< Always write. Replaces all siblings present at commit. */
    MESHSYNC_IF_ABSENT = 1,   /**< Write only if the path holds nothing. */
    MESHSYNC_IF_CONTEXT = 2,  /**< Write only if the path still holds exactly what the context
                                   saw. */
    MESHSYNC_WITH_CONTEXT = 3 /**< Always write, but replace only the siblings that the context
                                   saw. */
} meshsync_condition_kind;

/** A condition, with the context from an earlier read (meshsync_entry.context). */
typedef struct meshsync_condition {
    meshsync_bytes context; /**< Used by the two kinds with a context. Opaque. */
    int32_t kind;           /**< enum meshsync_condition_kind. */
    int32_t reserved;       /**< 0. */
} meshsync_condition;

/** When a commit returns. Set size first; zeros are the defaults. */
typedef struct meshsync_commit_options {
    size_t size;         /**< sizeof, set by the caller. */
    uint64_t timeout_ms; /**< Longest time to wait for peers; 0: 30000. */
    int32_t ack;         /**< enum meshsync_ack, or k >= 1 peers. */
    int32_t reserved;    /**< 0. */
    uint64_t mass;       /**< 1: whatever the transaction removes is meant: no guard refuses it. */
} meshsync_commit_options;

/** A text of the application's own about a commit. */
typedef struct meshsync_note {
    const char *name; /**< UTF-8; not "why", "job", "run" or "in". */
    const char *text; /**< UTF-8. */
} meshsync_note;

/**
 * Why a commit was made, and from what. It stands in the signed change and reaches every replica;
 * meshsync_history_next() shows it. Set size first; NULL and 0 mean: not said. All texts are UTF-8,
 * and together at most MESHSYNC_LINEAGE_BYTES_MAX encoded bytes.
 */
typedef struct meshsync_lineage {
    size_t size;                /**< sizeof, set by the caller. */
    const char *why;            /**< A sentence for people. */
    const char *job;            /**< The program or pipeline that writes. */
    const char *run;            /**< Which run of the job. */
    const char *const *inputs;  /**< What the data was made from: each
                                    "space/collection/key@version" or a URI. */
    size_t inputs_count;        /**< Number of inputs. */
    const meshsync_note *notes; /**< Further texts, with names of your own. */
    size_t notes_count;         /**< Number of notes. */
} meshsync_lineage;

/**
 * Begin a transaction on the current state of a space.
 *
 * @param[out] txn  End it with meshsync_txn_commit(), _commit_async() or _abort().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_begin(meshsync_space *space,
                                                                   meshsync_txn **txn,
                                                                   meshsync_error *error);

/**
 * Set a register, or a field of a map.
 *
 * @param[in] condition  NULL: MESHSYNC_IF_ANY.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  No such collection.
 * @retval MESHSYNC_E_TYPE       The collection has another type, or the path has another depth.
 * @retval MESHSYNC_E_INVALID    Key, value or context is malformed.
 * @retval MESHSYNC_E_LIMIT      Path, value or transaction is over its limit.
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_put(
    meshsync_txn *txn, const char *collection, const meshsync_path *path,
    const meshsync_value *value, const meshsync_condition *condition, meshsync_error *error);

/**
 * Remove the data at a path: a register, a counter, a whole set, a map, or a part of a map with
 * everything below. Concurrent writes survive; a removed counter keeps only numbers that are added
 * concurrently. Removing from an empty path is not an error.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_delete(meshsync_txn *txn, const char *collection, const meshsync_path *path,
                    const meshsync_condition *condition, meshsync_error *error);

/**
 * Add to a counter; delta may be negative. The sum wraps beyond 64 bits.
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
 * Put an element into a set.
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
 * Take an element out of a set. A concurrent addition wins.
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

/** A time to live: the value has no end, whatever the policy of its collection says. */
#define MESHSYNC_TTL_NONE UINT64_MAX

/**
 * Give the values that this transaction puts from now on a time to live, counted from each put by
 * this node's clock. When it is over no read of now shows the value, at any node, and a running
 * node deletes it for all. Counters and elements of sets have none: the commit fails with
 * MESHSYNC_E_TYPE if the time to live would apply to nothing but them. See docs/guides/ttl.md.
 *
 * @param[in] ttl_ms  Or MESHSYNC_TTL_NONE. 0: as the policy of each collection says, which is how
 *                    a transaction begins.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_ttl(meshsync_txn *txn,
                                                                     uint64_t ttl_ms,
                                                                     meshsync_error *error);

/**
 * The same with the moment at which the values end. The last call of the two counts.
 *
 * @param[in] due_ms  Unix milliseconds. 0: as the policy of each collection says.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_due(meshsync_txn *txn,
                                                                     uint64_t due_ms,
                                                                     meshsync_error *error);

/**
 * Say why this transaction is committed, and from what its data was made. The last call counts. The
 * commit then gets a change of its own instead of sharing one with other commits, which costs some
 * speed when many threads commit.
 *
 * @param[in] lineage  Copied. NULL: say nothing.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A text is not UTF-8, an input is empty, or a note's name is reserved
 *                             or there twice.
 * @retval MESHSYNC_E_LIMIT    It is over MESHSYNC_LINEAGE_BYTES_MAX.
 * @threads One at a time per transaction. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage, meshsync_error *error);

/**
 * Get a snapshot of the space that includes the writes of this transaction, also later ones. All
 * functions of read.h accept it. The transaction owns the snapshot: do not close it.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_snapshot(meshsync_txn *txn,
                                                                      meshsync_snapshot **snapshot,
                                                                      meshsync_error *error);

/**
 * Commit a transaction. The transaction ends, whatever the result is. If no other write is running,
 * the calling thread does the work itself and needs 128 KiB of stack.
 *
 * @param[in]  options  NULL: durable.
 * @param[out] token    May be NULL. The version that the commit made; empty if there was nothing to
 *                      write.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT    A condition does not hold; nothing was written.
 * @retval MESHSYNC_E_TYPE        Nothing was written: the time to live applied only to counters or
 *                                sets.
 * @retval MESHSYNC_E_TIMEOUT     The commit is durable at this node, but fewer than k peers
 *                                confirmed it in time. @p token is set and stays valid.
 * @retval MESHSYNC_E_UNREACHABLE The options ask for k peers, and the node is not started.
 * @retval MESHSYNC_E_REFUSED     Nothing was written: a collection's guard does not let so much go
 *                                (meshsync_policy). If it is meant, commit with options.mass.
 * @retval MESHSYNC_E_STORE_FULL  Or MESHSYNC_E_DISK_FULL: nothing was written. Deletes still work.
 * @retval MESHSYNC_E_CLOCK       Nothing was written: this machine's clock is more than
 *                                options.clock_ahead_ms_max ahead of the median of its peers'
 *                                clocks (at least two), so peers would hold the change back. Set
 *                                the clock, then try again.
 * @retval MESHSYNC_E_IN_CALLBACK Called in a callback; the transaction has ended. Use
 *                                meshsync_txn_commit_async() there.
 * @threads Any but the network thread. Blocks on the disk, and on peers if the options ask for
 * them.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit(meshsync_txn *txn, const meshsync_commit_options *options,
                    meshsync_token *token, meshsync_error *error);

/**
 * Receives the result of an asynchronous commit. token and error are valid only during the call.
 * Runs on the node's writer thread or network thread, and must not block.
 */
typedef void (*meshsync_commit_fn)(void *user, meshsync_status status, const meshsync_token *token,
                                   const meshsync_error *error);

/**
 * Start a commit without waiting for its result; many commits may run at the same time. The
 * transaction ends, whatever this call returns. The callback is called exactly once if the call
 * returns MESHSYNC_OK, else never.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY  Too many commits wait already (docs/reference/limits.md).
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit_async(meshsync_txn *txn, const meshsync_commit_options *options,
                          meshsync_commit_fn callback, void *user, meshsync_error *error);

/**
 * Drop a transaction without writing anything. NULL is allowed.
 *
 * @threads One at a time per transaction. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_txn_abort(meshsync_txn *txn);

/**
 * Set one register durably, in a transaction of its own. Such calls from several threads share one
 * change and one sync to disk. This is also true of the five functions below it, which copy what
 * they are given and fail like the function of a transaction that they are named after, or like
 * meshsync_txn_commit().
 *
 * @param[out] token  May be NULL. The version that the write made; empty if it failed.
 *
 * @threads Any but the network thread. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_put(meshsync_space *space, const char *collection, meshsync_bytes key,
             const meshsync_value *value, meshsync_token *token, meshsync_error *error);

/**
 * Set one field of a map durably. For fields below fields use meshsync_txn_put().
 *
 * @threads Any but the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_put_field(
    meshsync_space *space, const char *collection, meshsync_bytes key, meshsync_bytes field,
    const meshsync_value *value, meshsync_token *token, meshsync_error *error);

/**
 * Remove all that a key holds, durably: a register, a counter, a whole set or map. Concurrent
 * writes survive. A key that holds nothing is not an error, and makes no version.
 *
 * @threads Any but the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_delete(meshsync_space *space,
                                                                const char *collection,
                                                                meshsync_bytes key,
                                                                meshsync_token *token,
                                                                meshsync_error *error);

/**
 * Add to one counter durably; delta may be negative. After an error that leaves the outcome
 * unknown, such as MESHSYNC_E_IO, read the counter before you add again.
 *
 * @threads Any but the network thread. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_add(meshsync_space *space,
                                                             const char *collection,
                                                             meshsync_bytes key, int64_t delta,
                                                             meshsync_token *token,
                                                             meshsync_error *error);

/** Put one element into a set durably. @threads Any but the network thread. @since 0.2 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_set_add(meshsync_space *space, const char *collection, meshsync_bytes key,
                 meshsync_bytes element, meshsync_token *token, meshsync_error *error);
/** Take one element out of a set durably. @threads Any but the network thread. @since 0.2 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_set_remove(meshsync_space *space, const char *collection, meshsync_bytes key,
                    meshsync_bytes element, meshsync_token *token, meshsync_error *error);

/**
 * The bytes of a zero-terminated text. They are not copied.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API meshsync_bytes meshsync_bytes_of(const char *text);
/** A STRING value. The text is not copied. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_string(const char *text);
/** A BYTES value. The data is not copied. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_bytes(const void *data, size_t len);
/** An INT value. @threads Any. @since 0.1 */
MESHSYNC_API meshsync_value meshsync_value_int(int64_t number);
/** A FLOAT value. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_float(double number);
/** A BOOL value: 0 is false, all else is true. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_bool(int32_t truth);
/** A NIL value. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_nil(void);
/** A JSON value. The text is not copied, and its syntax not checked. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_json(const char *text);
/** A MSGPACK value of canonical bytes. They are not copied. @threads Any. @since 0.2 */
MESHSYNC_API meshsync_value meshsync_value_msgpack(const void *data, size_t len);
/**
 * Make a MSGPACK value of msgpack as other libraries write it. Stored values are canonical, so that
 * equal values have equal bytes: this sorts the keys of maps, shortens numbers and lengths, and
 * widens floats.
 *
 * @param[out] out    Memory for the canonical form; the caller gives 2 * len bytes.
 * @param[out] value  Its bytes are in @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The data is not one msgpack value, or has no canonical form: a text
 *                             is not UTF-8, or a key of a map is no text or is there twice.
 * @retval MESHSYNC_E_LIMIT    The data is over MESHSYNC_VALUE_BYTES_MAX.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_value_pack(const void *data, size_t len,
                                                                    uint8_t *out,
                                                                    meshsync_value *value,
                                                                    meshsync_error *error);

MESHSYNC_END_DECLS

#endif
