/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file dependents.h
 * @brief Finding the copies that an erasure does not reach, and the state that outlives a drop.
 *
 * These functions are in libmeshsync-ml. See docs/guides/erasure.md.
 *
 * Threads: the functions in this header may be called from any thread except the network thread.
 */
#ifndef MESHSYNC_DEPENDENTS_H
#define MESHSYNC_DEPENDENTS_H

#include <meshsync/erase.h>
#include <meshsync/interrupt.h>

MESHSYNC_BEGIN_DECLS

/** A copy of a value, or a setting of a collection. It is valid only during the callback. */
typedef struct meshsync_dependent {
    const char *kind;       /**< One of the words that each function lists. */
    const char *space;      /**< This node's name for its space. */
    const char *collection; /**< Its collection. */
    meshsync_path path;     /**< The path to erase. It has no parts for a setting. */
    const char *reason;     /**< Why it is listed, as a sentence. */
    const char *command;    /**< The command that removes it, quoted for a POSIX shell. It is
                                 empty if there is none. */
} meshsync_dependent;

/** Receives a result. Returns 0 to continue, or else cancels the call. */
typedef int32_t (*meshsync_dependent_fn)(void *user, const meshsync_dependent *dependent);

/** Options for the functions in this header. */
typedef struct meshsync_dependents_options {
    size_t size;                     /**< Set this to the sizeof of the struct. */
    const char *folder;              /**< The node's folder, for the commands, or NULL. */
    meshsync_dependent_fn found;     /**< Receives each result. Required. */
    meshsync_interrupt_fn interrupt; /**< Can cancel the call, or NULL. */
    void *user;                      /**< Passed to both functions. */
    uint64_t dismiss;                /**< 1 to make meshsync_erase_with_copies() accept the copies
                                          that remain, and never list them again. Since 0.6. */
} meshsync_dependents_options;

/**
 * List the copies that an erasure would leave. Call this before meshsync_erase(), which destroys
 * the values to compare. The kinds are "branch", "copy", "dropped", "profile", "link", "letter",
 * "published", "source" and, if the options name the folder, "damaged"; see docs/guides/erasure.md.
 *
 * If the collection is NULL, this lists the results of meshsync_erasure_survivors() as "copy".
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no register or map of this name.
 * @retval MESHSYNC_E_LIMIT      There are more than a million values or copies.
 * @threads Any. Reads the store. If the keys held files, it reads the whole space.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_erasure_copies(meshsync_space *space, const meshsync_erasure *erasure,
                        const meshsync_dependents_options *options, meshsync_error *error);

/**
 * Erase like meshsync_erase(), and list the copies that remain. The node keeps the list, because
 * it cannot search for values that are destroyed. The callback also runs if the erasure fails. A
 * copy under another key leaves the erasure pending, with MESHSYNC_HELD_BY_COPY.
 *
 * Besides the kinds of meshsync_erasure_copies(), "file" is a file in a pushed path, or the source
 * or a clone of a share, "report" the roll-out reports of readers, and "unsearched" a search that
 * failed, or that meshsync_erase() has left out.
 *
 * @param erasure  The data to erase, or NULL to list the copies that earlier calls have left. The
 *                 call then fails with MESHSYNC_REASON_ERASURE_PENDING, and the report has
 *                 MESHSYNC_HELD_BY_COPY, until each is removed or dismissed.
 *
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_erase_with_copies(meshsync_space *space, const meshsync_erasure *erasure,
                           const meshsync_dependents_options *options,
                           meshsync_erase_report *report, meshsync_error *error);

/**
 * Get the version whose table encodes the typed keys of an erasure. For a table that was dropped,
 * that is its last readable version.
 *
 * @param[out] version  A buffer of 2 * MESHSYNC_TOKEN_BYTES_MAX bytes. Receives a text for
 *                      meshsync_snapshot_open_at(), or "" for the current state.
 *
 * @threads Any. Reads the store, and for a dropped table the log since the drop.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_erasure_key_version(meshsync_space *space,
                                                                             const char *collection,
                                                                             char *version,
                                                                             meshsync_error *error);

/**
 * List the state that refers to a collection by name, and stays when the collection is dropped. The
 * kinds are "branch", "rules", "policy", "folder", "content_rule" and "source".
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_dependents(meshsync_space *space, const char *collection,
                               const meshsync_dependents_options *options, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
