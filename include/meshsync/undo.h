/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file undo.h
 * @brief Taking a mistake back: a commit, what a device wrote, or everything since a version.
 *
 * Threads: any function here may be called from any thread.
 */
#ifndef MESHSYNC_UNDO_H
#define MESHSYNC_UNDO_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/**
 * What is taken back: the changes for which all that is set here holds. Set size first, the rest to
 * zero, and at least one of commit, to, device and since. Only read during the call.
 */
typedef struct meshsync_undo_selection {
    size_t size;           /**< sizeof, set by the caller. */
    const char *commit;    /**< Version token of a commit, as meshsync_token_format() writes it. One
                                that names several commits means all of them, not their causes. Not
                                together with to, device, since and until. */
    const char *to;        /**< A version, in any form that meshsync_snapshot_open_at() takes: what
                                came to this node after it. */
    const uint8_t *device; /**< MESHSYNC_NODE_ID_BYTES: what this device wrote. */
    const char *since;     /**< What was stamped at or after this time, */
    const char *until;     /**< and before this one. Forms as for meshsync_snapshot_open_at(). */
    const char *collection; /**< Only what was done in this collection, */
    meshsync_bytes prefix;  /**< and to keys that begin with these bytes. */
    const char *why;        /**< For the lineage: why it is taken back. */
    int32_t dry_run;        /**< 1: write nothing, only report. */
    int32_t reserved;       /**< Must be 0. */
    uint64_t mass;          /**< 1: override the delete guards. @since 0.3 */
} meshsync_undo_selection;

/** What was done, or with dry_run would be. A key, an element and a field are a path each. */
typedef struct meshsync_undo_report {
    size_t size;       /**< sizeof, set by the caller. */
    uint64_t changes;  /**< Selected changes with data in the collection and prefix. */
    uint64_t changed;  /**< Paths where something was taken away or brought back. */
    uint64_t restored; /**< Of these: paths where something came back. */
    uint64_t left;     /**< Paths that were left as they are, because newer writes stand. */
    uint64_t lost;     /**< Paths whose earlier value was erased or has expired. */
    uint64_t added;    /**< Of those changed: counters that had been removed, and got their numbers
                            back by adding them. If another node undoes the same before the two
                            meet, they are added twice; undoing it once more mends that. */
    uint64_t commits;  /**< Commits that were written: one for up to MESHSYNC_TXN_OPS_MAX ops. */
    meshsync_token version; /**< Version that the last of them made; empty: there was none. */
} meshsync_undo_report;

/**
 * Take changes back everywhere: work out here what their paths would hold without them, and commit
 * the difference. Other nodes get an ordinary change, also those of earlier versions.
 *
 * The result is a replay of the changes that are still in effect, so newer writes and deletes stay.
 * Erased values never come back. Collections, members and invitations are left alone. The commits
 * say in their lineage, in the note "undo", what they undid. Undoing them switches the changes on
 * again.
 *
 * A large undo is several commits, so readers can see a part of it. When it fails, what was
 * committed stays; call it again, and it goes on.
 *
 * @param[out] report  May be NULL. Also written when the call fails after the first commit.
 *
 * @retval MESHSYNC_OK           Also when there was nothing to do.
 * @retval MESHSYNC_E_INVALID    The selection is empty or contradicts itself, or a version or a
 *                               time is malformed or from before the space existed.
 * @retval MESHSYNC_E_NOT_FOUND  No such collection, or a change that is not at this node.
 * @retval MESHSYNC_E_FORGOTTEN  This node has compacted the space since, so that what a change had
 *                               replaced may be gone. Nothing was written; @p error says from when
 *                               on changes can be taken back.
 * @retval MESHSYNC_E_REFUSED    A delete guard refuses the removals, also in a dry run, and nothing
 *                               was written: set mass. Or this device lacks a right.
 * @retval MESHSYNC_E_LIMIT      What belongs to one path does not fit in one commit.
 * @retval MESHSYNC_E_CONFLICT   Other writers were faster at one path, again and again.
 * @threads Any. Blocks on the disk, for a time that grows with the paths that the changes touched.
 *          Needs 128 KiB of stack, as meshsync_txn_commit().
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_undo(meshsync_space *space, const meshsync_undo_selection *selection,
              meshsync_undo_report *report, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
