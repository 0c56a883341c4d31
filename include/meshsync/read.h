/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file read.h
 * @brief Snapshots, lookups, scans and conflicts. All reads run on the calling thread.
 *
 * Expiry: a snapshot expires when it is older than meshsync_options.snapshot_ms_max, so that a
 * reader cannot pin old pages of the store forever. The next call on an expired snapshot releases
 * its pages and returns MESHSYNC_E_EXPIRED.
 *
 * Lifetimes: the bytes of a value point directly into the store. They stay valid until the snapshot
 * is closed or a call on it returns MESHSYNC_E_EXPIRED. Other data is valid only until the next
 * call on the snapshot or its scans. This applies to keys, contexts, values computed by a merge
 * function, and the uncommitted writes in a transaction's snapshot.
 *
 * Threads: only one thread at a time may use a snapshot and its scans. A concurrent call returns
 * MESHSYNC_E_STATE. A concurrent close only logs a warning. A scan then stays open until its
 * snapshot is closed. A snapshot stays open until its node is closed.
 */
#ifndef MESHSYNC_READ_H
#define MESHSYNC_READ_H

#include <meshsync/space.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** One of the concurrent values at a path. */
typedef struct meshsync_sibling {
    meshsync_value value;                   /**< The value, which is valid as long as the
                                                 snapshot. */
    uint64_t hlc;                           /**< Hybrid logical clock (HLC) timestamp of the change
                                                 that wrote the value. */
    uint64_t seq;                           /**< Sequence number of that change among its actor's
                                                 changes. */
    uint64_t lsn;                           /**< Position (LSN) of that change in this node's
                                                 log. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< The actor that wrote the value. An actor is one
                                                 epoch of a device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that wrote the value. */
} meshsync_sibling;

/**
 * The values of meshsync_entry.value.reserved, which tell whether the collection's view was
 * applied.
 */
typedef enum meshsync_merge_state {
    MESHSYNC_MERGE_DONE = 0,    /**< The value is the result of the collection's view. */
    MESHSYNC_MERGE_MISSING = 1, /**< The collection's merge function is not registered on this node,
                                    so the value is the last writer's sibling. */
    MESHSYNC_MERGE_OUTRANKED = 2 /**< Only in a sibling: the rules prefer another, so the
                                      collection's merge function does not get it. Since 0.6. */
} meshsync_merge_state;

/**
 * The data at one path. The comment at the top of this file gives the lifetimes of its pointers.
 */
typedef struct meshsync_entry {
    meshsync_bytes key;      /**< The encoded path. Decode it with meshsync_entry_part(). */
    meshsync_value value;    /**< The value that the collection's view selects, or the sum of a
                                  counter. */
    meshsync_bytes context;  /**< The opaque causal context, which identifies the siblings that this
                                  read saw. Pass it in a meshsync_condition. */
    uint32_t siblings_count; /**< Number of concurrent values. More than 1 is a conflict. */
    int32_t kind;            /**< 0 for a value, 1 for a counter, 2 for a set element, or 3 for a
                                  map or set. A map or set exists if it has content or was created
                                  with meshsync_txn_touch(). */
} meshsync_entry;

