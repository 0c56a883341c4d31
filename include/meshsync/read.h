/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file read.h
 * @brief Consistent reads on the caller's own thread: snapshots, gets, scans, conflicts.
 *
 * Threads: only one thread at a time may use a snapshot and its scans. A second call meanwhile
 * returns MESHSYNC_E_STATE. A close meanwhile does nothing but write a line to the log; the object
 * then stays until its owner is closed: a scan until its snapshot, a snapshot until its node.
 * The next call on a snapshot older than options.snapshot_ms_max releases the snapshot and returns
 * MESHSYNC_E_EXPIRED, so that no reader keeps old pages of the store for ever.
 *
 * Lifetimes: the bytes of a value point into the store. They stay as they are until the snapshot is
 * closed, or a call on it returns MESHSYNC_E_EXPIRED. Only until the next call on the snapshot or
 * its scans are valid: keys, contexts, values that a merge function computed, and, in the snapshot
 * of a transaction, the transaction's own writes.
 */
#ifndef MESHSYNC_READ_H
#define MESHSYNC_READ_H

#include <meshsync/space.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** One of the concurrent values of a path. */
typedef struct meshsync_sibling {
    meshsync_value value;                   /**< Valid as long as the snapshot. */
    uint64_t hlc;                           /**< Stamp of the change that wrote it. */
    uint64_t seq;                           /**< Number of that change in its actor's history. */
    uint64_t lsn;                           /**< Place of that change in this node's log. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< Actor that wrote it: one epoch of a device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Device that wrote it. */
} meshsync_sibling;

/** What meshsync_entry.value.reserved says of the value. */
typedef enum meshsync_merge_state {
    MESHSYNC_MERGE_DONE = 0,   /**< It is what the collection's view shows. */
    MESHSYNC_MERGE_MISSING = 1 /**< It is the last writer's of several values, because the
                                    collection's merge function is not registered at this node. */
} meshsync_merge_state;

/** The data at a path. The top of this file says how long its pointers are valid. */
typedef struct meshsync_entry {
    meshsync_bytes key;      /**< Encoded path, as given or as found by a scan; see
                                  meshsync_entry_part(). */
    meshsync_value value;    /**< The value that the collection's view shows, or the sum of a
                                  counter. */
    meshsync_bytes context;  /**< Names the siblings that this read saw, for conditions of later
                                  writes. Opaque. */
    uint32_t siblings_count; /**< Number of concurrent values; more than 1 is a conflict. */
    int32_t kind;            /**< 0: a value; 1: a counter; 2: a set element; 3: a map or set, which
                                  exists because it was touched or has content. */
} meshsync_entry;

/**
 * Open a snapshot of the current state. It does not change while other writes go on.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_RESOURCE  All reader slots are taken.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_open(meshsync_space *space,
                                                                       meshsync_snapshot **snapshot,
                                                                       meshsync_error *error);

/**
 * Release a snapshot and its scans. NULL is allowed.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API void meshsync_snapshot_close(meshsync_snapshot *snapshot);

/**
 * Get another snapshot of exactly the same state, for another thread. Both are used and closed
 * independently, in any order, and are of the same age.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_INVALID      It is the snapshot of a transaction.
 * @retval MESHSYNC_E_UNSUPPORTED  The store was made on a machine with larger pages of memory.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_share(meshsync_snapshot *snapshot,
                                                                        meshsync_snapshot **other,
                                                                        meshsync_error *error);

/**
 * Make a snapshot show the current state, also after it has expired. While nothing was committed
 * this only begins its age anew, and what it lent stays valid. Else it is like closing the snapshot
 * and opening another one: scans of it return MESHSYNC_E_EXPIRED. A loop that wants the newest
 * state for each read keeps one snapshot and renews it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE    It is held, and there is a newer state. Nothing changed.
 * @retval MESHSYNC_E_INVALID  It is the snapshot of a transaction, or of an earlier version.
 * @retval MESHSYNC_E_RESOURCE All reader slots are taken. The snapshot has expired.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_renew(meshsync_snapshot *snapshot,
                                                                        meshsync_error *error);

/**
 * Keep a snapshot from expiring, so that values which it lent stay as they are for longer than
 * options.snapshot_ms_max. The store keeps old pages meanwhile, and grows: meshsync_stats has
 * snapshots_held and snapshot_oldest_ms. Each successful call needs one meshsync_snapshot_let_go();
 * closing the snapshot ends all of them.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_INVALID  It is the snapshot of a transaction, which ends with that.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_hold(meshsync_snapshot *snapshot,
                                                                       meshsync_error *error);

/**
 * End one meshsync_snapshot_hold(). After the last one the snapshot expires as usual, so its next
 * call may return MESHSYNC_E_EXPIRED.
 *
 * @threads Any, also while another call uses the snapshot, but not while it is being closed. Does
 *          not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_snapshot_let_go(meshsync_snapshot *snapshot);

/** What a snapshot shows. Set size first. */
typedef struct meshsync_snapshot_info {
    size_t size;                           /**< sizeof, set by the caller. */
    uint64_t changes;                      /**< Changes accepted. */
    uint64_t entries;                      /**< Live dots: values, elements, increments. */
    uint64_t heads;                        /**< Changes that no other change builds on. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /**< meshsync_digest.digest of this state. */
    meshsync_token version;                /**< Token for everything that the snapshot has. */
} meshsync_snapshot_info;

