/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file workcopy_read.h
 * @brief Read a version of a pushed path without pulling it.
 *
 * A reader shows one version, and fetches only the bytes that are read. It changes neither the path
 * nor its pin. It uses a read key or a node as meshsync_workcopy_pull() does, but keeps a node that
 * it has opened itself only during a call, so it never delays a push.
 *
 * The version is options->at, or else the pinned one, or without a pin "main". If no reachable
 * machine has the pinned version, opening fails, also for "main": that could be an older version.
 *
 * A name is relative to the pushed path, and "" is its top. A pushed single file is the only entry
 * there. The name NULL stands for the file or directory that was opened. Names can come from other
 * members, so escape them for display.
 *
 * Threads: one thread at a time per reader, but not a callback of a node.
 */
#ifndef MESHSYNC_WORKCOPY_READ_H
#define MESHSYNC_WORKCOPY_READ_H

#include <meshsync/content.h>
#include <meshsync/workcopy.h>

MESHSYNC_BEGIN_DECLS

/** An open version of a pushed path. */
typedef struct meshsync_workcopy_reader meshsync_workcopy_reader;

/** A file, link or directory of a version. This struct will never get more members. */
typedef struct meshsync_workcopy_entry {
    const char *name; /**< It need not be UTF-8, and is valid until the reader's next call. */
    uint64_t bytes;   /**< The length, or 0 for a directory. */
    uint8_t id[MESHSYNC_CONTENT_ID_BYTES]; /**< The id of the content, or zeros for a directory. */
    int32_t kind;                          /**< enum meshsync_content_kind. */
    int32_t executable;                    /**< 1 for an executable file. */
} meshsync_workcopy_entry;

/**
 * Open a version of a pushed path. The report lists that version, and its `path` and `pinned`
 * describe the pin, if there is one. Everything that @p options points to must outlive the reader.
 *
 * @param[in] path  A pushed path, or a file or directory below one. It need not exist on disk. If
 *                  there is no pin at or above it, its first component is taken as the name for
 *                  meshsync_workcopy_open_named().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no such path or version.
 * @retval MESHSYNC_E_CONFLICT   The pin has a Git conflict, or "main" has several heads.
 * @retval MESHSYNC_E_TIMEOUT    No reachable machine has the pinned version.
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_open(
    const char *path, const meshsync_workcopy_options *options, meshsync_workcopy_reader **reader,
    meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Like meshsync_workcopy_open(), for the name in a URL. That is the name of a pin in the current
 * Git work tree, or outside one in the current directory. Otherwise it is the name of a read key's
 * or the node's space, whose pin there also applies.
 *
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_open_named(
    const char *name, const meshsync_workcopy_options *options, meshsync_workcopy_reader **reader,
    meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Describe the file or directory to which a name leads. Links are followed within the version.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is none.
 * @threads One at a time per reader. Blocks only to fetch a link of more than 128 bytes.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_find(meshsync_workcopy_reader *reader, const char *name,
                       meshsync_workcopy_entry *entry, meshsync_error *error);

/** Bits of the flags of meshsync_workcopy_list(). */
typedef enum meshsync_workcopy_list_flag {
    MESHSYNC_WORKCOPY_LIST_RECURSIVE = 1 /**< List the entries of subdirectories in their place. */
} meshsync_workcopy_list_flag;

/** Receives an entry, and must not use the reader. Returns 0 to continue, or else cancels. */
typedef int32_t (*meshsync_workcopy_entry_fn)(void *user, const meshsync_workcopy_entry *entry);

/**
 * List a directory in order of path, or else the one file. The listed links are not followed.
 *
 * @threads One at a time per reader. Blocks like meshsync_workcopy_find().
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_list(meshsync_workcopy_reader *reader, const char *name, uint64_t flags,
                       meshsync_workcopy_entry_fn callback, void *user, meshsync_error *error);

/** A part of a file. This struct will never get more members. */
typedef struct meshsync_workcopy_range {
    uint64_t offset; /**< Where it starts in the file. */
    void *buffer;    /**< Receives the bytes. */
    size_t len;      /**< The size of the buffer. */
    size_t got;      /**< Set to the number of bytes, which is less than `len` only at the end. */
} meshsync_workcopy_range;

/**
 * Read verified bytes of a file, and first fetch those that are missing.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no such file.
 * @retval MESHSYNC_E_TYPE       It is a directory.
 * @threads One at a time per reader. Blocks on the disk and on peers.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_read(meshsync_workcopy_reader *reader, const char *name,
                       meshsync_workcopy_range *range, meshsync_error *error);

/** Close a reader. NULL is a no-op. @threads One at a time per reader. @since 0.6 */
MESHSYNC_API void meshsync_workcopy_close(meshsync_workcopy_reader *reader);

MESHSYNC_END_DECLS

#endif
