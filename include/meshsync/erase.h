/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file erase.h
 * @brief Irreversibly destroying values on all nodes, including in histories, earlier versions and
 *     tags.
 *
 * A delete leaves the old values in the history. An erasure deletes a key, and every node then
 * removes (redacts) all past values of that key from its log. The key itself remains in the
 * history, as do the authors and times of its writes. An erasure cannot be undone. See
 * docs/guides/erasure.md.
 *
 * The C++ member functions named erase() are ordinary deletes, and do not call meshsync_erase().
 *
 * Threads: each function states its own rules.
 */
#ifndef MESHSYNC_ERASE_H
#define MESHSYNC_ERASE_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/compact.h>
#include <meshsync/read.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** Bits of meshsync_erasure.flags. */
typedef enum meshsync_erase_flag {
    MESHSYNC_ERASE_IF_PRESENT = 1, /**< Also accept a path of which this node has no trace. */
    MESHSYNC_ERASE_ONLY_HERE = 2   /**< Spare the related branches. */
} meshsync_erase_flag;

/** A value of meshsync_erase_report.held_by: a snapshot from before the erasure is still open, in
 * this or another process, so the data file cannot be overwritten yet. */
#define MESHSYNC_HELD_BY_READER 101
/** Another value: the node's folder has a file that a repair set aside. The report names it. */
#define MESHSYNC_HELD_BY_DAMAGED_FILE 102
/** Another value, which only meshsync_erase_with_copies() reports: the listed copies remain. */
#define MESHSYNC_HELD_BY_COPY 103

/**
 * Selects the data to erase. Set unused members to zero. The struct is used only during the call.
 */
typedef struct meshsync_erasure {
    size_t size;                /**< Set this to the sizeof of the struct. */
    const char *collection;     /**< The name of a register or map collection. */
    const meshsync_path *paths; /**< The keys or map fields to erase, each with all its
                                     descendants. */
    size_t paths_count;         /**< Number of paths. */
    const char *why;            /**< The reason to record in the history, or NULL. */
    uint64_t flags;             /**< Bits of enum meshsync_erase_flag. Since 0.6. */
} meshsync_erasure;

/** The progress of erasures on this node. */
typedef struct meshsync_erase_report {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t values;        /**< Number of values that this node redacted during the call. */
    meshsync_token version; /**< The version of the erasure, for meshsync_wait(), or an empty token
                                 if none was written. */
    int32_t held_by; /**< MESHSYNC_HELD_BY_NOTHING if all erasures of the space are complete on this
                          node. MESHSYNC_HELD_BY_ADMINISTRATOR if an erasure awaits an
                          administrator's acknowledgement. The other values are defined above,
                          and in storage.h. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The administrator whose acknowledgement is missing,
                                                 or zeros. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< That administrator's name in the space, or "". */
    uint8_t reserved[3];                    /**< Always 0. */
} meshsync_erase_report;

