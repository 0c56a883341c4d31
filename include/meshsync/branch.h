/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file branch.h
 * @brief Branches: copies of a collection whose changes can be merged back.
 *
 * A branch is an ordinary collection, and the tag "NAME.base" records its first state. Work that
 * exceeds one transaction takes several commits; repeat an interrupted call to complete it. These
 * functions are in libmeshsync-ml. See docs/guides/history.md.
 *
 * Threads: the functions in this header may be called from any thread except the network thread.
 */
#ifndef MESHSYNC_BRANCH_H
#define MESHSYNC_BRANCH_H

#include <meshsync/interrupt.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** Maximum length of a branch's name in bytes, which leaves room for the suffix of its tag. */
#define MESHSYNC_BRANCH_NAME_BYTES_MAX 59

/** Options for meshsync_branch_create(). */
typedef struct meshsync_branch_options {
    size_t size;         /**< Set this to the sizeof of the struct. */
    const char *version; /**< The tag, token or time to copy, or NULL for the current state. */
    meshsync_interrupt_fn interrupt; /**< Can cancel the call, or NULL. */
    void *user;                      /**< Passed to `interrupt`. */
} meshsync_branch_options;

/**
 * Copy a collection with its expiry times, columns, rules, quarantined values and policy. Of
 * concurrent values, the branch gets the one that reads return. Do not write to the branch before
 * the call has returned.
 *
 * @param[in] options  The options, or NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The source or the version does not exist.
 * @retval MESHSYNC_E_EXISTS     The branch exists, or a collection of its name has other data. Or
 *                               something else wrote to the branch before the copy was complete.
 *                               It then keeps those writes, unfinished, until it is deleted.
 * @retval MESHSYNC_E_TYPE       The source has counters.
 * @retval MESHSYNC_E_STATE      Concurrent values need a merge function that is not registered.
 * @retval MESHSYNC_E_REFUSED    This device may not write and tag.
 * @threads Any. Blocks on the disk, for a time that grows with the size of the source.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_branch_create(meshsync_space *space, const char *source, const char *name,
                       const meshsync_branch_options *options, meshsync_error *error);

/** Which side wins where a branch and its target have changed a path differently. */
typedef enum meshsync_prefer {
    MESHSYNC_PREFER_NONE = 0,   /**< Neither: the merge fails. */
    MESHSYNC_PREFER_BRANCH = 1, /**< The branch. */
    MESHSYNC_PREFER_TARGET = 2  /**< The collection that the branch was copied from. */
} meshsync_prefer;

/** Receives the path of a conflict. Returns 0 to continue, or else cancels the merge. */
typedef int32_t (*meshsync_branch_conflict_fn)(void *user, const meshsync_path *path);

/** Options for meshsync_branch_merge(). */
typedef struct meshsync_branch_merge_options {
    size_t size;                          /**< Set this to the sizeof of the struct. */
    int32_t prefer;                       /**< enum meshsync_prefer. */
    int32_t dry_run;                      /**< 1 to write nothing. */
    uint64_t mass;                        /**< 1 to override the target's delete guard. */
    const char *why;                      /**< The reason that the commits record, or NULL. */
    meshsync_branch_conflict_fn conflict; /**< Receives each conflict before any write, or NULL. */
    meshsync_interrupt_fn interrupt;      /**< Can cancel the call, or NULL. */
    void *user;                           /**< Passed to all three functions. */
    meshsync_branch_conflict_fn cell; /**< Receives the key and the column's name of each cell that
                                           conflicts, just before `conflict` receives its row or
                                           field. It may be NULL. Since 0.6. */
} meshsync_branch_merge_options;

/** The result of a merge. It counts keys, map fields and set elements. */
typedef struct meshsync_branch_report {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t changes;       /**< Changes to apply, apart from conflicts. */
    uint64_t skipped;       /**< Changes that the target already has, or that have no effect. */
    uint64_t conflicts;     /**< Paths that both sides changed differently. */
    meshsync_token version; /**< The last commit of values, or an empty token if there was none. */
    uint64_t hidden;        /**< Always 0. Since 0.5. */
} meshsync_branch_report;