/**
 * Get the version and the digest of a snapshot: they name what was read, for example in the log of
 * a training run. meshsync_space_digest() and meshsync_space_version() tell of now instead. The
 * snapshot of a transaction tells of the state on which the transaction builds, without its writes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT    The snapshot has more than ten concurrent heads, which no token can
 *                             name. version is empty; all other members are set.
 * @retval MESHSYNC_E_UNSUPPORTED  It is the snapshot of an earlier version, which has no digest.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store; the time does not grow with the data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_get_info(
    meshsync_snapshot *snapshot, meshsync_snapshot_info *info, meshsync_error *error);

/**
 * Get facts about a collection as the snapshot shows it. Its digest names its content.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The snapshot has no such collection.
 * @retval MESHSYNC_E_UNSUPPORTED  It is the snapshot of an earlier version, which has no digest.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store; the time does not grow with the data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_collection(meshsync_snapshot *snapshot, const char *collection,
                             meshsync_collection_info *info, meshsync_error *error);

/**
 * Count the values of a collection whose time to live is over, and which are not deleted yet. The
 * snapshot does not show them, but the collection's digest and number of entries have them. Two
 * snapshots with the same digest and the same count show the same.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The snapshot has no such collection.
 * @retval MESHSYNC_E_UNSUPPORTED  It is the snapshot of an earlier version, which hides none.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the whole collection, if the node has ever had a value
 *          with a time to live.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_ended(meshsync_snapshot *snapshot,
                                                                        const char *collection,
                                                                        uint64_t *values,
                                                                        meshsync_error *error);

/**
 * Count the keys of a collection: the entries of a scan without options. Reads all of them.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The snapshot has no such collection.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store, for a time that grows with the data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_count(meshsync_snapshot *snapshot,
                                                                        const char *collection,
                                                                        uint64_t *keys,
                                                                        meshsync_error *error);

/**
 * Read a register, a counter or a field of a map, or check whether a set or map exists.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND      The path holds nothing, or the collection does not exist.
 *                                   *entry still has a context, which says that nothing was seen.
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_STORE_CORRUPT  The record is damaged. Damage never looks like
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
 * Get one sibling of the entry that this snapshot's last get or scan step returned. Siblings ascend
 * by (HLC, actor, seq, index), so the last one is the last writer's. Returns MESHSYNC_E_END after
 * the last sibling.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sibling_at(meshsync_snapshot *snapshot,
                                                                    uint32_t index,
                                                                    meshsync_sibling *sibling,
                                                                    meshsync_error *error);

/**
 * Get the time at which the value ends that this snapshot's last get or scan step showed
 * (meshsync_txn_set_ttl()). A snapshot does not show values that had ended when it was opened or
 * renewed. One of an earlier version shows all that were not deleted then.
 *
 * @param[out] due_ms  Unix milliseconds; 0: the value has no end.
 *
 * @threads One at a time per snapshot. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_entry_due(meshsync_snapshot *snapshot,
                                                                   uint64_t *due_ms,
                                                                   meshsync_error *error);

/**
 * Check whether a set has an element: MESHSYNC_OK if so, else MESHSYNC_E_NOT_FOUND.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_set_contains(meshsync_snapshot *snapshot,
                                                                      const char *collection,
                                                                      meshsync_bytes key,
                                                                      meshsync_bytes element,
                                                                      meshsync_error *error);

/** Order of a scan. */
typedef enum meshsync_direction {
    MESHSYNC_ASCENDING = 0, /**< Smallest key first. */
    MESHSYNC_DESCENDING = 1 /**< Largest key first. */
} meshsync_direction;