/**
 * Open a snapshot of the current state of a space. Later commits do not affect the snapshot.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_RESOURCE  All reader slots are in use; see meshsync_options.readers_max.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_open(meshsync_space *space,
                                                                       meshsync_snapshot **snapshot,
                                                                       meshsync_error *error);

/**
 * Close a snapshot and its scans. Passing NULL is a harmless no-op.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API void meshsync_snapshot_close(meshsync_snapshot *snapshot);

/**
 * Open a second snapshot of exactly the same state, for use by another thread.
 *
 * The two snapshots have the same age. They are used and closed independently, in any order.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_INVALID  The snapshot belongs to a transaction.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_share(meshsync_snapshot *snapshot,
                                                                        meshsync_snapshot **other,
                                                                        meshsync_error *error);

/**
 * Advance a snapshot to the current state, even if it has expired. A loop that needs the latest
 * state for each read should keep one snapshot and renew it.
 *
 * If nothing has been committed since the snapshot was opened, this only resets its age, and the
 * values borrowed from it stay valid. Otherwise the effect is that of closing the snapshot and
 * opening a new one, and its existing scans return MESHSYNC_E_EXPIRED.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE     A newer state exists, but the snapshot is held by
 *                              meshsync_snapshot_hold(). The snapshot is unchanged.
 * @retval MESHSYNC_E_INVALID   The snapshot belongs to a transaction or shows an earlier version.
 * @retval MESHSYNC_E_RESOURCE  All reader slots are in use. The snapshot is now expired.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_renew(meshsync_snapshot *snapshot,
                                                                        meshsync_error *error);

/**
 * Make an expired snapshot readable again, at the state that it showed before. A long loop can thus
 * read one state without preventing the store from reusing pages. Does nothing if the snapshot has
 * not expired.
 *
 * If anything has been committed meanwhile, the snapshot then shows an earlier version, like one
 * from meshsync_snapshot_open_at(), but still hides the values that it hid. Its scans keep
 * returning MESHSYNC_E_EXPIRED, so open a new scan from the last key.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_FORGOTTEN  Compaction has discarded the state. The snapshot stays expired.
 * @retval MESHSYNC_E_INVALID    The snapshot belongs to a transaction.
 * @retval MESHSYNC_E_RESOURCE   All reader slots are in use.
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_resume(meshsync_snapshot *snapshot, meshsync_error *error);

/**
 * Prevent a snapshot from expiring, so that the values borrowed from it stay valid for longer than
 * meshsync_options.snapshot_ms_max. The store cannot reuse old pages meanwhile, so it grows.
 * Monitor this with snapshots_held and snapshot_oldest_ms in meshsync_stats.
 *
 * Match each successful call with one call of meshsync_snapshot_let_go(). Closing the snapshot
 * releases all its holds.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_INVALID  The snapshot belongs to a transaction, and cannot outlive it.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_hold(meshsync_snapshot *snapshot,
                                                                       meshsync_error *error);

/**
 * Release one hold taken by meshsync_snapshot_hold(). After the last hold is released, the snapshot
 * expires as usual, so the next call on it may return MESHSYNC_E_EXPIRED.
 *
 * @threads Any, even while another call is using the snapshot, but not while the snapshot is being
 *     closed. Does not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_snapshot_let_go(meshsync_snapshot *snapshot);

/**
 * End the validity of all keys and values that were borrowed from a snapshot so far, even if it is
 * held. The snapshot keeps showing the same state, and its open scans continue where they were.
 *
 * On an encrypted node, a snapshot keeps the pages that it has decrypted, so that borrowed values
 * stay valid. Beyond pinned_bytes_max, reads return MESHSYNC_E_LIMIT. Call this function
 * in a loop that reads more. It is cheap enough to call before every read, and does nothing on an
 * unencrypted node or an expired snapshot. Accepts NULL.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.3
 */
MESHSYNC_API void meshsync_snapshot_release(meshsync_snapshot *snapshot);

/** Identifies the state that a snapshot shows. */
typedef struct meshsync_snapshot_info {
    size_t size;                           /**< Set this to the sizeof of the struct. */
    uint64_t changes;                      /**< Number of accepted changes. */
    uint64_t entries;                      /**< Number of ops still in effect, as in
                                                meshsync_space_info. */
    uint64_t heads;                        /**< Number of changes on which no other change
                                                depends. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /**< The meshsync_digest.digest of this state. */
    meshsync_token version;                /**< The version token of this state. */
} meshsync_snapshot_info;

