/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file folder.h
 * @brief Synced folders, which keep a directory the same on several machines.
 *
 * A folder connects a directory to a register collection whose keys are file paths. The node
 * remembers its folders, and syncs them in the background while it is started. A node that is not
 * started touches a directory only during a call from this header. See docs/guides/sharing.md.
 *
 * A space has at most one folder per collection on each node, so the collection identifies the
 * folder. Every function that takes a collection returns MESHSYNC_E_NOT_FOUND if it has no folder.
 * The process that owns the node syncs the folders, and executes the calls of its clients. In a
 * read-only node, these functions return MESHSYNC_E_READ_ONLY.
 *
 * A pattern selects paths relative to the directory. It may contain the wildcards of a .gitignore
 * file, and also selects everything below a directory that it matches. NULL selects all paths.
 *
 * Threads: the functions in this header may be called from any thread, but not from a callback.
 */
#ifndef MESHSYNC_FOLDER_H
#define MESHSYNC_FOLDER_H

#include <meshsync/content.h>

MESHSYNC_BEGIN_DECLS

/** Size of a buffer for a file path, including the terminating zero. */
#define MESHSYNC_FILE_PATH_BYTES_MAX 4096
/** Maximum length of the key of a file, in bytes. A longer path gets a shortened key. */
#define MESHSYNC_FILE_KEY_BYTES_MAX 478

/** The options that a known folder does not keep when it is added again. @since 0.4 */
typedef enum meshsync_folder_reset {
    MESHSYNC_FOLDER_RESET_IGNORE = 1,       /**< The member `ignore`. */
    MESHSYNC_FOLDER_RESET_ALL_LINKS = 2,    /**< The member `all_links`. */
    MESHSYNC_FOLDER_RESET_ALL_MODES = 4,    /**< The member `all_modes`. */
    MESHSYNC_FOLDER_RESET_RECEIVE_ONLY = 8, /**< The member `receive_only`. */
    MESHSYNC_FOLDER_RESET_NO_GUARD = 16,    /**< The members `no_guard` and `guard_bytes`. */
    MESHSYNC_FOLDER_RESET_EVERYTHING = 31   /**< All options. */
} meshsync_folder_reset;

/** Options for a folder. They apply to this node only. A member that is 0 or empty selects the
 * default for a new folder, and the current value for a known one. */
typedef struct meshsync_folder_options {
    size_t size;          /**< Set this to the sizeof of the struct. */
    const char *ignore;   /**< Lines in .gitignore syntax that take precedence over the folder's
                               .meshignore file, or NULL. */
    int32_t all_links;    /**< 1 to create symbolic links that point outside the folder too. */
    int32_t all_modes;    /**< 1 to sync all nine permission bits instead of the execute bit. */
    int32_t receive_only; /**< 1 to commit no local changes, as on a device with the reader role. */
    int32_t no_guard;     /**< 1 to set no delete guard, and to hold no deletions by size. */
    uint64_t reset;       /**< A set of meshsync_folder_reset. Since 0.4. */
    uint64_t guard_bytes; /**< Hold deletions while the net loss exceeds this many bytes, or
                               UINT64_MAX for no such limit. Since 0.5. */
    const char *work_dir; /**< Where to keep staged and old files, or NULL. This makes .meshsync
                               a file, also in a known folder. Since 0.5. */
    int32_t marker_file;  /**< 1 to make the node's directory the default `work_dir` of a new
                               folder, if the node's format allows it. Since 0.5. */
    int32_t rebuilt;      /**< 1 if a known directory without its .meshsync is no backup. It
                               resumes at once, or MESHSYNC_E_STATE is returned. Since 0.5. */
    uint64_t copy_links;  /**< 1 to sync the targets of links that lead outside, which are never
                               written. Excludes `all_links`, and is reset with it. Since 0.5. */
} meshsync_folder_options;