/**
 * Apply the changes of a branch to its target, with its changes of columns. The target keeps
 * its rules and policy. Rows merge cell by cell, with the concurrent edits on each side. A new
 * value in a column that the other side has dropped is a conflict. Conflicts, types, rules and the
 * delete guard are checked before the first write. The merged state of the branch is the base of
 * the next merge.
 *
 * @param[in]  options  The options, or NULL.
 * @param[out] report   Also written if the merge fails.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT   There are conflicts and no preference. Nothing was written.
 * @retval MESHSYNC_E_BUSY       A value in the target changed during the merge. Merge again.
 * @retval MESHSYNC_E_NOT_FOUND  The branch or its target does not exist.
 * @retval MESHSYNC_E_TYPE       The columns or keys do not agree, or the branch has counters.
 * @retval MESHSYNC_E_REFUSED    A value breaks the target's rules, this device lacks a right, the
 *     preferred side has new values in a column that the other has dropped, the delete guard
 *     refused, or an undo or a drop emptied the branch. `mass` overrides the last two.
 * @threads Any. Blocks on the disk, and reads all keys of both sides.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_branch_merge(
    meshsync_space *space, const char *name, const meshsync_branch_merge_options *options,
    meshsync_branch_report *report, meshsync_error *error);

/**
 * Merge the concurrent values of a table's rows cell by cell, as for a branch. The base is the row
 * that both writers had. A row stays a conflict if they changed one cell differently, if its base
 * is no longer in the history, or if the result would break the rules.
 *
 * @param[in]  options  The options, or NULL. `prefer` and `mass` must be 0. `conflict` receives the
 *                      conflicts that remain.
 * @param[out] report   Counts the merged rows in `changes`. Also written if the call fails.
 *
 * @retval MESHSYNC_OK           Even if conflicts remain.
 * @retval MESHSYNC_E_NOT_FOUND  The table does not exist.
 * @retval MESHSYNC_E_TYPE       The collection is a counter or a set.
 * @retval MESHSYNC_E_BUSY       A row changed during the call. Merge again.
 * @threads Any. Blocks on the disk, and reads all keys of the table.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_conflicts_merge(
    meshsync_space *space, const char *table, const meshsync_branch_merge_options *options,
    meshsync_branch_report *report, meshsync_error *error);

/**
 * Delete a branch with its rules and its tag, if it is incomplete or has nothing left to merge.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no branch of this name.
 * @retval MESHSYNC_E_STATE      The branch has a branch of its own.
 * @retval MESHSYNC_E_REFUSED    This device may not delete and tag, or, with
 *     MESHSYNC_REASON_ONLY_COPY, the branch has unmerged changes.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_branch_delete(meshsync_space *space,
                                                                       const char *name,
                                                                       meshsync_error *error);

/**
 * Like meshsync_branch_delete(), but also deletes unmerged changes.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_branch_delete_anyway(meshsync_space *space, const char *name, meshsync_error *error);

/** A branch. */
typedef struct meshsync_branch {
    size_t size;      /**< Set this to the sizeof of the struct. */
    int32_t complete; /**< 0 while it is being created or deleted, or if that was interrupted. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];   /**< Its collection. */
    char source[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The collection that it was copied from. */
    uint8_t reserved[2];                      /**< Always 0. */
} meshsync_branch;

/**
 * Iterate over the branches of a space. Start with a zeroed @p branch that has its size set, and
 * pass each result to the next call. Returns MESHSYNC_E_END after the last branch.
 *
 * @param[in] related  A collection, to list only the branches with the same origin, or NULL.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_branch_next(meshsync_space *space,
                                                                     const char *related,
                                                                     meshsync_branch *branch,
                                                                     meshsync_error *error);

MESHSYNC_END_DECLS

#endif