/**
 * Get the version and the digest of a snapshot. They identify exactly which data was read, for
 * example in the log of a training run. For the current state, use meshsync_space_version() and
 * meshsync_space_digest(). For a transaction's snapshot, the result describes the state without the
 * transaction's uncommitted writes.
 *
 * More than ten heads are merged as by meshsync_space_version(). If the space has changed since the
 * snapshot was opened, other nodes can then wait for the version, but refuse to read at it. To
 * avoid that, call meshsync_space_version() just before opening the snapshot.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_UNSUPPORTED  The snapshot shows an earlier version, for which no digest is
 *     stored.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store, in a time that does not grow with the
 *     amount of data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_get_info(
    meshsync_snapshot *snapshot, meshsync_snapshot_info *info, meshsync_error *error);

/**
 * Get information about a collection as of a snapshot. info->digest identifies the collection's
 * content.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND    The collection does not exist in the snapshot.
 * @retval MESHSYNC_E_UNSUPPORTED  The snapshot shows an earlier version, for which no digest is
 *                                 stored.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store, in a time that does not grow with the
 *     amount of data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_collection(meshsync_snapshot *snapshot, const char *collection,
                             meshsync_collection_info *info, meshsync_error *error);

/**
 * Count the values of a collection that have expired but are not yet deleted. The snapshot hides
 * these values, but the collection's digest and entry count still include them. Two snapshots show
 * the same content if both the digest and this count are equal.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND    The collection does not exist in the snapshot.
 * @retval MESHSYNC_E_UNSUPPORTED  The snapshot shows an earlier version, in which expired values
 *                                 are not hidden.
 * @retval MESHSYNC_E_EXPIRED      The snapshot itself has expired.
 * @threads One at a time per snapshot. Reads the whole collection if the node has ever stored a
 *     value with a time to live.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_ended(meshsync_snapshot *snapshot,
                                                                        const char *collection,
                                                                        uint64_t *values,
                                                                        meshsync_error *error);

/**
 * Count the keys of a collection. The result is the number of entries that a scan without options
 * returns.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist in the snapshot.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads every key of the collection.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_count(meshsync_snapshot *snapshot,
                                                                        const char *collection,
                                                                        uint64_t *keys,
                                                                        meshsync_error *error);

/**
 * Read a register, a counter or a map field, or check whether a set or map exists.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND      The path holds no data, or the collection does not exist.
 *                                   entry->context is still set, and records that no value was
 *                                   seen.
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_STORE_CORRUPT  The record is damaged. Damage is never reported as
 *                                   MESHSYNC_E_NOT_FOUND.
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_get(meshsync_snapshot *snapshot,
                                                             const char *collection,
                                                             const meshsync_path *path,
                                                             meshsync_entry *entry,
                                                             meshsync_error *error);

/**
 * Get a sibling of the entry that the last lookup or scan step on this snapshot returned. Siblings
 * are in ascending order of (HLC, actor, seq, index), so the last writer's sibling comes last.
 * Returns MESHSYNC_E_END if the zero-based @p index is past the last sibling.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sibling_at(meshsync_snapshot *snapshot,
                                                                    uint32_t index,
                                                                    meshsync_sibling *sibling,
                                                                    meshsync_error *error);

/**
 * Get the expiry time of the value that the last lookup or scan step on this snapshot returned; see
 * meshsync_txn_set_ttl(). A snapshot hides the values that had expired when it was opened or
 * renewed. A snapshot of an earlier version shows every value that had not been deleted in that
 * version.
 *
 * @param[out] due_ms  Receives the expiry time in Unix milliseconds, or 0 if the value never
 *                     expires.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_entry_due(meshsync_snapshot *snapshot,
                                                                   uint64_t *due_ms,
                                                                   meshsync_error *error);

/**
 * Check whether a set contains an element. Returns MESHSYNC_OK if it does, and MESHSYNC_E_NOT_FOUND
 * if it does not.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_set_contains(meshsync_snapshot *snapshot,
                                                                      const char *collection,
                                                                      meshsync_bytes key,
                                                                      meshsync_bytes element,
                                                                      meshsync_error *error);

/** The order of a scan. */
typedef enum meshsync_direction {
    MESHSYNC_ASCENDING = 0, /**< Smallest key first. */
    MESHSYNC_DESCENDING = 1 /**< Largest key first. */
} meshsync_direction;