/**
 * Delete keys and destroy all their values that this node has seen. The values are destroyed on
 * this node and on every node that receives the change. Concurrent writes to the keys survive.
 * The limits on mass deletion (meshsync_policy) do not apply.
 *
 * Each path must occur in this node's history, or have been erased before. A key that ends in a
 * slash, and has never had a value itself, stands for all keys that begin with it. The paths are
 * also erased in the collection's branches and sources, including deleted branches.
 *
 * From space version 2 on the device needs all rights, and in a strict space it must be an
 * administrator. The keys are deleted immediately. Their values are destroyed once every
 * administrator has acknowledged the change. If a peer is connected, the call waits up to 3 seconds
 * for the acknowledgements. After that, the node completes the erasure in the background.
 *
 * Each node also deletes the derived files in its folder: frozen tables of the collection,
 * checkouts, old journal records, and the dead letters of the keys. It then overwrites the unused
 * parts of its data file, which reads the whole file, so erase many keys with one call. Only
 * meshsync_erase_with_copies() searches for copies under other keys, and reports a missed search.
 *
 * @param erasure  The data to erase, or NULL to continue earlier erasures and report whether any is
 *                 still pending.
 * @param report   Written on success, and with MESHSYNC_REASON_ERASURE_PENDING. May be NULL.
 *
 * @retval MESHSYNC_OK             All erasures of the space are complete on this node.
 * @retval MESHSYNC_E_BUSY         With MESHSYNC_REASON_ERASURE_PENDING: the deletion is committed,
 *                                 but values remain for the cause in the report. To let the node
 *                                 finish in the background, accept this reason.
 * @retval MESHSYNC_E_INVALID      An argument is missing or malformed, or a key names a directory
 *                                 without the slash (MESHSYNC_REASON_DIRECTORY).
 * @retval MESHSYNC_E_NOT_FOUND    The collection does not exist, or a path matches nothing
 *                                 (MESHSYNC_REASON_NO_MATCH). Nothing was erased.
 * @retval MESHSYNC_E_TYPE         The collection is a counter or a set, or a path into a register
 *                                 has more than one part.
 * @retval MESHSYNC_E_REFUSED      This device is not allowed to erase.
 * @retval MESHSYNC_E_FORGOTTEN    A path is a word of a text, and compaction has discarded its
 *                                 history. Nothing was erased.
 * @retval MESHSYNC_E_UNSUPPORTED  The space is strict and not compactable.
 * @retval MESHSYNC_E_STORE_FULL   The store is full, and only some of the keys may have been
 *                                 erased. Free some space and repeat the call.
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_erase(meshsync_space *space,
                                                               const meshsync_erasure *erasure,
                                                               meshsync_erase_report *report,
                                                               meshsync_error *error);

/** Receives a collection and a path. Returns 0 to continue, or else cancels the call. */
typedef int32_t (*meshsync_erasure_path_fn)(void *user, const char *collection,
                                            const meshsync_path *path);

/**
 * List the paths that meshsync_erase() would erase, including the files of directories and the
 * paths in branches. Fails as that function does if the erasure is invalid or matches nothing.
 *
 * @threads Any, but not in a callback. Reads the history of each path.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_erasure_paths(meshsync_space *space, const meshsync_erasure *erasure,
                       meshsync_erasure_path_fn callback, void *user, meshsync_error *error);

/**
 * Get the version of the last erasure that this node had completed when the snapshot was opened. An
 * erasure removes values from earlier versions and tags, so data cached from them is valid only
 * until this function returns a different version.
 *
 * @param[out] version  Receives the version of the erasure, or an empty token if there was none.
 *     If a reinstated device's erasure completed after a later one, the version has both.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store, in a time that does not grow with the
 *     amount of data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_erased(
    meshsync_snapshot *snapshot, meshsync_token *version, meshsync_error *error);

/** A collection whose values can be erased. */
typedef struct meshsync_erasable {
    size_t size;       /**< Set this to the sizeof of the struct. */
    int32_t type;      /**< MESHSYNC_REGISTER or MESHSYNC_MAP. */
    int32_t dropped;   /**< 1 if only tags and the history still have the collection. */
    int32_t compacted; /**< 1 if tags may have values that this node's history lacks. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The name, zero-terminated. */
    uint8_t reserved[3];                    /**< Always 0. */
} meshsync_erasable;

/**
 * Iterate over the registers and maps of a space in order of name, including dropped ones. Start
 * with a zeroed @p collection that has its size set, and pass each result to the next call. Returns
 * MESHSYNC_E_END after the last one.
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_erasable_next(meshsync_space *space, meshsync_erasable *collection, meshsync_error *error);

/** Receives a collection and an encoded path. Returns 0 to continue, or else cancels the call. */
typedef int32_t (*meshsync_survivor_fn)(void *user, const char *collection, meshsync_bytes key);

/**
 * List the writes to erased keys, and the edits, copies and renames of erased files, that the
 * erasing node had not received. A path may be listed more than once. First call meshsync_erase()
 * without an erasure, to finish earlier ones. See docs/guides/erasure.md for the copies that each
 * node can recognize.
 *
 * @threads Any, but not in a callback. Reads the history of every erased key.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_erasure_survivors(
    meshsync_space *space, meshsync_survivor_fn callback, void *user, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
