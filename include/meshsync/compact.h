/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file compact.h
 * @brief Give disk space back: forget changes of which nothing lives any more.
 *
 * A node keeps every change, so that it can show earlier versions and help others to catch up.
 * Compacting a space forgets, at this node alone, the changes whose values were all deleted or
 * written over. What lives stays, and so do versions that a tag names. See
 * docs/guides/compaction.md.
 *
 * Threads: every function here may be called from any thread.
 */
#ifndef MESHSYNC_COMPACT_H
#define MESHSYNC_COMPACT_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/** What keeps a node from forgetting more of a space. Programs should accept other numbers. */
enum meshsync_held_by {
    MESHSYNC_HELD_BY_NOTHING = 0,      /**< Nothing: all changes were looked at. */
    MESHSYNC_HELD_BY_HISTORY = 1,      /**< The wish to keep a span of history. */
    MESHSYNC_HELD_BY_TAG = 2,          /**< A tag: its version must stay readable. */
    MESHSYNC_HELD_BY_PEER = 3,         /**< A peer that was here lately and lacks changes since. */
    MESHSYNC_HELD_BY_ADMINISTRATOR = 4 /**< An administrator that has not confirmed changes. */
};

/** What to forget. Fill it with zeros, set size, then set members. */
typedef struct meshsync_compact_options {
    size_t size;      /**< sizeof, set by the caller. */
    uint64_t keep_ms; /**< Keep all versions of so many milliseconds before now; 0: none. */
    int32_t dry_run;  /**< 1: forget nothing, only say what holds. */
    int32_t reserved; /**< 0. */
} meshsync_compact_options;

/** What compacting a space did, and what it left. */
typedef struct meshsync_compact_report {
    size_t size;          /**< sizeof, set by the caller. */
    uint64_t changes;     /**< Changes that were forgotten. */
    uint64_t bytes;       /**< By how much the store uses less of its file than before. The file
                               stays as large until meshsync_shrink(); new data goes into it. */
    uint64_t looked_at;   /**< Changes that were looked at, including all that were discarded or
                               trimmed. In a dry run: those that no earlier run has looked at. */
    uint64_t readable_ms; /**< Unix milliseconds from which on versions can be read; 0: all can. */
    uint64_t held_ms;     /**< Unix milliseconds: when the tag was made, the first change that the
                               device lacks, or the beginning of the history to keep; 0: nothing
                               holds. */
    int32_t held_by;      /**< enum meshsync_held_by. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The peer or administrator; or zeros. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The tag that holds them, the collection whose
                                                 policy does, or the device's name in the space; or
                                                 "". */
    uint8_t reserved[3];                    /**< 0. */
    uint64_t trimmed; /**< Changes of which only the part that lives is left. */
} meshsync_compact_report;

/**
 * Forget changes of a space of which nothing lives any more, as far as its tags, its peers and
 * options->keep_ms allow, and the policy of each collection. Reads and writes go on meanwhile.
 *
 * Only this node forgets. Nothing that was deleted comes back, here or elsewhere, and peers that
 * lack changes still get all that lives. Reading a version from before readable_ms gives
 * MESHSYNC_E_FORGOTTEN.
 *
 * In a space of version 2 only changes are forgotten that each administrator has confirmed. The
 * call asks for that by a small change, and waits up to 3 seconds for answers if it has a peer.
 * When a node is lost or restored meanwhile: see docs/guides/compaction.md, "Known limits".
 *
 * @param options  NULL: keep no history.
 * @param report   May be NULL. Written on success only.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID        An argument is missing or not from here.
 * @retval MESHSYNC_E_UNSUPPORTED    The space is strict, and not compactable.
 * @retval MESHSYNC_E_READ_ONLY      The node was opened for reading only; a dry run works.
 * @retval MESHSYNC_E_STORE_CORRUPT  A change in the log is damaged. What was forgotten before
 *                                   stays so. A running node gets the change back from a peer.
 * @threads Any. Blocks for some seconds for each million changes, longer while others commit.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_compact(meshsync_space *space, const meshsync_compact_options *options,
                       meshsync_compact_report *report, meshsync_error *error);

/**
 * Give the free room in the file of a store back to the file system, after compacting or erasing a
 * space. No node may have the folder open. The disk needs room for a copy of the data in use. Data,
 * versions and cursors stay as they are, also after a failure or a crash.
 *
 * @param[in]  folder       Folder of the node.
 * @param[out] freed_bytes  By how much the file is shorter now. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND      The folder has no store.
 * @retval MESHSYNC_E_STORE_LOCKED   A node has the folder open, for writing or reading.
 * @retval MESHSYNC_E_DISK_FULL      The copy does not fit.
 * @retval MESHSYNC_E_STORE_CORRUPT  A page is damaged.
 * @retval MESHSYNC_E_UNSUPPORTED    The data file is a symbolic link.
 * @threads Any. Blocks while the data in use is copied.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_shrink(const char *folder,
                                                                uint64_t *freed_bytes,
                                                                meshsync_error *error);

MESHSYNC_END_DECLS

#endif