/**
 * Sync a directory with a collection. Both are created if they do not exist, and both may already
 * hold files. Unless the collection has a delete guard, it gets one of 100 keys and 50 percent, if
 * this device may set it. Repeating the call changes only the options that are given or reset.
 *
 * The call returns before the files are synced; see meshsync_folder_sync().
 *
 * @param[in] options  The options, or NULL for the defaults.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS   The collection is synced with another directory, or the directory
 *                             overlaps another folder or the node's own directory, or belongs to
 *                             another node.
 * @retval MESHSYNC_E_TYPE     The collection is not a register collection.
 * @retval MESHSYNC_E_REFUSED  A home directory or the top of a Git work tree has no .meshignore.
 * @retval MESHSYNC_E_INVALID  An option or the name of the collection is invalid, or a client and
 *                             the owner see different directories at the path.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_folder_add(meshsync_space *space, const char *collection, const char *directory,
                    const meshsync_folder_options *options, meshsync_error *error);

/**
 * Announce that the files of a space are for a folder that will be added soon. Files that arrive
 * earlier can then be moved into the directory, instead of being written a second time. Call it
 * right after joining the space. It affects only speed, lasts until the node closes, and has no
 * effect in a client.
 *
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_expect(meshsync_space *space,
                                                                       meshsync_error *error);

/**
 * Stop syncing a folder. The files stay in the directory, and the collection is unchanged. The
 * directory's .meshsync is deleted, and so are the earlier versions of its files.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_remove(meshsync_space *space,
                                                                       const char *collection,
                                                                       meshsync_error *error);

/**
 * Read the whole index of a node's synced folders, to find damage. No file is read or changed.
 *
 * To replace a damaged index, close the node, and call meshsync_set_aside() on its subdirectory
 * "folders". Each folder is then paused until meshsync_folder_add() resumes it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STORE_CORRUPT  The index is damaged.
 * @retval MESHSYNC_E_READ_ONLY      The node is not open for writing.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_verify(meshsync_node *node,
                                                                       meshsync_error *error);

/** What a folder is doing. */
typedef enum meshsync_folder_state {
    MESHSYNC_FOLDER_IDLE = 0,      /**< No known work remains. */
    MESHSYNC_FOLDER_SYNCING = 1,   /**< Files are being scanned, fetched or written. */
    MESHSYNC_FOLDER_WAITING = 2,   /**< The folder waits until the node has caught up. */
    MESHSYNC_FOLDER_UNMOUNTED = 3, /**< The directory or its marker is missing. */
    MESHSYNC_FOLDER_FAILED = 4     /**< An error interrupted the work, which will be retried. */
} meshsync_folder_state;

/** Whether a folder notices changes at once. Otherwise it scans every few seconds. */
typedef enum meshsync_folder_watch {
    MESHSYNC_FOLDER_WATCHED = 0,      /**< No watch is known to be missing. */
    MESHSYNC_FOLDER_NO_WATCHES = 1,   /**< The user's inotify watches have run out. */
    MESHSYNC_FOLDER_NO_INSTANCE = 2,  /**< The folder could not get an inotify instance. */
    MESHSYNC_FOLDER_WATCH_REFUSED = 3 /**< A watch has failed for another reason. */
} meshsync_folder_watch;

/** Return the cause and remedy for a meshsync_folder_watch, or "". @threads Any. @since 0.4 */
MESHSYNC_API const char *meshsync_folder_watch_text(int32_t watch);

/**
 * Read up to @p len bytes of a local file. Unlike open() and close(), this keeps the POSIX locks
 * that the process holds on the file. @p got is less than @p len only at the end of the file.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND   The file does not exist.
 * @retval MESHSYNC_E_PERMISSION  The file is not readable.
 * @retval MESHSYNC_E_IO          Reading failed for another reason.
 *
 * @threads Any. Blocks on the disk. Leaves an idle thread until a node is closed.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_local_read(const char *path,
                                                                    uint64_t offset, void *buffer,
                                                                    size_t len, size_t *got,
                                                                    meshsync_error *error);

/** Information about a folder. */
typedef struct meshsync_folder_info {
    size_t size;               /**< Set this to the sizeof of the struct. */
    uint64_t files;            /**< Number of synced files and links in the directory. */
    uint64_t bytes;            /**< Their total size. */
    uint64_t pending_files;    /**< Number of files and deletions that wait to be synced. */
    uint64_t pending_bytes;    /**< Their total size. */
    uint64_t absent_files;     /**< Number of files that are left out by a rule or were released. */
    uint64_t conflicts;        /**< Number of conflict copies. */
    uint64_t held_deletions;   /**< Number of deletions that the delete guard holds back. */
    uint64_t problems;         /**< Number of paths that cannot be synced. */
    uint64_t work_done_bytes;  /**< Bytes hashed or copied locally since the node was opened. */
    uint64_t work_total_bytes; /**< The same, plus the rest of the file that is being read. */
    int32_t state;             /**< enum meshsync_folder_state. */
    int32_t receive_only;      /**< 1 if local changes are not committed, by option or by role. */
    char directory[MESHSYNC_FILE_PATH_BYTES_MAX];  /**< The absolute path of the directory. */
    char reason[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< Why the folder cannot proceed, or "". */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];  /**< The name of the collection. */
    uint8_t watch;                                 /**< enum meshsync_folder_watch. @since 0.4 */
    uint8_t options;     /**< From the lowest bit on, whether `ignore`, `all_links`, `all_modes`,
                          `receive_only`, `no_guard` and `guard_bytes` are set. Since 0.5. */
    uint8_t reserved[1]; /**< Always 0. */
    uint32_t open_files; /**< Problems that are only files being written. Since 0.5. */
} meshsync_folder_info;

