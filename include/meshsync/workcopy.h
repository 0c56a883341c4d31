/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file workcopy.h
 * @brief Push and pull: exact versions of a directory or file, pinned in Git.
 *
 * A push records a path as a version, and names that version in the pin `PATH.mesh`. A pull makes
 * the path equal to the pinned version. Every function accepts `PATH.mesh` in place of `PATH`.
 *
 * A version is named by its id ("push-" and 16 hexadecimal digits, or a unique prefix with at least
 * 4 digits), by a tag, or by an alias. The alias "main" is the latest version.
 *
 * In a Git work tree, Git owns the history: a version's parent is the pin, and only a push on the
 * default branch moves "main". A Git revision names the version that it pins, and a name that means
 * two different versions is refused. The calls run `git` if they need to. See
 * docs/reference/pins.md.
 *
 * A path is a data set with its own members, unless it belongs to a project. All paths of a project
 * share one space, and so one ticket and one key. Each keeps its own versions, tags and "main".
 *
 * Each function opens the node, or attaches to the process that runs it, and closes it again.
 * `options`, `report` and `error` may be NULL. A function sets *report even if it fails, so that
 * the caller can list the files or versions at fault. *report is NULL only if the arguments are
 * invalid or memory ran out. Repeating an interrupted call completes it.
 *
 * Paths, names and messages in a report can come from other members. Escape them for display.
 *
 * Threads: any thread, but not a callback of a node. Calls that change one path take turns.
 */
#ifndef MESHSYNC_WORKCOPY_H
#define MESHSYNC_WORKCOPY_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/** What a call is doing. Later releases may add phases. */
typedef enum meshsync_workcopy_phase {
    MESHSYNC_WORKCOPY_CONNECTING = 1, /**< Waiting for the node, or asking peers for versions. */
    MESHSYNC_WORKCOPY_READING = 2,    /**< Reading the local files. */
    MESHSYNC_WORKCOPY_RECORDING = 3,  /**< Recording the version. */
    MESHSYNC_WORKCOPY_SENDING = 4,    /**< Waiting until another machine holds the version. */
    MESHSYNC_WORKCOPY_FETCHING = 5,   /**< Fetching files. */
    MESHSYNC_WORKCOPY_INSTALLING = 6  /**< Moving the fetched files into place. */
} meshsync_workcopy_phase;

/** The progress of one phase. */
typedef struct meshsync_workcopy_progress {
    size_t size;          /**< The sizeof of the struct, set by the library. */
    const char *path;     /**< The path that the call is working on, or "". */
    uint64_t done_files;  /**< Files completed. */
    uint64_t total_files; /**< Files in all, or 0 if unknown. */
    uint64_t done_bytes;  /**< Bytes completed. */
    uint64_t total_bytes; /**< Bytes in all, or 0 if unknown. */
    uint64_t phase;       /**< enum meshsync_workcopy_phase. */
} meshsync_workcopy_progress;

/**
 * Receives progress on the calling thread, about ten times a second. It returns 0 to continue, or
 * any other value to end the call with MESHSYNC_E_CANCELLED, as the interrupt handler also can.
 */
typedef int32_t (*meshsync_workcopy_progress_fn)(void *user,
                                                 const meshsync_workcopy_progress *progress);