/**
 * The range and order of a scan. If all members are 0, the scan returns all keys in ascending
 * order.
 *
 * `prefix`, `from` and `until` apply to the child part, which is the part of each path that
 * directly follows `below`. If `below` is empty, the child part is the key.
 */
typedef struct meshsync_scan_options {
    size_t size;           /**< Set this to the sizeof of the struct. */
    meshsync_path below;   /**< Scan only the descendants of this path: the elements of a set or the
                                fields of a map. */
    meshsync_bytes prefix; /**< Return only child parts that begin with these bytes. */
    meshsync_bytes from;   /**< The child part at which the scan starts (inclusive), in scan
                                order. */
    meshsync_bytes until;  /**< The child part at which the scan stops (exclusive), in scan
                                order. */
    uint64_t limit;        /**< Maximum number of entries, or 0 for no limit. */
    int32_t direction;     /**< enum meshsync_direction. */
    int32_t deep;          /**< With 1, the scan returns every nested value with its full path. With
                                0, it returns each child part once, so that a map with a million
                                fields is one entry and takes one step. */
} meshsync_scan_options;

/**
 * Begin an ordered scan of a collection. Read the entries with meshsync_scan_next(). Closing the
 * snapshot also closes the scan.
 *
 * @param[in] options  The options, or NULL for all keys in ascending order.
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_open(
    meshsync_snapshot *snapshot, const char *collection, const meshsync_scan_options *options,
    meshsync_scan **scan, meshsync_error *error);

/**
 * Get the next entry of a scan. Returns MESHSYNC_E_END after the last entry.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_next(meshsync_scan *scan,
                                                                   meshsync_entry *entry,
                                                                   meshsync_error *error);

/**
 * Get a batch of entries, which is faster per entry than meshsync_scan_next().
 *
 * The `key` of each entry is the decoded child part (see meshsync_scan_options), not an encoded
 * path. The entries have no context. Their bytes stay valid until the next call of this function on
 * the same scan, or until the scan or its snapshot is closed. Other reads do not invalidate them.
 *
 * @param[out] entries    An array of @p count_max entries.
 * @param[in]  count_max  The capacity of @p entries, at least 1.
 * @param[out] count      Receives the number of entries, which is at least 1 on success. A short
 *                        batch does not mean that the scan has ended. If the call fails, the
 *                        entries read before the failure are valid.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END      There are no more entries, and @p count is 0.
 * @retval MESHSYNC_E_INVALID  The scan is a deep scan or a scan of conflicts, whose keys have
 *                             several parts.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_take(meshsync_scan *scan,
                                                                   meshsync_entry *entries,
                                                                   size_t count_max, size_t *count,
                                                                   meshsync_error *error);

/**
 * Close a scan and leave its snapshot open. Passing NULL is a harmless no-op.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API void meshsync_scan_close(meshsync_scan *scan);

/**
 * Begin a scan of all conflicts in a space. A conflict is a path with more than one sibling.
 *
 * Read the entries with meshsync_scan_next(), and the collection of each entry with
 * meshsync_scan_collection().
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_conflicts_open(meshsync_snapshot *snapshot,
                                                                        meshsync_scan **scan,
                                                                        meshsync_error *error);

/**
 * Return the collection name of the entry that the scan returned last. The zero-terminated string
 * is valid until the next call on the snapshot or its scans.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_scan_collection(const meshsync_scan *scan);

/**
 * Decode one part of an encoded path, such as meshsync_entry.key. Part 0 is the key.
 *
 * @param[out] out      A buffer of MESHSYNC_PATH_BYTES_MAX bytes that receives the decoded part.
 * @param[out] out_len  Receives the length of the part in bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  @p index is past the last part.
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_entry_part(meshsync_bytes key,
                                                                    uint32_t index, uint8_t *out,
                                                                    size_t *out_len);

MESHSYNC_END_DECLS

#endif