/**
 * Get information about a folder. Call this from another thread, or between calls of
 * meshsync_folder_sync() with a short timeout, to show progress.
 *
 * @threads Any. Does not wait for the folder's work.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_get_info(meshsync_space *space,
                                                                         const char *collection,
                                                                         meshsync_folder_info *info,
                                                                         meshsync_error *error);

/**
 * Get a folder of a space by its zero-based index, in order of addition. Returns MESHSYNC_E_END if
 * @p index is past the last folder.
 *
 * @threads Any. Does not wait for the folder's work.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_at(meshsync_space *space,
                                                                   uint32_t index,
                                                                   meshsync_folder_info *info,
                                                                   meshsync_error *error);

/** Another device's report that its directory may differ from the collection. @since 0.5 */
typedef struct meshsync_folder_stall {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t held_deletions; /**< Number of deletions that it holds, or 0 if it is paused. */
    uint64_t since_ms;       /**< The time of the report, in Unix milliseconds. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];         /**< The device's node id. */
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< Names the device, cause and remedy. */
} meshsync_folder_stall;

/**
 * Get another device whose folder is paused or holds deletions, by its zero-based index. Returns
 * MESHSYNC_E_END if @p index is past the last one. The reports replicate like data, so catch up
 * first. This node needs no folder. Receive-only folders and earlier releases do not report.
 *
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_folder_stall_at(meshsync_space *space, const char *collection, uint32_t index,
                         meshsync_folder_stall *stall, meshsync_error *error);

/** The kinds of paths that meshsync_folder_list() reports. They can be combined with bitwise OR. */
typedef enum meshsync_folder_item_kind {
    MESHSYNC_FOLDER_CONFLICT = 1, /**< A conflict copy. `detail` is the path of the copy. */
    MESHSYNC_FOLDER_PROBLEM = 2,  /**< A path that cannot be synced. `detail` is the reason. */
    MESHSYNC_FOLDER_HELD = 4,     /**< A deletion that the delete guard holds back. */
    MESHSYNC_FOLDER_PENDING = 8,  /**< A file that waits for its content. */
    MESHSYNC_FOLDER_ABSENT = 16,  /**< A file that is left out by a rule or was released. */
    MESHSYNC_FOLDER_RENAMED = 32, /**< A file whose name is taken. `detail` is its local path. */
    MESHSYNC_FOLDER_OLD = 64      /**< A version that a peer replaced or deleted. `detail` is its
                                       relative or absolute path. If no file is there, pass that to
                                       meshsync_folder_get() or `meshnode folder get`. */
} meshsync_folder_item_kind;

/** One path of a folder. Its strings are valid until the callback returns. */
typedef struct meshsync_folder_item {
    size_t size;        /**< The sizeof of the struct, set by the library. */
    const char *path;   /**< The path, relative to the directory. It need not be UTF-8. */
    const char *detail; /**< Depends on the kind, and may be "". */
    uint64_t bytes;     /**< The size of the file, if known. */
    int32_t kind;       /**< enum meshsync_folder_item_kind. */
    int32_t reason;     /**< The enum meshsync_reason of a problem. */
} meshsync_folder_item;

/** Receives one path on the calling thread. Returns 0 to continue, or any other value to stop. */
typedef int32_t (*meshsync_folder_item_fn)(void *user, const meshsync_folder_item *item);