/** Bits of meshsync_workcopy_options.flags. */
typedef enum meshsync_workcopy_flag {
    MESHSYNC_WORKCOPY_FORCE = 1,      /**< push: replace newer versions. pull: discard edits. */
    MESHSYNC_WORKCOPY_DETACH = 2,     /**< push: accept any base, and leave "main" alone. */
    MESHSYNC_WORKCOPY_COPY_LINKS = 4, /**< push: record the targets of links that lead outside. */
    MESHSYNC_WORKCOPY_MERGE = 8,      /**< pull: keep local changes, and merge by file. */
    MESHSYNC_WORKCOPY_ALLOW_ERASED = 16, /**< pull, clone: accept that erased files are missing. */
    MESHSYNC_WORKCOPY_DRY_RUN = 32,      /**< prune: only list the versions. */
    MESHSYNC_WORKCOPY_OFFLINE = 64,      /**< Neither contact nor wait for other machines. */
    MESHSYNC_WORKCOPY_APPROVE = 128,  /**< push: include files that a pull has stopped ignoring. */
    MESHSYNC_WORKCOPY_NO_FILES = 256, /**< pull, clone: select no files, as for adding some. */
    MESHSYNC_WORKCOPY_REPLACE_UNPULLED = 512, /**< push: replace files outside a partial copy. */
    MESHSYNC_WORKCOPY_FETCH = 1024,           /**< pull: only fill the cache with the version. */
    MESHSYNC_WORKCOPY_LINES = 2048 /**< diff: compare the lines of text files. Needs git. */
} meshsync_workcopy_flag;

/** The options of a call. Zeros select the defaults. An option that does not apply is refused. */
typedef struct meshsync_workcopy_options {
    size_t size;         /**< Set this to the sizeof of the struct. */
    meshsync_node *node; /**< An open node to use. It reaches peers only if it is started. */
    const meshsync_options *node_options; /**< Options for opening the node, such as its secret. */
    const char *directory; /**< The node's folder. The default is $MESHNODE_DIR, the node that the
                                path last used, an existing ./meshnode-data, or ~/meshnode-data. */
    const char *key; /**< Read or write keys, for a temporary node. The default is $MESHNODE_KEY. */
    const char *const *peers; /**< Addresses to dial besides the known ones. */
    size_t peers_count;       /**< Number of addresses. */
    const char *at;           /**< pull, clone: the version to get and to pin. */
    const char *const *only;  /**< pull, clone, push, diff: patterns that select files or their
                                   directories. A pull remembers them, and "**" selects all. */
    size_t only_count;        /**< Number of patterns. */
    const char *tag;          /**< push: a permanent name for the version. */
    const char *message;      /**< push: at most MESHSYNC_TAG_NOTE_BYTES_MAX bytes of UTF-8. */
    uint64_t flags;           /**< Bits of enum meshsync_workcopy_flag. */
    uint64_t timeout_ms;      /**< The longest wait without progress. 0 selects 30 seconds. */
    meshsync_workcopy_progress_fn progress; /**< The progress callback, or NULL. */
    void *user;                             /**< Passed to `progress`. */
    const char *to;      /**< push: the s3:// URL or directory that keeps versions from now on. */
    const char *storage; /**< Where this machine finds that storage, if it has moved. */
    uint64_t grace_ms; /**< prune: spare newer uploads. 0 selects seven days, and 1 spares none. */
} meshsync_workcopy_options;

/** How a file differs, or why it made a call fail. */
typedef enum meshsync_workcopy_change {
    MESHSYNC_WORKCOPY_ADDED = 1,    /**< The file is new. */
    MESHSYNC_WORKCOPY_MODIFIED = 2, /**< Its bytes, kind or executable bit differ. */
    MESHSYNC_WORKCOPY_REMOVED = 3,  /**< The file is gone. */
    MESHSYNC_WORKCOPY_CONFLICT = 4, /**< Both sides of a merge changed it. */
    MESHSYNC_WORKCOPY_ERASED = 5,   /**< A member has erased it. */
    MESHSYNC_WORKCOPY_OUTSIDE = 6,  /**< It is a link that leads out of the path. */
    MESHSYNC_WORKCOPY_WITHHELD = 7  /**< It awaits MESHSYNC_WORKCOPY_APPROVE. */
} meshsync_workcopy_change;