/**
 * Range of a scan. Set size first; zeros mean everything, ascending. "Next part" is the part of
 * each path directly after `below`.
 */
typedef struct meshsync_scan_options {
    size_t size;           /**< sizeof, set by the caller. */
    meshsync_path below;   /**< Show only what is below this path: elements of a set, fields of a
                                map. */
    meshsync_bytes prefix; /**< The next part begins with these bytes. */
    meshsync_bytes from;   /**< The next part is at or after this; descending: at or before. */
    meshsync_bytes until;  /**< The next part is before this; descending: after. */
    uint64_t limit;        /**< Maximum number of entries; 0: no limit. */
    int32_t direction;     /**< enum meshsync_direction. */
    int32_t deep;          /**< 1: show every leaf below, with its whole path. 0: show each next
                                part once; a map of a million fields is then one entry, found in one
                                step. */
} meshsync_scan_options;

/**
 * Begin an ordered scan of a collection. meshsync_scan_next() returns the entries. Closing the
 * snapshot also closes the scan.
 *
 * @param[in] options  NULL: all keys, ascending.
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_open(
    meshsync_snapshot *snapshot, const char *collection, const meshsync_scan_options *options,
    meshsync_scan **scan, meshsync_error *error);

/**
 * Get the next entry. Returns MESHSYNC_E_END after the last entry.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_next(meshsync_scan *scan,
                                                                   meshsync_entry *entry,
                                                                   meshsync_error *error);

/**
 * Get many entries at once, which costs less for each. Their keys are plain: the part directly
 * after options.below, decoded. They have no context. All of their bytes are valid until the next
 * call of this function for the scan, whatever else is read meanwhile, or until the scan or its
 * snapshot is closed.
 *
 * @param[out] entries    Room for @p count_max entries.
 * @param[in]  count_max  At least 1.
 * @param[out] count      Number of entries, 1 or more after success. It may be less than
 *                        @p count_max before the end, too. When the call fails, the entries before
 *                        the failure are valid.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END      There are no more entries; @p count is 0.
 * @retval MESHSYNC_E_INVALID  The scan is deep or of conflicts, so its keys have several parts.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_scan_take(meshsync_scan *scan,
                                                                   meshsync_entry *entries,
                                                                   size_t count_max, size_t *count,
                                                                   meshsync_error *error);

/**
 * Release a scan before its snapshot. NULL is allowed.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API void meshsync_scan_close(meshsync_scan *scan);

/**
 * Begin a scan of all conflicts: paths of the space that have more than one sibling.
 *
 * meshsync_scan_next() returns the entries, meshsync_scan_collection() the collection of each.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_conflicts_open(meshsync_snapshot *snapshot,
                                                                        meshsync_scan **scan,
                                                                        meshsync_error *error);

/**
 * Collection of the entry that the scan returned last, zero-terminated. Valid until the next call
 * on the snapshot or its scans.
 *
 * @threads One at a time per snapshot.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_scan_collection(const meshsync_scan *scan);

/**
 * Decode one part of an encoded path such as meshsync_entry.key. Part 0 is the key.
 *
 * @param[out] out      The decoded part; the caller gives MESHSYNC_PATH_BYTES_MAX bytes.
 * @param[out] out_len  Bytes written.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  The path has fewer parts.
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_entry_part(meshsync_bytes key,
                                                                    uint32_t index, uint8_t *out,
                                                                    size_t *out_len);

MESHSYNC_END_DECLS

#endif