/**
 * List the conflicts, problems and other notable paths of a folder. Stopping early is not an error.
 *
 * @param[in] kinds  The bitwise OR of the enum meshsync_folder_item_kind values to report.
 *
 * @threads Any. Reads the disk, but does not wait for the folder's work.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_folder_list(meshsync_space *space, const char *collection, uint32_t kinds,
                     meshsync_folder_item_fn callback, void *user, meshsync_error *error);

/**
 * Scan the directory, and wait until its changes are committed and it has all wanted files that
 * this node knows of. The call does not wait for peers to receive anything. Open logs and databases
 * are committed as for a tag. Conflicts, absent files, sockets and files that were added to a
 * receive-only folder do not make it fail.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT    Work remains, and @p error says which. The work continues.
 * @retval MESHSYNC_E_STATE      The directory is not mounted. Or, with the reason
 *                               MESHSYNC_REASON_FOLDER_INCOMPLETE, the rest is synced, but changes
 *                               are held, or a file cannot be committed or installed.
 * @retval MESHSYNC_E_CANCELLED  The node is closing, or the interrupt handler cancelled the call.
 * @threads Any. Blocks for up to timeout_ms, plus a few seconds for the writers of open files.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_sync(meshsync_space *space,
                                                                     const char *collection,
                                                                     uint64_t timeout_ms,
                                                                     meshsync_error *error);

/**
 * Wait until @p k other nodes keep the files of a collection, as in meshsync_content_wait(), and
 * until the files are in place in the directories of @p k nodes. If fewer reachable nodes have a
 * folder for the collection, wait for all of those. A node of release 0.5 counts as having none.
 * Call meshsync_folder_sync() first, to commit the local changes.
 *
 * @param[in] options  The progress callback and the time limits, or NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT  Too few nodes keep the files, or @p error names a node that has not
 *                             installed them.
 * @retval MESHSYNC_E_STATE    With MESHSYNC_REASON_FOLDER_INCOMPLETE, a receive-only folder has a
 *                             file that no peer gets.
 * @threads Any. Blocks on peers.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_folder_wait(meshsync_space *space, const char *collection, uint32_t k,
                     const meshsync_content_options *options, meshsync_error *error);

/**
 * Request absent files. They then stay in the directory, and are kept up to date until they are
 * released. Use meshsync_folder_sync() to wait for them.
 *
 * @param[out] count  Receives the number of files that were requested. May be NULL.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_get(meshsync_space *space,
                                                                    const char *collection,
                                                                    const char *pattern,
                                                                    uint64_t *count,
                                                                    meshsync_error *error);

/**
 * Remove files from the directory without deleting them from the collection. Files with changes
 * that are not committed stay. The content store takes over each content, and keeps it until its
 * rules allow it to go, so releasing never destroys the only copy.
 *
 * @param[out] count  Receives the number of files that were removed. May be NULL.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_release(meshsync_space *space,
                                                                        const char *collection,
                                                                        const char *pattern,
                                                                        uint64_t *count,
                                                                        meshsync_error *error);

/**
 * Bring files back. If the pattern selects held deletions, those are cancelled and the files are
 * fetched again. Otherwise the selected files that were deleted in the last seven days are
 * committed again, from .meshsync/old or a peer. If no connected peer has one, the others are
 * restored and the call returns MESHSYNC_E_NOT_FOUND. A NULL pattern only cancels held deletions.
 *
 * A file that exists changes only if the pattern is its exact path. It then returns to its previous
 * version or, if a later one has yet to arrive, is committed again in place of that one.
 *
 * @param[out] count  Receives the number of files. May be NULL.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_restore(meshsync_space *space,
                                                                        const char *collection,
                                                                        const char *pattern,
                                                                        uint64_t *count,
                                                                        meshsync_error *error);

/**
 * Commit deletions that the delete guard holds back.
 *
 * @param[out] count  Receives the number of deletions. May be NULL.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_approve(meshsync_space *space,
                                                                        const char *collection,
                                                                        const char *pattern,
                                                                        uint64_t *count,
                                                                        meshsync_error *error);

/**
 * Commit files that are held because they may be stale: they were, or may have been, deleted,
 * replaced or erased elsewhere. Held files are listed as problems, and the `reason` of an idle
 * folder has their number. A file whose key has another value becomes a conflict. Held deletions
 * stay held. So does a file whose key the history shows as deleted or erased, unless @p pattern
 * selects it.
 *
 * @param[out] count  Receives the number of files. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_REFUSED  The folder is receive-only.
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_folder_publish(meshsync_space *space,
                                                                        const char *collection,
                                                                        const char *pattern,
                                                                        uint64_t *count,
                                                                        meshsync_error *error);

/**
 * Get the key under which a file is stored. A path of up to MESHSYNC_FILE_KEY_BYTES_MAX bytes is
 * its own key. A longer path is shortened with a hash, and its reference must hold the full path.
 *
 * @param[out] key      A buffer of MESHSYNC_FILE_KEY_BYTES_MAX bytes. It is not zero-terminated.
 * @param[out] key_len  Receives the length of the key.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The path is too long, or has a component that is empty, "." or "..".
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_file_key(const char *path, uint8_t *key,
                                                                  size_t *key_len,
                                                                  meshsync_error *error);

/**
 * Get the path of a file from its key and value. The result is relative and has no ".." component.
 *
 * @param[in]  key   The decoded key; see meshsync_entry_part().
 * @param[out] path  A buffer of MESHSYNC_FILE_PATH_BYTES_MAX bytes that receives the
 *                   zero-terminated path.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The key does not stand for a valid path.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_file_path(meshsync_bytes key,
                                                                   const meshsync_value *value,
                                                                   char *path,
                                                                   meshsync_error *error);

MESHSYNC_END_DECLS

#endif
