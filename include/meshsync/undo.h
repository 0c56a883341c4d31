/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file undo.h
 * @brief Undoing a commit, a load, the writes of one device, or everything since a version.
 *
 * Threads: the function in this header may be called from any thread.
 */
#ifndef MESHSYNC_UNDO_H
#define MESHSYNC_UNDO_H

#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/**
 * Selects the changes to undo. A change is selected if it matches every criterion that is set. At
 * least one of commit, load, to, device and since must be set. Set unused members to zero. The
 * struct is used only during the call.
 */
typedef struct meshsync_undo_selection {
    size_t size;            /**< Set this to the sizeof of the struct. */
    const char *commit;     /**< Select the commit with this version token, as formatted by
                                 meshsync_token_format(). A token with several heads selects all of
                                 them, but not their dependencies. Cannot be combined with load, to,
                                 device, since or until. */
    const char *to;         /**< Select the changes that reached this node after this version, given
                                 in any form that meshsync_snapshot_open_at() accepts. */
    const uint8_t *device;  /**< Select the changes written by this device (MESHSYNC_NODE_ID_BYTES
                                 bytes), under any of its keys. */
    const char *since;      /**< Select the changes with a timestamp at or after this time, given in
                                 a format of meshsync_time_parse(). */
    const char *until;      /**< Select the changes with a timestamp before this time. */
    const char *collection; /**< Undo only the writes to this collection. */
    meshsync_bytes prefix;  /**< Undo only the writes to keys that begin with these bytes. */
    const char *why;        /**< The reason for the undo, which is recorded in its lineage. */
    int32_t dry_run;        /**< 1 to compute the report without writing anything. */
    int32_t reserved;       /**< Must be 0. */
    uint64_t mass;          /**< 1 to override the delete guards. @since 0.3 */
    const char *load;       /**< Select the commits of the load with this id, whichever node made
                                 them. See meshsync_load_report. @since 0.3 */
    meshsync_progress_fn progress; /**< Reports progress and can cancel the call, or NULL. It is
                                        also called while the undo is planned. @since 0.3 */
    void *user;                    /**< Passed to `progress`. @since 0.3 */
} meshsync_undo_selection;

/**
 * The result of an undo, or the predicted result of a dry run. Each key, set element and map field
 * counts as one path, and so does each rename or drop of a column.
 */
typedef struct meshsync_undo_report {
    size_t size;       /**< Set this to the sizeof of the struct. */
    uint64_t changes;  /**< Number of selected changes that wrote to the collection and prefix. */
    uint64_t changed;  /**< Number of paths where a value was removed or restored. */
    uint64_t restored; /**< Number of changed paths where an earlier value was restored. */
    uint64_t left;     /**< Number of paths left unchanged because they have newer writes. */
    uint64_t lost;     /**< Number of paths whose earlier value was erased or has expired. */
    uint64_t added;    /**< Number of deleted counters that were restored by adding their value
                            again. They are included in `changed`. If another node concurrently
                            undoes the same changes, the value is added twice. Repeating the undo
                            after the nodes have synced corrects this. */
    uint64_t commits;  /**< Number of commits written. Each has at most MESHSYNC_TXN_OPS_MAX ops. */
    meshsync_token version; /**< The version that the last commit created, or an empty token if
                                 nothing was written. */
    uint64_t files_missing; /**< Number of restored files whose bytes are not on this node. They
                                 can be read only if a peer still has them. @since 0.3 */
    char warning[512];      /**< Warns if the undo reverts writes of a connector's source. Without
                                 a report that has this member, the warning goes to the node's log.
                                 @since 0.5 */
} meshsync_undo_report;

/**
 * Undo changes on all nodes. This node computes what the affected paths would hold without the
 * selected changes, and commits the difference. The result replicates as an ordinary change, which
 * nodes of earlier releases also apply.
 *
 * The outcome equals a replay of the changes that remain in effect, so newer writes and deletes are
 * kept. Erased values are never restored. Collections, members, invitations and the positions of
 * connectors are not affected. Each commit of the undo records the selection in its lineage, in a
 * note named "undo". Undoing those commits puts the original changes back in effect.
 *
 * A large undo takes several commits, so readers may see a partial result. If the call fails, the
 * commits already made are kept, and repeating the call completes the undo.
 *
 * @param[out] report  Written on success, and also if the call fails after the first commit. May be
 *     NULL.
 *
 * @retval MESHSYNC_OK           The changes were undone, or there was nothing to do.
 * @retval MESHSYNC_E_INVALID    The selection is empty or contradictory, or a version or time is
 *     malformed or predates the space.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist, or this node lacks a selected
 *     change or has no commit of the load.
 * @retval MESHSYNC_E_FORGOTTEN  A selected change is too old, because compaction may have discarded
 *     the values that it replaced. Nothing was written. @p error gives the earliest time from which
 *     changes can be undone.
 * @retval MESHSYNC_E_REFUSED    This device lacks a required right, or a delete guard refused the
 *     undo and nothing was written. Guards also apply in a dry run. Set selection->mass to override
 *     them. Also if the selection names an internal collection that cannot be undone.
 * @retval MESHSYNC_E_LIMIT      The writes for a single path do not fit in one commit.
 * @retval MESHSYNC_E_CONFLICT   Concurrent writes to one path made the undo fail repeatedly.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call.
 * @threads Any. Blocks on the disk, for a time that grows with the number of affected paths. Needs
 *     128 KiB of stack, like meshsync_txn_commit().
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_undo(meshsync_space *space, const meshsync_undo_selection *selection,
              meshsync_undo_report *report, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