/** A file in a report. This struct will never get more members. */
typedef struct meshsync_workcopy_file {
    const char *path;      /**< Relative to the pushed path. It need not be UTF-8. */
    uint64_t bytes_before; /**< Its earlier length, or 0. */
    uint64_t bytes;        /**< Its length, or 0. */
    int32_t change;        /**< enum meshsync_workcopy_change. */
    int32_t kind;          /**< enum meshsync_content_kind. */
} meshsync_workcopy_file;

/** Bits of meshsync_workcopy_version.marks. */
typedef enum meshsync_workcopy_mark {
    MESHSYNC_WORKCOPY_IS_MAIN = 1,     /**< It is "main". With several heads, no version is. */
    MESHSYNC_WORKCOPY_IS_HEAD = 2,     /**< No push has replaced it, and it is not detached. */
    MESHSYNC_WORKCOPY_IS_DETACHED = 4, /**< It was pushed without moving "main". */
    MESHSYNC_WORKCOPY_IS_PRUNED = 8    /**< It can no longer be pulled. */
} meshsync_workcopy_mark;

/** A version in a report. No string is NULL. */
typedef struct meshsync_workcopy_version {
    size_t size;                /**< The sizeof of the struct, set by the library. */
    const char *id;             /**< The id. */
    const char *message;        /**< The message, or "". */
    const char *author;         /**< The name of the device that pushed, or the start of its id. */
    const char *const *tags;    /**< Its tags. A log also lists later tags and other aliases. */
    size_t tags_count;          /**< Number of tags. */
    const char *const *parents; /**< The ids of the versions from which it derives. */
    size_t parents_count;       /**< Number of parents. */
    uint64_t time_ms;           /**< When it was pushed, in Unix milliseconds. */
    uint64_t files;             /**< Number of files, links and empty directories. */
    uint64_t bytes;             /**< Their total length. */
    uint64_t marks;             /**< Bits of enum meshsync_workcopy_mark. */
} meshsync_workcopy_version;

/** The result of a call. The library allocates it. No string is NULL; an unknown one is "". */
typedef struct meshsync_workcopy_report {
    size_t size;           /**< The sizeof of the struct, set by the library. */
    const char *path;      /**< The path, without ".mesh". */
    const char *directory; /**< The folder of the node, unless that was temporary. */
    const char *space;     /**< The local name of the space that holds the versions. */
    const char *version;   /**< The id of the version on which the path is now based. */
    const char *pinned;    /**< The id in the pin. */
    const char *latest;    /**< The id of "main", or "" if there are several heads. */
    const meshsync_workcopy_version *const *versions; /**< See each function. */
    size_t versions_count;                            /**< Number of versions. */
    const meshsync_workcopy_file *files; /**< status, diff: all differences, in order of path.
                                              Otherwise up to 1,000 files that need attention. */
    size_t files_count;                  /**< Number of files. */
    const char *const *notes; /**< Sentences for the user, such as that a newer version exists. */
    size_t notes_count;       /**< Number of notes. */
    uint64_t added;           /**< Number of added files. */
    uint64_t modified;        /**< Number of modified files. */
    uint64_t removed;         /**< Number of removed files. */
    uint64_t bytes;   /**< The length of the added and modified files. prune: the bytes freed. */
    uint64_t heads;   /**< Number of heads. More than 1 needs a merge. */
    uint64_t created; /**< push: 1 if it made a version, or 0 if nothing had changed. */
    uint64_t copies;  /**< push: 1 if the storage or another machine holds the version, or 0. */
    uint64_t interrupted;                        /**< status: 1 if a pull has not finished. */
    meshsync_error error;                        /**< The outcome for this path. */
    const struct meshsync_workcopy_report *next; /**< A call for all pins: the next one, or NULL. */
    const char *const *renames; /**< diff: NULL, or for each of `files` its other name or "". A
                                     rename is a removed and an added file with equal bytes. */
    const char *patch; /**< diff with MESHSYNC_WORKCOPY_LINES: a unified diff of the text files. */
    const char *collection; /**< The collection of a project's path, or "" for any other path. */
} meshsync_workcopy_report;

