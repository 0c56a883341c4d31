/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file erase.h
 * @brief Destroy the values of keys at all nodes, also in histories, earlier versions and tags.
 *
 * A delete leaves the old values in the history. An erasure deletes a key, and then every node
 * takes all values that it ever had out of its log. The key, and who wrote it when, stay. Nothing
 * can take an erasure back. See docs/guides/erasure.md.
 *
 * Threads: each function says where it may be called.
 */
#ifndef MESHSYNC_ERASE_H
#define MESHSYNC_ERASE_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/compact.h>
#include <meshsync/read.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** What to erase. Fill it with zeros, set size, then set members. Read during the call only. */
typedef struct meshsync_erasure {
    size_t size;                /**< sizeof, set by the caller. */
    const char *collection;     /**< A register or a map. */
    const meshsync_path *paths; /**< Keys, or fields of a map; each with all that is below it. */
    size_t paths_count;         /**< Number of paths. */
    const char *why;            /**< What histories show as the reason; NULL: none. */
} meshsync_erasure;

/** How far erasing has come at this node. */
typedef struct meshsync_erase_report {
    size_t size;            /**< sizeof, set by the caller. */
    uint64_t values;        /**< Values that this node destroyed during the call. */
    meshsync_token version; /**< Names the erasure, for meshsync_wait(); empty without one. */
    int32_t held_by; /**< MESHSYNC_HELD_BY_NOTHING: all erasures of the space are carried out here.
                          MESHSYNC_HELD_BY_ADMINISTRATOR: one waits for a confirmation. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< That administrator; or zeros. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< Its name in the space; "": it has none. */
    uint8_t reserved[3];                    /**< 0. */
} meshsync_erase_report;

/**
 * Delete keys, and destroy all values that this node has seen at them, here and at every node that
 * gets the change. What others write there meanwhile stays. No guard refuses it.
 *
 * In a space of version 2 it takes all rights, and in a strict one an administrator. The keys are
 * deleted at once, and their values destroyed when each administrator's node has confirmed the
 * change. The call waits up to 3 seconds for that if it has a peer; then the node goes on alone.
 *
 * Freed pages of the store's file keep their bytes until meshsync_shrink().
 *
 * @param erasure  NULL: only go on with earlier erasures, and tell whether one waits.
 * @param report   May be NULL. Written on success only.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      An argument is missing or malformed; nothing was erased.
 * @retval MESHSYNC_E_NOT_FOUND    There is no such collection.
 * @retval MESHSYNC_E_TYPE         It is a counter or a set, or a path does not fit it.
 * @retval MESHSYNC_E_REFUSED      This device may not erase.
 * @retval MESHSYNC_E_UNSUPPORTED  The space is strict, and not compactable.
 * @retval MESHSYNC_E_STORE_FULL   Some of the keys may be erased: make room, and call again.
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_erase(meshsync_space *space,
                                                               const meshsync_erasure *erasure,
                                                               meshsync_erase_report *report,
                                                               meshsync_error *error);

/**
 * Name the last erasure that this node had carried out when the snapshot was opened. Earlier
 * versions and tags show less after an erasure, so a cache of them holds while this is the same.
 *
 * @param[out] version  Of that erasure; empty: there was none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store; the time does not grow with the data.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_erased(
    meshsync_snapshot *snapshot, meshsync_token *version, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