/**
 * Create a project, and write `.meshproject` at the top of a Git work tree. The first push of a
 * path in that work tree then adds it to the project, unless it has its own options->to.
 *
 * options->to gives the project a storage. If this node already has the work tree's project, the
 * call changes only that. The recovery key is saved as by a first push. The report's `path` is the
 * file, and `created` is 1 for a new project.
 *
 * @param[in] directory  Any directory of the work tree, or NULL for the current one.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The directory is not in a Git work tree.
 * @retval MESHSYNC_E_EXISTS   The work tree has a project that this node has not joined.
 * @threads Any. Blocks on the disk and on the storage.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_project_create(const char *directory, const meshsync_workcopy_options *options,
                                 meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Record exactly what is in a directory or file, and write its pin. If nothing has changed, no
 * version is made. The report lists the version, or all heads if they are the cause of a failure.
 *
 * The first push of a path writes a recovery key to a private file, which the last note of the
 * report names. A path of a project needs none. With a write key, a push succeeds only once the
 * storage or a member holds the version. See docs/guides/access.md.
 *
 * @param[in] path  NULL stands for all pins, as in meshsync_workcopy_pull().
 *
 * @retval MESHSYNC_OK          The version is durable. See `copies` in the report.
 * @retval MESHSYNC_E_CONFLICT  The path is not based on the latest version or, in a Git work tree,
 *                              on its pin. Pull and merge first.
 * @retval MESHSYNC_E_EXISTS    Another version has the tag.
 * @retval MESHSYNC_E_INVALID   The path is empty, or has a file that cannot be recorded.
 * @retval MESHSYNC_E_BUSY      A file changed during the call.
 * @retval MESHSYNC_E_STATE     A pull was interrupted, or the path is a synced folder. With
 *                              MESHSYNC_REASON_SYNC_INCOMPLETE, the version is delivered and
 *                              pinned, but another one is undelivered or could not be checked.
 * @retval MESHSYNC_E_REFUSED   This device may not push, or a file was erased, holds a secret key
 *                              or is a Git LFS pointer, or a home directory or Git work tree has no
 *                              .meshignore, or the node has a cold tier and the path has no
 *                              storage.
 * @retval MESHSYNC_E_UNREACHABLE  The storage does not answer. The pin is unchanged.
 * @retval MESHSYNC_E_TIMEOUT   This is a clone, and no other machine holds the version yet. The
 *                              version is recorded here, but the pin is unchanged.
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_push(const char *path, const meshsync_workcopy_options *options,
                       meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Make a path equal to its pinned version, or to options->at. The report lists that version.
 *
 * In a Git work tree, it keeps local edits unless the same file has changed. If the pin has a Git
 * conflict, it merges the two sides by file, and a push then writes the merged pin.
 *
 * Replaced files move to the user's cache ($MESHNODE_CACHE, or ~/.cache/meshsync), from which later
 * pulls take them.
 *
 * @param[in] path  NULL pulls all pins of the Git work tree, or outside one those in and below the
 *                  current directory. Each gets a report, and the call returns the first failure.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT   Unpushed work would be lost, or "main" has several heads.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such pin or version.
 * @retval MESHSYNC_E_TIMEOUT    No reachable machine has the version, or can tell where an alias
 *                               such as "main" points now. MESHSYNC_WORKCOPY_OFFLINE accepts the
 *                               alias as this node knows it.
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_pull(const char *path, const meshsync_workcopy_options *options,
                       meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Join a pushed path or a project with a ticket, and pull as meshsync_workcopy_pull() does.
 *
 * @param[in] path  The destination, or NULL for the name under which the path was first pushed. For
 *                  a project, NULL pulls each of its pins here, and each gets a report.
 *
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_clone(
    const char *ticket, const char *path, const meshsync_workcopy_options *options,
    meshsync_workcopy_report **report, meshsync_error *error);

/**
 * List the files that were changed since the last push or pull. The report's versions are that
 * base, and then the other heads that this node knows. No peer is contacted.
 *
 * @param[in] path  NULL stands for all pins, as in meshsync_workcopy_pull().
 *
 * @threads Any. Reads only the files whose size, times or inode have changed.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_status(const char *path, const meshsync_workcopy_options *options,
                         meshsync_workcopy_report **report, meshsync_error *error);

/**
 * List the versions of a path that are not pruned, newest first.
 *
 * @threads Any. Blocks on the disk, and briefly on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_log(const char *path, const meshsync_workcopy_options *options,
                      meshsync_workcopy_report **report, meshsync_error *error);

/**
 * List the files that differ between two versions. The report lists those versions.
 *
 * @param[in] before  A version, NULL for the path's base, or "" for no files.
 * @param[in] after   A version, or NULL for the files that are in the path now.
 *
 * @threads Any. Blocks on the disk, and briefly on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_diff(const char *path, const char *before, const char *after,
                       const meshsync_workcopy_options *options, meshsync_workcopy_report **report,
                       meshsync_error *error);

/**
 * Delete old versions for all members, and free their bytes. Their pins stop working. The report
 * lists them. These versions stay: the newest @p keep, the path's base and pin, the heads and their
 * common ancestor, and those that have a tag or alias, or were pushed with
 * MESHSYNC_WORKCOPY_DETACH.
 *
 * In a Git work tree, so do those that a branch, tag, stash or worktree pins, also on a remote. If
 * Git cannot tell, nothing is pruned. MESHSYNC_WORKCOPY_OFFLINE trusts the last fetch.
 *
 * @threads Any. Blocks on the disk, and briefly on peers.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_prune(const char *path, uint64_t keep, const meshsync_workcopy_options *options,
                        meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Find the node and the space of a pushed path, for example to invite somebody. The report has
 * `directory`, `space`, `collection`, `version` and `pinned`.
 *
 * @param[in] path  NULL stands for the project of the current directory.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The path was never pushed or pulled, or the node lacks it.
 * @threads Any. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_locate(const char *path, const meshsync_workcopy_options *options,
                         meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Like meshsync_workcopy_log(), but for a node that has the space and no working copy.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The space does not hold a pushed path.
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_space_log(
    meshsync_space *space, meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Like meshsync_workcopy_diff(), but for a space. Neither version may be NULL.
 *
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_space_diff(meshsync_space *space, const char *before, const char *after,
                             meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Like meshsync_workcopy_space_log(), for the path of a project that has this collection. NULL or
 * "" selects the only path of any other space.
 *
 * @threads Any. Reads the store.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_workcopy_collection_log(meshsync_space *space, const char *collection,
                                 meshsync_workcopy_report **report, meshsync_error *error);

/**
 * Like meshsync_workcopy_space_diff(), for a path as in meshsync_workcopy_collection_log().
 *
 * @threads Any. Reads the store.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_collection_diff(
    meshsync_space *space, const char *collection, const char *before, const char *after,
    meshsync_workcopy_report **report, meshsync_error *error);

/** Receives the absolute path of a file. Returns 0 to continue, or else cancels the call. */
typedef int32_t (*meshsync_workcopy_file_fn)(void *user, const char *path);

/**
 * List the files that an erasure has removed from the space, and that its working copies on this
 * machine still have. The node knows each path that was pushed or pulled through it.
 *
 * @threads Any. Reads the store and the disk.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_workcopy_erased_files(
    meshsync_space *space, meshsync_workcopy_file_fn callback, void *user, meshsync_error *error);

/** Free a report and those that follow it. NULL is a no-op. @threads Any. @since 0.5 */
MESHSYNC_API void meshsync_workcopy_report_free(meshsync_workcopy_report *report);

MESHSYNC_END_DECLS

#endif
